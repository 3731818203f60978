"""The cache behind slow, lossy and interrupted lines to its bucket."""
