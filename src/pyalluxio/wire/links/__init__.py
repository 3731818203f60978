"""Sockets between Python programs that an event loop serves itself, without gRPC: their frames and encryption."""
