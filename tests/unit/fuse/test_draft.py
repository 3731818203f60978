"""The permissions of a file that a mount stores while another client changes them."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from pyalluxio.fuse.kernel.options import MountOptions
from pyalluxio.fuse.write.content import Budget
from pyalluxio.fuse.write.draft import Draft
from pyalluxio.fuse.write.staging import Staging
from tests.support.client.users import UserFiles
from tests.support.master.master_harness import OWNER, Disk
from tests.support.unmounted import unmounted_tree


@pytest.mark.parametrize("is_before", [True, False], ids=["before the upload", "during it"])
async def test_a_commit_keeps_the_change(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_before: bool) -> None:
    async with Disk().master() as cluster:
        fs, options = UserFiles(cluster, OWNER), MountOptions(staging=str(tmp_path))
        await fs.write_empty("/f", mode=0o644)
        old, create = await fs.get_status("/f"), fs.create_file

        async def create_and_change(path: str, **wanted: Any) -> Any:
            writer = None if is_before else await create(path, **wanted)
            await fs.set_attribute(path, mode=0o600, owner="ann")
            await fs.set_attribute(path, group="lab")
            return writer or await create(path, **wanted)

        monkeypatch.setattr(fs, "create_file", create_and_change)
        tree = unmounted_tree(fs, await fs.get_status("/"), options, user=OWNER)
        node = await tree.look_up(tree.nodes.root, "f")
        assert node is not None
        draft = Draft(tree, node, Budget(Staging(options)))
        await draft.truncate(1)  # or the empty file would need no new version
        await draft.truncate(0)
        await draft.commit()
        new = await fs.get_status("/f")
        assert new.file_id != old.file_id
        assert (new.mode, new.owner, new.group) == (0o600, "ann", "lab")
