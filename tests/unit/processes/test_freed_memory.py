"""What a server does with the memory that it no longer uses."""

from __future__ import annotations

import subprocess
import sys

SERVER = """
import asyncio, gc, pathlib
from pyalluxio.processes import freed_memory

def resident_mb():
    return int(pathlib.Path("/proc/self/status").read_text().split("RssAnon:")[1].split()[0]) // 1000

async def serve():
    cycle = [b"x" * (1_000_000 + number) for number in range(100)]
    cycle.append(cycle)
    gc.collect()
    del cycle
    assert resident_mb() > 100
    while resident_mb() > 50:
        await asyncio.sleep(0)

freed_memory.COLLECT_INTERVAL_MIN_S = freed_memory.QUIET_SHARE = 0
freed_memory.CHECK_INTERVAL_S = 0.05
freed_memory.keep_freed_memory()
asyncio.run(freed_memory.giving_back(serve()))
"""


def test_a_server_that_is_never_quiet_gives_back_the_buffers_of_old_cycles():
    assert subprocess.run([sys.executable, "-c", SERVER], timeout=60, check=False).returncode == 0
