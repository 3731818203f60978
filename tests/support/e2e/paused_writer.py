"""A program that stops itself in the middle of one file for each write type and way, and goes on after SIGCONT.

    python -m tests.support.e2e.paused_writer FOLDER PROPERTIES [suspended]

With `suspended` its sockets drop all packets meanwhile, so that not even its kernel answers.
"""

from __future__ import annotations

import ctypes
import json
import os
import random
import signal
import socket
import struct
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, nullcontext
from pathlib import Path

import fsspec

from pyalluxio.client import FileSystem

WRITE_TYPES = ("MUST_CACHE", "ASYNC_THROUGH", "CACHE_THROUGH", "THROUGH")
WAYS = {
    "local": {},
    "link": {"alluxio.user.short.circuit.enabled": "false"},
    "grpc": {"alluxio.user.short.circuit.enabled": "false", "alluxio.network.direct.calls.enabled": "false"},
}
NAMES = ["fsspec", *(f"{way}-{kind}" for way in WAYS for kind in WRITE_TYPES)]
DATA = random.Random(1).randbytes(5 << 19)
PAUSED_AT = 3 << 19
REPEATS = 14  # of the data in the file `large`, which needs a multipart upload
_ATTACH_FILTER, _DETACH_FILTER, _RETURN = 26, 27, 6


@contextmanager
def deaf() -> Iterator[None]:
    """Let this process's TCP sockets drop what arrives."""
    drop_all = ctypes.create_string_buffer(struct.pack("HBBI", _RETURN, 0, 0, 0))
    with ExitStack() as stack:
        for number in [int(path.name) for path in Path("/proc/self/fd").iterdir() if path.is_socket()]:
            each = stack.enter_context(socket.socket(fileno=os.dup(number)))
            if each.family in (socket.AF_INET, socket.AF_INET6):
                each.setsockopt(socket.SOL_SOCKET, _ATTACH_FILTER, struct.pack("HP", 1, ctypes.addressof(drop_all)))
                stack.callback(each.setsockopt, socket.SOL_SOCKET, _DETACH_FILTER, 0)
        yield


def main(folder: str, properties: dict[str, str], *, is_suspended: bool) -> None:
    with ExitStack() as stack:
        adapter = fsspec.filesystem("alluxio", properties=properties)
        files = [stack.enter_context(adapter.open(f"{folder}/fsspec", "wb", block_size=1 << 20))]
        for way, more in WAYS.items():
            fs = stack.enter_context(FileSystem(properties=properties | more))
            for kind in WRITE_TYPES:
                files.append(stack.enter_context(fs.create_file(f"{folder}/{way}-{kind}", write_type=kind)))
        files.append(stack.enter_context(fs.create_file(f"{folder}/large", write_type="THROUGH")))
        files[-1].write((REPEATS - 1) * DATA)
        for file in files:
            file.write(DATA[:PAUSED_AT])
        with deaf() if is_suspended else nullcontext():
            signal.raise_signal(signal.SIGSTOP)
        for file in files:
            file.write(DATA[PAUSED_AT:])


if __name__ == "__main__":
    main(sys.argv[1], json.loads(sys.argv[2]), is_suspended="suspended" in sys.argv[3:])
