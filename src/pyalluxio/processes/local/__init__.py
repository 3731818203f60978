"""Starting, finding and stopping processes on this host."""
