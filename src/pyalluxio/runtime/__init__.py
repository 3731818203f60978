"""What the program needs beyond the standard library, and what differs between Pythons and operating systems.

It has calls of Linux, durable writes, the table of mounts, forks, certificates, checksums, and containers that bound
memory. Nothing here knows Alluxio.
"""
