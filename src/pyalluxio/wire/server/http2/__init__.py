"""gRPC served by the event loop itself, for streams of blocks.

engine        listens, and connects sockets to `connection` and `calls`
calls         carries the messages of one stream to and from the dispatcher
connection    the server's side of HTTP/2: frames, streams and windows; pure
messages      collects the messages of a request; pure
headers       the headers of requests and replies; pure
frames        the numbers of the protocol
listening     binds the addresses of a host
"""
