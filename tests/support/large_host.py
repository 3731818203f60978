"""Makes Python programs believe that their host has more cores and memory. They still share this machine's."""

from __future__ import annotations

import pytest

from pyalluxio.conf import control_groups

CORES, MEMORY_BYTES = 16, 32 << 30  # the smallest host that runs several workers
needs_no_limits = pytest.mark.skipif(
    any(cpus < CORES for cpus in control_groups.own_limits_cpus())
    or any(size_bytes < MEMORY_BYTES for size_bytes in control_groups.own_limits_bytes()),
    reason="the limits of this container count, whatever is pretended",
)


def pretence(cores: int, memory_bytes: int) -> str:
    """Return the text of a file `sitecustomize.py`, for a folder of PYTHONPATH."""
    return f"""import os
sysconf = os.sysconf
os.cpu_count, os.sched_getaffinity = lambda: {cores}, lambda pid: set(range({cores}))
os.sysconf = lambda name: {memory_bytes} // sysconf("SC_PAGE_SIZE") if name == "SC_PHYS_PAGES" else sysconf(name)
"""


PRETENCE = pretence(CORES, MEMORY_BYTES)
