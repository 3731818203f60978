"""The leader's side of leases; see docs/internals/leases.md.

| module | contains |
| --- | --- |
| `ledger` | the rules: who holds what, and when a change may proceed. Pure |
| `loans` | the part of them for the objects that a worker owns. Pure |
| `parking` | the part of them for workers that restart with their tables. Pure |
| `changes` | the paths whose answers a batch changes |
| `recalls` | applies both to each batch of the commit pipeline |
| `survey` | the exceptions of a folder lease. Pure |
| `history` | what later leaders have to know about lent trees. Pure |
| `demand` | which trees are worth a lease. Pure |
| `statuses` | what a worker gets for a path, and who may read it |
| `supply` | finds the statuses that each worker should get |
| `widening` | how large a tree a folder lease gets. Pure |
| `id_stock` | the ids that workers give to their objects. Pure |
| `moved_ids` | the stable ids that they must not give to them. Pure |
| `held_objects` | gives inodes to the objects that mounts keep open |
| `pages` | listings for those workers, and what they have seen first |
| `owner_calls` | the leader's calls to them |
| `page_calls` | those of the calls that carry listings, in batches |
| `owned_objects` | gives inodes to their objects when a call needs that |
| `loaded_trees` | lists a loaded tree in an outage, from the workers' catalogs |
| `cached_objects` | finds and frees their blocks, without inodes |
| `path_owners` | the worker of a path, and file ids whose first block it owns. Pure |

Only the first six decide whether an answer can outlive a change.
"""
