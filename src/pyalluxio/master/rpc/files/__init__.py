"""The file system's services, for clients and workers."""
