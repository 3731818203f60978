"""Opens the directories of a worker, and puts together their upkeep; see `worker/disk`."""

from __future__ import annotations

import gc
import logging
from collections.abc import Coroutine
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

from msgspec import Struct

from pyalluxio.conf import Configuration
from pyalluxio.errors import ConfigurationError
from pyalluxio.processes import blocks_after_logout
from pyalluxio.wire.auth.tls import SECURE
from pyalluxio.wire.server import own_user
from pyalluxio.worker.disk import index_file
from pyalluxio.worker.disk.disk import in_own_thread
from pyalluxio.worker.disk.headroom import Headroom
from pyalluxio.worker.disk.identity import Identity
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.startup import Saved
from pyalluxio.worker.disk.storage_check import StorageCheck
from pyalluxio.worker.disk.tier_config import permissions, tier_directories

log = logging.getLogger(__name__)

ABANDONED_TIMEOUT_S = 10.0


class Disks(Struct):
    """The open directories of a worker: their blocks, and what they record about the worker and its cache."""

    blocks: LocalBlocks
    identity: Identity
    index: index_file.IndexFile

    def loops(self, conf: Configuration) -> list[Coroutine[Any, Any, None]]:
        """Return the endless tasks that check the disks, keep space free on them, and save the index."""
        storage = StorageCheck(self.blocks, identity=self.identity)
        journal, metastore = conf.text("alluxio.master.journal.folder"), conf.text("alluxio.master.metastore.dir")
        headroom = Headroom(self.blocks, Path(journal), Path(metastore))
        return [storage.run(), storage.run_lists(), *map(headroom.run, headroom.locations), self.index.run()]


async def open_disks(conf: Configuration, on_exit: AsyncExitStack) -> Disks:
    """Find the blocks of the last run, in threads, so that the pages are served meanwhile."""
    is_lru = conf.is_set_by_user("alluxio.worker.block.annotator.class")
    blocks = await in_own_thread(_open_blocks, conf, await index_file.load(tier_directories(conf), is_lru=is_lru))
    on_exit.callback(blocks.close)
    # The data of a million blocks stays in memory; scanning it again and again would pause the worker.
    gc.freeze()
    if warning := blocks_after_logout.warning(conf):
        log.warning("%s", warning)
    lost = {path for paths in blocks.lost_storage.values() for path in paths}
    identity = Identity(tier_directories(conf), lost)
    index = index_file.IndexFile(blocks, identity)
    on_exit.push_async_callback(index.close)
    blocks.abandoned = await _abandoned(identity)
    return Disks(blocks, identity, index)


async def _abandoned(identity: Identity) -> dict[str, list[str]]:
    """Return the directories that were left behind with blocks; one may have been left because its disk hangs."""
    try:
        return await in_own_thread(identity.abandoned, timeout_s=ABANDONED_TIMEOUT_S)
    except TimeoutError:
        log.warning("The previous directories of this worker do not answer and are skipped")
        return {}


def _open_blocks(conf: Configuration, saved: Saved) -> LocalBlocks:
    if conf.enum("alluxio.worker.block.store.type") != "FILE":
        raise ConfigurationError("alluxio.worker.block.store.type must be FILE; a paged store is not offered.")
    directories = tier_directories(conf)
    blocks = LocalBlocks.open(
        directories,
        conf.text("alluxio.worker.data.folder.tmp"),
        conf.integer("alluxio.worker.data.tmp.subdir.max"),
        permissions(conf),
        saved=saved,
        is_private=conf.boolean(SECURE) or conf.boolean(own_user.PROPERTY),
    )
    for directory in directories:
        spec = directory.spec
        log.info("Tier %s: %s, %d MB", spec.tier_alias, directory.path, spec.capacity_bytes >> 20)
    log.info("Found %d blocks%s", blocks.store.block_count, ", as at the last stop" if blocks.is_as_saved else "")
    return blocks
