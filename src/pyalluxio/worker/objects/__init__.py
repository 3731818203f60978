"""The main process finds, checks and gives up the small objects that it owns; see docs/internals/leases.md.

| module | contains |
| --- | --- |
| `wishes` | what a reader wants of a path, and what it gets |
| `steps` | the states of a row, and the next step of a lookup. Pure |
| `lookups` | takes these steps for a path that the tables lack |
| `requests` | sends a lookup's GET or HEAD, and writes its row |
| `questions` | asks the leader for folder leases, and for files with inodes |
| `loaded_files` | the answer for such a file |
| `versions` | records what the bucket has said about an object |
| `contents` | counts and caches the bytes that a lookup has fetched |
| `page` | the names in a listing of the leader. Pure |
| `pages` | answers lookups from the leader's listings |
| `loads` | caches the objects that a load job has listed |
| `passed_folders` | the answer for a folder on the way to a file |
| `changes` | writes and deletes them |
| `change_calls` | asks and tells the leader about that |
| `copy_sources` | reads one for a copy at the S3 endpoint |
| `owner_service` | the leader's calls |
| `cached_objects` | those of them that find and free blocks |
| `copies` | gives their bytes to reads that come with another id |
| `own_files` | answers for these objects where other parts would ask the leader about an id |
"""
