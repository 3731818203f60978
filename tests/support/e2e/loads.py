"""Files to load, and the servers of a cluster during a job."""

from __future__ import annotations

import re
from pathlib import Path

from tests.support.e2e.cluster import ServerProcess


def stored(ufs: Path, folder: str, count: int, size: int = 1000) -> list[str]:
    """Make files that only the under storage has, in folders of a hundred; return their paths."""
    names = [f"{folder}/d{number // 100:02}/f{number:04}" for number in range(count)]
    for name in names:
        file = ufs / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(b"x" * size)
    return [f"/{name}" for name in names]


def stop(workers: list[ServerProcess]) -> None:
    for worker in workers:
        print(f"--- {worker.home.name}\n{worker.last_words(30)}")
        if worker.is_running:
            worker.kill()


def memory_mb(pid: int) -> float:
    """Return the memory that a process has for itself; mapped files, such as the metastore, do not count."""
    found = re.search(r"RssAnon:\s+(\d+) kB", Path(f"/proc/{pid}/status").read_text())
    assert found is not None
    return int(found[1]) / 1024
