"""Jobs that the leader runs itself: freeing, persisting and syncing."""
