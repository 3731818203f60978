"""A worker on several cores: serving processes share its port, and ask its main process, which has the store.

| module | runs in | contains |
| --- | --- | --- |
| `borrowing` | serving process | its handlers: they move the bytes of blocks, and pass all other calls on |
| `lending` | main process | the answers to those |
| `hit_sharing` | both | the index of blocks, a log of hits and a share of the read links for each process |
| `transfers` | both | the bytes of uploads go to their storage from a serving process |
| `ranges` | both | the bytes of large misses come from their storage into a serving process |
| `mounts` | both | the records, limits and counters of under storages |
| `logins` | both | a channel that has logged in to one process is known to all |
| `upkeep` | both | settings, log lines, times of calls, signs of life |
| `messages` | both | what the two sides say |
| `link` | both | the socket between them: frames, exchanges, flow control, descriptors |
"""
