"""Direct calls: unary calls between Python programs over a plain socket, which each event loop serves itself."""
