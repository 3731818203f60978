"""The leader's side of leases; see docs/internals/leases.md.

| module | contains |
| --- | --- |
| `ledger` | the rules: who holds what, and when a change may proceed. Pure |
| `parking` | the part of them for workers that restart with their tables. Pure |
| `changes` | the paths whose answers a batch changes |
| `recalls` | applies both to each batch of the commit pipeline |
| `demand` | which trees are worth a lease. Pure |
| `statuses` | what a worker gets for a path, and who may read it |
| `supply` | finds the statuses that each worker should get |
| `tickets` | which files a worker may fetch before the leader knows their status |
| `adoption` | gives inodes to those files |
| `path_owners` | the worker of a path, and file ids whose first block it owns. Pure |

Only the first four decide whether an answer can outlive a change.
"""
