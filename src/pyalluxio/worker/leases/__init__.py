"""A worker answers for paths under leases from the leader; see docs/internals/leases.md.

| module | runs in | contains |
| --- | --- | --- |
| `table` | every process | the lookup of a hit, and the format of the shared table |
| `object_table` | every process | the format of the table of its own objects, and their statuses |
| `templates` | every process | keeps statuses small. Pure |
| `table_writer` | main process | applies the leader's replies to that table |
| `tenure` | main process | the rules: until when the table is valid. Pure |
| `saved_table` | main process | carries the table across a restart |
| `folder_leases` | main process | the rules: which objects it may own. Pure |
| `catalog` | main process | writes the table of these objects, and applies claims to it |
| `saved_catalog` | main process | carries that across a restart or a crash |
| `renewals` | main process | the calls to the leader |
| `checks` | main process | has buckets confirm statuses that have reached their maximum age |
"""
