"""Operating a cluster: its quorum, its workers, its jobs, and walks that check or load trees."""
