"""Appends between Python masters over plain sockets, which the journal thread reads and writes itself."""
