"""A mount keeps a node for each file that the kernel remembers, so it has to make the kernel forget."""

from __future__ import annotations

import ctypes
import errno
import os
import re
import struct

import pytest

from pyalluxio.fuse.requests import NODES_WANTED, PRUNED_AT_ONCE
from tests.support.e2e import cluster as clusters
from tests.support.e2e import mounted

KERNEL = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2]))
pytestmark = [pytest.mark.e2e, pytest.mark.full, mounted.needs_fuse]

OPENAT2, RESOLVE_CACHED = 437, 0x20
LIBC = ctypes.CDLL(None, use_errno=True)


def is_remembered(directory, name):
    """Ask the kernel alone, which then neither looks the name up nor renews it."""
    how = struct.pack("=3Q", os.O_PATH, 0, RESOLVE_CACHED)
    found = LIBC.syscall(OPENAT2, directory, name.encode(), how, ctypes.c_size_t(len(how)))
    if found >= 0:
        os.close(found)
    assert found >= 0 or ctypes.get_errno() == errno.EAGAIN
    return found >= 0


@pytest.mark.skipif(KERNEL < (6, 18), reason="older kernels forget only when memory is short")
def test_a_walk_leaves_no_more_nodes_than_the_limit(tmp_path_factory):
    names = [f"{number // 1000}/{number}" for number in range(NODES_WANTED + 15_000)]
    with clusters.running(tmp_path_factory.mktemp("cluster")) as cluster:
        for name in names:
            (file := cluster.ufs / name).parent.mkdir(exist_ok=True)
            file.touch()
        with mounted.host(tmp_path_factory.mktemp("host"), cluster.client) as host:
            here = host.mount("open_timeout=3600").here
            sizes = [entry.stat().st_size for folder in os.scandir(here) for entry in os.scandir(folder)]
            assert sizes == [0] * len(names)
            directory = os.open(here, os.O_PATH)
            try:
                forgotten = [name for name in names if not is_remembered(directory, name)]
            finally:
                os.close(directory)
            print(f"The kernel remembers {len(names) - len(forgotten)} of {len(names)} files.")
            assert 0 < len(names) - len(forgotten) <= NODES_WANTED + PRUNED_AT_ONCE
            assert (here / forgotten[0]).read_bytes() == b""
