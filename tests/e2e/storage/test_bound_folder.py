"""A folder of the same disk that is bound into an under storage: it is another mount, but no other device."""

from __future__ import annotations

import asyncio
import subprocess
from pathlib import Path

from pyalluxio.ufs.interface import CreateOptions
from pyalluxio.ufs.local.local import LocalUfs
from tests.support.e2e.own_mounts import call, needs_mounts


def run(folder: Path) -> None:
    """Write a file as workers do: first to the storage's folder for unfinished files."""
    bound, root = folder / "elsewhere", folder / "root"
    for made in (bound, root / "bound"):
        made.mkdir(parents=True)
    subprocess.run(["mount", "--bind", str(bound), str(root / "bound")], check=True, timeout=10)

    async def write(name: str) -> None:
        options = CreateOptions(unfinished_path=f"{root}/unfinished/f")
        writer = await LocalUfs(str(root)).create(f"{root}/{name}", options)
        await writer.write(b"x")
        await writer.close()

    for name in ("bound/f", "f"):
        asyncio.run(write(name))
    assert (bound / "f").read_bytes() == (root / "f").read_bytes() == b"x"


@needs_mounts
def test_files_are_written_into_a_bound_folder(tmp_path: Path) -> None:
    """No file can be renamed from one mount to another, even on the same disk: each write had failed."""
    call(run, tmp_path)
