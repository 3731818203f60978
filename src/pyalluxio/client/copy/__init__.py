"""Copying and moving files and trees, for commands, jobs, fsspec and the proxy."""
