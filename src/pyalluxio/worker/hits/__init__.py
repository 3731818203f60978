"""Reads of cached bytes, which every process of a worker answers by itself. A hit passes through five files:

| file | its part |
| --- | --- |
| `wire/server/read_port.py` | receives the request, and has the socket |
| `replies.py` | decides what to send, and sends it |
| `cached_blocks.py` | opens the block's file, and finds its checksums |
| `worker/disk/block_index.py` | says in which directory the block is |
| `hit_log.py` | records the hit, which the main process counts later |
"""
