"""What a new holder of a lock finds in the kernel, and what that means for other programs."""

from __future__ import annotations

from collections.abc import Sequence
from time import monotonic

import pytest

from pyalluxio.fuse.inodes.former_number import OPENED_WITHIN_S
from pyalluxio.fuse.inodes.kernel_cache import KernelCache
from pyalluxio.fuse.inodes.missing_names import Name
from pyalluxio.fuse.kernel.options import MountOptions
from tests.support.client.users import UserFiles
from tests.support.master.master_harness import OWNER, Disk
from tests.support.unmounted import unmounted_tree


@pytest.mark.parametrize("threads", [(7, 8), (0, 0)], ids=["known threads", "another namespace"])
async def test_a_wrong_name_that_may_still_be_renewed_is_removed(threads: tuple[int, int]) -> None:
    """The reply would undo an expiry. A right name has to stay, since it may be a working directory."""
    removed: list[bytes] = []

    async def drop_names(names: Sequence[Name], removes: bool) -> bool:
        removed.extend(name for _, name in names if removes)
        return True

    async with Disk().master() as cluster:
        fs = UserFiles(cluster, OWNER)
        tree = unmounted_tree(fs, await fs.get_status("/"), MountOptions(entry_timeout=600), user=OWNER)
        cache = KernelCache(tree)
        tree.kernel.drop_names = drop_names
        for name, thread in zip("ab", threads, strict=True):
            await fs.write_empty(f"/{name}")
            node = await tree.look_up(tree.nodes.root, name)
            assert node is not None
            node.lookups = 1
            cache.note_lookup(node, thread)
            assert cache.lend_name(node) > 0
        for name in "ab":  # the second reply outlasts a whole turn
            await fs.delete(f"/{name}")
            cache.note_change(0)
            await cache.drop_outdated()
            assert removed == [name.encode()]
            removed.clear()


async def test_an_open_may_follow_a_stat_from_just_before_a_grant() -> None:
    """With a long `attr_timeout`, the time for the open of `cp` was counted from the lookup, and had passed."""
    async with Disk().master() as cluster:
        fs = UserFiles(cluster, OWNER)
        tree = unmounted_tree(fs, await fs.get_status("/"), MountOptions(attr_timeout=600), user=OWNER)
        cache = KernelCache(tree)
        await fs.write_empty("/f")
        old = await tree.look_up(tree.nodes.root, "f")
        assert old is not None
        old.lookups = 1
        assert cache.lend_attributes(old) > 0
        await fs.delete("/f")
        await fs.write_empty("/f")
        stat_s = monotonic()
        cache.note_change(0)
        await cache.drop_outdated()
        new = await tree.look_up(tree.nodes.root, "f")
        assert new is not None
        assert new.former is not None
        assert new.former.is_in_use(stat_s + OPENED_WITHIN_S)
