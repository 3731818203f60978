"""Real clients, workers and masters in one thread, with a simulated network, disks and bucket."""
