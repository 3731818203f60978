"""The sticky bit of a `chmod` on a mount."""

from __future__ import annotations

import copy
import stat
from pathlib import Path
from types import SimpleNamespace

from pyalluxio.fuse.inodes.attributes import Attributes
from pyalluxio.fuse.write import changes
from tests.support.client.users import UserFiles
from tests.support.master.master_harness import OWNER, Disk


async def test_the_bit_alone_reaches_a_folder(tmp_path: Path) -> None:
    """`chmod +t` changed only an attribute in the cluster, so direct users could delete each other's files."""
    (folder := tmp_path / "shared").mkdir()
    folder.chmod(0o777)
    async with Disk().master() as cluster:
        await cluster.mount("/local", str(tmp_path))
        fs = UserFiles(cluster, OWNER)
        for mode in (0o1777, 0o777):
            stored = Attributes.of(await fs.get_status("/local/shared"))
            wanted = copy.copy(stored)
            wanted.set_mode(mode)
            await changes.apply(SimpleNamespace(fs=fs), "/local/shared", stored, wanted)
            assert stat.S_IMODE(folder.stat().st_mode) == mode
