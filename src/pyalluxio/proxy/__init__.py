"""The proxy: HTTP in, calls of the Python client out. Its only state of its own is the open streams of REST."""
