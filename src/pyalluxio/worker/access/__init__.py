"""What a worker of a secure cluster checks before it serves or accepts a block. Outside secure mode none of it runs.

| module | contains |
| --- | --- |
| `guard` | the check of each RPC; it replaces the caller's claims about a file by the master's facts |
| `descriptors` | the Unix socket on which local readers get the descriptors of block files |
| `owned_grants` | the right to read an object that has no inode |
| `rights` | the master's answers: signed grants, the cache, shared questions |
"""
