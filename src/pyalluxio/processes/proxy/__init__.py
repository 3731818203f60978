"""The processes of the proxy."""
