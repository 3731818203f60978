"""The main process finds, checks and gives up the small objects that it owns; see docs/internals/leases.md.

| module | contains |
| --- | --- |
| `wishes` | what a reader wants of a path, and what it gets |
| `lookups` | the answer for a path that the tables lack |
| `questions` | asks the leader for folder leases, and for files with inodes |
| `loaded_files` | the answer for such a file |
| `versions` | records what the bucket has said about an object |
| `contents` | counts and caches the bytes that a lookup has fetched |
| `pages` | answers lookups from the leader's listings |
| `loads` | caches the objects that a load job has listed |
| `passed_folders` | the answer for a folder on the way to a file |
| `owner_service` | the leader's calls |
| `cached_objects` | those of them that find and free blocks |
| `copies` | gives their bytes to reads that come with another id |
| `own_files` | answers for these objects where other parts would ask the leader about an id |
"""
