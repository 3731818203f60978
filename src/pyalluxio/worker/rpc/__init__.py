"""The calls that a worker answers: reading, writing, caching and freeing blocks."""
