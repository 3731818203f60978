"""The process of a worker, and the pool of its serving processes."""
