"""Adds one to the number in a file, under its lock, and prints the sum. The exit code is the errno of a failure.

It is a program of its own, since a mount stops all writes of one that has lost a lock.
"""

from __future__ import annotations

import fcntl
import sys

if __name__ == "__main__":
    try:
        with open(sys.argv[1], "r+b", buffering=0) as file:  # noqa: PTH123 - pathlib would double the time of a run
            fcntl.flock(file, fcntl.LOCK_EX)
            number = int(file.read()) + 1
            file.seek(0)
            file.write(b"%d" % number)
            fcntl.flock(file, fcntl.LOCK_UN)
    except OSError as error:
        sys.exit(error.errno)
    print(number)
