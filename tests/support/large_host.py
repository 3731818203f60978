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
# For a file `sitecustomize.py` in a folder of PYTHONPATH.
PRETENCE = f"""import os
sysconf = os.sysconf
os.cpu_count, os.sched_getaffinity = lambda: {CORES}, lambda pid: set(range({CORES}))
os.sysconf = lambda name: {MEMORY_BYTES} // sysconf("SC_PAGE_SIZE") if name == "SC_PHYS_PAGES" else sysconf(name)
"""
