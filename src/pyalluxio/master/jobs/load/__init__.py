"""Jobs that load files into the cache."""
