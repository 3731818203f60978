"""A user's job in a pod: it writes and reads files until SIGTERM, and then compares all of them.

It repeats nothing itself, so any error that reaches it ends it. Each round prints a line with its duration.
"""

from __future__ import annotations

import signal
import threading
import time

from pyalluxio import FileSystem

PACE_S = 0.3


def content(number: int) -> bytes:
    """Return the bytes of a file: small and large ones reach a worker in different ways."""
    return f"{number:08}".encode() * (100 if number % 4 else 100_000)


def main() -> None:
    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda number, frame: stop.set())
    folder, count = f"/job-{time.time_ns()}", 0
    with FileSystem() as fs:
        fs.create_directory(folder)
        while not stop.wait(PACE_S):
            began_s = time.monotonic()
            fs.write_bytes(f"{folder}/{count}", content(count))
            assert fs.read_bytes(f"{folder}/{count // 2}") == content(count // 2)
            count += 1
            print(f"round {time.monotonic() - began_s:.2f}", flush=True)
        assert len(list(fs.list_status(folder))) == count
        for number in range(count):
            assert fs.read_bytes(f"{folder}/{number}") == content(number)


if __name__ == "__main__":
    main()
