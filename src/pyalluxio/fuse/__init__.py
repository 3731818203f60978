"""A path of the cluster as a mounted folder.

`requests` decodes a request, calls one of `ops`, and encodes the reply.
"""
