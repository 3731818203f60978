"""A worker answers for paths under leases from the leader; see docs/internals/leases.md.

| module | runs in | contains |
| --- | --- | --- |
| `table` | every process | the lookup of a hit, and the format of the shared table |
| `questions` | every process | asks the leader for the paths that the table lacks |
| `templates` | every process | keeps statuses small. Pure |
| `table_writer` | main process | applies the leader's replies to that table |
| `tenure` | main process | the rules: until when the table is valid. Pure |
| `saved_table` | main process | carries the table across a restart |
| `renewals` | main process | the calls to the leader |
| `checks` | main process | has buckets confirm statuses that have reached their maximum age |
"""
