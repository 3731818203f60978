"""Starts a new journal from a backup, as configured by `alluxio.master.journal.init.from.backup`.

    empty journal --first batch--> restoring --last batch--> as if it had always been there
                                       ^  |
                                       +--+ another leader, or the same one after a crash, starts over

Rule 1: only an empty journal is filled. One that contains anything else stays as it is.
Rule 2: the whole backup is read once, checksum included, before the first entry is journaled.
Rule 3: the entries go through the log like any change, so all members get them. Until the last batch the root directory
        is marked. A master that leads in the meantime serves no clients, and starts over with an empty tree.
Rule 4: a restore lasts at least as long as a lease, since a backup does not name the workers that hold one.
Rule 5: the ids that the lost journal may have used are skipped (`state/ids.py`), also after a forced quorum.
Rule 6: a forced quorum waits out all leases and ends their holders, whose tables may show changes that it has lost.
"""

from __future__ import annotations

import asyncio
import logging
import os
import random
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import closing
from pathlib import Path
from typing import BinaryIO

from pyalluxio.conf import Configuration
from pyalluxio.errors import ConfigurationError, DataLoss, FailedPrecondition, UfsFileDoesNotExist
from pyalluxio.ids import ROOT_INODE_ID
from pyalluxio.journal import entries as e
from pyalluxio.journal.backup import Summary, entries_of, inspect
from pyalluxio.journal.disk.folder import JournalFolder
from pyalluxio.master.commit.batch import Batch
from pyalluxio.master.commit.pipeline import Pipeline
from pyalluxio.master.leases.recalls import Recalls
from pyalluxio.master.namespace.operations import root_mount
from pyalluxio.master.ops import bootstrap
from pyalluxio.master.state import acl as acls
from pyalluxio.master.state import stale_trees
from pyalluxio.master.state.ids import spare_zone_after
from pyalluxio.master.state.inode import NO_TTL
from pyalluxio.master.state.intents import RESTORING
from pyalluxio.master.state.mount_table import MountTable, is_local
from pyalluxio.master.state.tx import (
    CONTAINER_LIMIT,
    COUNTERS,
    INODES,
    MOUNTS,
    NEXT_SEQUENCE,
    PATH_PROPERTIES,
    REVOKED_CERTIFICATES,
    TOKENS,
    ReadTx,
    Store,
)
from pyalluxio.path import ROOT
from pyalluxio.ufs.local.names import local_path
from pyalluxio.ufs.registry import open as open_ufs
from pyalluxio.wire.leases import LEASE_S

log = logging.getLogger(__name__)

SOURCE = "alluxio.master.journal.init.from.backup"
# The size of one batch: about ten milliseconds of the event loop, and far below the largest entry of the log.
BATCH_ENTRIES_MAX = 500
BATCH_BYTES_MAX = 1 << 20
COPY_BYTES = 1 << 20


class UnusableBackup(FailedPrecondition):
    """A complete backup that still cannot be restored here."""


# Errors that a second attempt cannot avoid: the process ends with them, and its starter prints them.
UNUSABLE_BACKUP = (ConfigurationError, DataLoss, UnusableBackup)


class Restore:
    """Fills an empty journal when this master begins to lead."""

    def __init__(self, conf: Configuration, store: Store, pipeline: Pipeline, recalls: Recalls, user: str) -> None:
        """user   the user that runs this master; it must own the root of the backup"""
        self._conf = conf
        self._store = store
        self._pipeline = pipeline
        self._recalls = recalls
        self._user = user
        # Of the backup that this process restored; 0 if there was none.
        self.entry_count = 0
        self.duration_ms = 0

    async def run(self) -> bool:
        """Restore the backup that the configuration names, if the journal is empty; return whether it was restored.

        Raises:   NotLeader, DiskFull, …: it can be tried again.  ConfigurationError: there is no such backup. DataLoss:
                  it is damaged.  UnusableBackup: it belongs to another user, or another master began it and this one
                                  has none.
        """
        source = self._conf.text_or_none(SOURCE)
        with self._store.read() as tx:
            is_begun, is_empty = is_restoring(tx), not tx.get(COUNTERS, NEXT_SEQUENCE)
        if not is_empty:
            await self._complete_forced_quorum()
        if not source:
            if is_begun:
                raise UnusableBackup(
                    f"This journal contains part of a backup, and {SOURCE} is not set here to restore the rest. Set it "
                    "on every master, or format all journals."
                )
            return False
        if not is_begun and not is_empty:
            log.info("%s=%s is ignored: the journal already has a namespace.", SOURCE, source)
            return False
        began_s = time.monotonic()
        with closing(await opened(source, self._conf)) as file:
            summary = await asyncio.to_thread(inspect, file, source)
            self._check_owner(summary, source)
            log.info(
                "The new journal starts from %s: %d files, %d directories, %d blocks, %d mount points.",
                source,
                summary.file_count,
                summary.directory_count,
                summary.block_count,
                summary.mount_count,
            )
            file.seek(0)
            await self._apply(file, source, summary)
        self.entry_count, self.duration_ms = summary.entry_count, round(1000 * (time.monotonic() - began_s))
        log.info("%s is restored completely.", source)
        for advice in summary.missing_keys:
            log.warning("%s", advice)
        return True

    async def _complete_forced_quorum(self) -> None:
        mark = JournalFolder(Path(self._conf.text("alluxio.master.journal.folder"))).forced_mark
        if os.access(mark, os.F_OK):
            await asyncio.sleep(LEASE_S)
            self._recalls.ledger.end_all()  # the next batch journals that
            await self._pipeline.submit(_skip_lost_ids)
            await asyncio.to_thread(mark.unlink, missing_ok=True)

    def _check_owner(self, summary: Summary, source: str) -> None:
        is_checked = self._conf.boolean("alluxio.security.authorization.permission.enabled")
        if is_checked and summary.root_owner not in ("", self._user):
            raise UnusableBackup(
                f"The root directory in {source} belongs to {summary.root_owner}, and this master runs as "
                f"{self._user}. Start the masters as {summary.root_owner}. Nothing was restored."
            )

    # --- writing ---------------------------------------------------------------------------------------------------

    async def _apply(self, file: BinaryIO, source: str, summary: Summary) -> None:
        leases_end_s = time.monotonic() + LEASE_S
        await self._pipeline.submit(_begin)
        done = skipped = 0
        last: list[e.Entry] = []
        batches = _batches(file, source)
        while (batch := await asyncio.to_thread(next, batches, None)) is not None:
            done += len(batch)
            kept: list[e.Entry] = []
            for entry in batch:
                if isinstance(entry, e.CatalogEntry):
                    skipped += 1
                elif isinstance(entry, e.ClusterInfoEntry):
                    last.append(entry)
                else:
                    kept.append(_marked(entry))
            await self._pipeline.submit(lambda open_batch, kept=kept: _emit(open_batch, kept))  # type: ignore[misc]
            if done // 100_000 != (done - len(batch)) // 100_000:
                log.info("%d of %d entries of the backup are restored.", done, summary.entry_count)
        if done != summary.entry_count:
            raise DataLoss(f"{source} changed while it was read: {summary.entry_count} entries became {done}.")
        if skipped:
            log.warning("%d entries of the backup are about catalogs of Hive, which are not served.", skipped)
        if self._conf.boolean("alluxio.master.journal.sync.root.after.init.from.backup"):
            last.append(stale_trees.entry_of([ROOT]))  # the under storages have changed since the backup
        await asyncio.sleep(leases_end_s - time.monotonic())
        await self._pipeline.submit(lambda open_batch: _end(open_batch, last))


async def opened(source: str, conf: Configuration) -> BinaryIO:
    """Return a backup as a file of this machine; one in another under storage is copied to an unnamed file.

    Raises:   ConfigurationError: it does not exist, or cannot be read.  UfsError.
    """
    if is_local(source):
        return await asyncio.to_thread(_open_local, source)
    ufs = open_ufs(source, dict(root_mount(conf).properties), conf)
    # The disk that the namespace is restored to has space for the backup, too.
    metastore = conf.text("alluxio.master.metastore.dir")
    folder = metastore if await asyncio.to_thread(os.path.isdir, metastore) else None
    copy: BinaryIO = await asyncio.to_thread(lambda: tempfile.TemporaryFile(dir=folder))  # noqa: SIM115
    try:
        async with await ufs.open_reader(source) as reader:
            while part := await reader.read(COPY_BYTES):
                await asyncio.to_thread(copy.write, part)
    except UfsFileDoesNotExist as error:
        copy.close()
        raise _missing(source) from error
    except BaseException:
        copy.close()
        raise
    finally:
        await ufs.close()
    copy.seek(0)
    return copy


def _open_local(source: str) -> BinaryIO:
    path = local_path(source)
    try:
        return Path(path).open("rb")
    except FileNotFoundError as error:
        raise _missing(source) from error
    except OSError as error:
        raise ConfigurationError(f"The backup {path} cannot be read: {error.strerror}.") from error


def _missing(source: str) -> ConfigurationError:
    where = "on this host. Every master that restores it needs the file" if is_local(source) else "in that storage"
    return ConfigurationError(f"There is no backup {source} {where}. Check the name of the backup.")


def is_restoring(tx: ReadTx) -> bool:
    """Return whether the state contains only part of a backup."""
    root = tx.get(INODES, ROOT_INODE_ID)
    return root is not None and RESTORING in (root.xattr or {})


def _batches(file: BinaryIO, source: str) -> Iterator[Sequence[e.Entry]]:
    batch: list[e.Entry] = []
    size_bytes = 0
    for entry, length in entries_of(file, source):
        if batch and (len(batch) >= BATCH_ENTRIES_MAX or size_bytes + length > BATCH_BYTES_MAX):
            yield batch
            batch, size_bytes = [], 0
        batch.append(entry)
        size_bytes += length
    yield batch


def _begin(batch: Batch) -> None:
    """Mark the journal as being restored, and delete what an earlier attempt left.

    Blocks stay: if they were forgotten, workers would delete their copies. The usual check later removes those without
    a file.
    """
    for path in (batch.tx.get(MOUNTS, 0) or MountTable()).mounts:
        batch.emit(e.DeleteMountPointEntry(path))
    for path in [path for path, _ in batch.tx.scan(PATH_PROPERTIES)]:
        batch.emit(e.RemovePathPropertiesEntry(path))
    for secret_hash, _ in list(batch.tx.scan(TOKENS)):
        batch.emit(e.TokenRemovedEntry(secret_hash))
    for serial, _ in list(batch.tx.scan(REVOKED_CERTIFICATES)):
        batch.emit(e.CertificateRestoredEntry(serial))
    root = e.InodeDirectoryEntry(
        id=ROOT_INODE_ID,
        parent_id=-1,
        name="",
        persistence_state=e.PERSISTED,
        pinned=False,
        creation_time_ms=0,
        last_modification_time_ms=0,
        mount_point=False,
        direct_children_loaded=False,
        ttl=NO_TTL,
        acl=acls.to_entry(acls.plain("", "", bootstrap.ROOT_MODE)),
    )
    batch.emit(_marked(root))


def _marked(entry: e.Entry) -> e.Entry:
    """Return an entry unchanged, except for the root's, which gets the mark."""
    if isinstance(entry, e.InodeDirectoryEntry) and not entry.name:
        entry.xattr = {**(entry.xattr or {}), RESTORING: b"1"}
    return entry


def _emit(batch: Batch, entries: Sequence[e.Entry]) -> None:
    for entry in entries:
        batch.emit(entry)


def _skip_lost_ids(batch: Batch) -> None:
    """Continue at a random place in a spare zone, since the same backup may have been restored before."""
    zone = spare_zone_after(batch.tx.get(COUNTERS, CONTAINER_LIMIT) or 0)
    batch.emit(e.BlockContainerIdGeneratorEntry(random.choice(zone[: len(zone) // 2])))


def _end(batch: Batch, entries: Sequence[e.Entry]) -> None:
    _skip_lost_ids(batch)
    _emit(batch, entries)
    unmarked = e.UpdateInodeEntry(
        id=ROOT_INODE_ID, xattr={RESTORING: b""}, xattr_update_strategy=e.XAttrStrategy.DELETE_KEYS
    )
    batch.emit(unmarked)
