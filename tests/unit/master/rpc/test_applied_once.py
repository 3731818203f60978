"""Calls that are sent again with their operation id: applied once, on whichever master, for every call that has one.

docs/internals/applied-once.md has the table; a call of the service that is not in it, or not tried here, fails a test.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.errors import AlluxioError
from pyalluxio.ids import ROOT_MOUNT_ID
from pyalluxio.journal import codec
from pyalluxio.journal.entries import AddSyncPointEntry, OperationId
from pyalluxio.journal.node import EntryKind
from pyalluxio.master.rpc.files.call_ids import call_id
from pyalluxio.master.rpc.files.file_service import SERVICE
from pyalluxio.master.rpc.leader_calls import CHANGING
from pyalluxio.wire.gen import common_pb2
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.methods import methods_of
from tests.support.master.master_harness import CACHE_THROUGH, Disk, Harness, new_storage

DOCUMENT = Path(__file__).parents[4] / "docs" / "internals" / "applied-once.md"
COMMON = messages.FileSystemMasterCommonPOptions.DESCRIPTOR
ID = 9


def names_with_id() -> set[str]:
    """Return the calls whose requests have a place for an operation id."""
    return {method.name for method in methods_of(SERVICE) if _reaches(method.request_class.DESCRIPTOR)}


def _reaches(message: Any, seen: frozenset[str] = frozenset()) -> bool:
    if message is COMMON or message.full_name == COMMON.full_name:
        return True
    inner = (field.message_type for field in message.fields if field.message_type is not None)
    return any(
        _reaches(kind, seen | {message.full_name}) for kind in inner if kind.full_name not in seen | {message.full_name}
    )


def documented() -> dict[str, str]:
    """Return what the document's tables say of a call: its name and the second column."""
    rows = re.findall(r"^\| ((?:`\w+`(?:, )?)+) \| ([^|]*) \|", DOCUMENT.read_text(), re.MULTILINE)
    return {name: text for names, text in rows for name in re.findall(r"`(\w+)`", names)}


# --- one call of each kind -----------------------------------------------------------------------------------------


@dataclass(frozen=True)
class Once:
    """make(cluster, common options) makes the call; meanwhile(cluster) is what others do before it is repeated."""

    prepare: Callable[[Harness], Coroutine[Any, Any, Any]]
    make: Callable[[Harness, Any], Coroutine[Any, Any, Any]]
    meanwhile: Callable[[Harness], Coroutine[Any, Any, Any]]


def options_of(operation: int | None) -> Any:
    common = messages.FileSystemMasterCommonPOptions()
    if operation is not None:
        common.operationId.mostSignificantBits, common.operationId.leastSignificantBits = 77, operation
    return common


async def nothing(cluster: Harness) -> None:
    """Others leave the path alone."""


async def sync_point(cluster: Harness) -> None:
    """Make one as an official master's journal has it; nothing served here does."""
    await cluster.master.file_system.write(None, lambda c: c.emit(AddSyncPointEntry("/d", ROOT_MOUNT_ID)))


async def acl(cluster: Harness, action: Any, common: Any) -> Any:
    entry = messages.PAclEntry(type=messages.NamedUser, subject="ann", actions=[messages.Read])
    options = messages.SetAclPOptions(commonOptions=common)
    request = messages.SetAclPRequest(path="/d", action=action, entries=[entry], options=options)
    return await cluster.call("set_acl", request)


async def new_block(cluster: Harness, common: Any) -> Any:
    options = messages.GetNewBlockIdForFilePOptions(commonOptions=common)
    return await cluster.call(
        "get_new_block_id_for_file", messages.GetNewBlockIdForFilePRequest(path="/d/f", options=options)
    )


async def mounted(cluster: Harness, common: Any, uri: str = "") -> Any:
    options = messages.MountPOptions(commonOptions=common)
    return await cluster.call(
        "mount", messages.MountPRequest(alluxioPath="/m", ufsPath=uri or STORAGE, options=options)
    )


async def remounted(cluster: Harness) -> None:
    await cluster.unmount("/m")
    await mounted(cluster, options_of(None))


async def mount_updated(cluster: Harness, common: Any, read_only: bool = True) -> Any:
    options = messages.MountPOptions(readOnly=read_only, commonOptions=common)
    return await cluster.call("update_mount", messages.UpdateMountPRequest(alluxioPath="/m", options=options))


async def unmounted(cluster: Harness, common: Any) -> Any:
    options = messages.UnmountPOptions(commonOptions=common)
    return await cluster.call("unmount", messages.UnmountPRequest(alluxioPath="/m", options=options))


async def mount_point(cluster: Harness) -> None:
    await mounted(cluster, options_of(None))


async def pinned(cluster: Harness) -> None:
    if not await cluster.exists("/d/f"):
        await cluster.through_file("/d/f")
    await cluster.set("/d/f", pinned=True)


async def freed(cluster: Harness, common: Any) -> Any:
    options = messages.FreePOptions(forced=True, commonOptions=common)
    return await cluster.call("free", messages.FreePRequest(path="/d/f", options=options))


async def only_here(cluster: Harness) -> None:
    await cluster.create("/d/f")
    await cluster.complete("/d/f")


async def persisting(cluster: Harness, common: Any) -> Any:
    options = messages.ScheduleAsyncPersistencePOptions(commonOptions=common)
    return await cluster.call(
        "schedule_async_persistence", messages.ScheduleAsyncPersistencePRequest(path="/d/f", options=options)
    )


async def made(cluster: Harness, common: Any) -> Any:
    common.ttl = -1
    options = messages.CreateFilePOptions(
        commonOptions=common, blockSizeBytes=1, replicationMax=-1, recursive=True, writeType=CACHE_THROUGH
    )
    reply = await cluster.call("create_file", messages.CreateFilePRequest(path="/d/f", options=options))
    return reply.fileInfo.fileId, reply.fileInfo.path


async def made_directory(cluster: Harness, common: Any) -> Any:
    common.ttl = -1
    options = messages.CreateDirectoryPOptions(commonOptions=common, recursive=True)
    return await cluster.call("create_directory", messages.CreateDirectoryPRequest(path="/d/e", options=options))


async def completed(cluster: Harness, common: Any) -> Any:
    options = messages.CompleteFilePOptions(commonOptions=common)
    return await cluster.call("complete_file", messages.CompleteFilePRequest(path="/d/f", options=options))


async def removed(cluster: Harness, common: Any) -> Any:
    options = messages.DeletePOptions(commonOptions=common)
    return await cluster.call("remove", messages.DeletePRequest(path="/d/f", options=options))


async def renamed(cluster: Harness, common: Any) -> Any:
    options = messages.RenamePOptions(commonOptions=common)
    return await cluster.call("rename", messages.RenamePRequest(path="/d/f", dstPath="/d/g", options=options))


async def changed(cluster: Harness, common: Any, path: str = "/d", user: str = "root") -> Any:
    options = messages.SetAttributePOptions(commonOptions=common)
    everything = common_pb2.ALL
    options.mode.ownerBits = options.mode.groupBits = options.mode.otherBits = everything
    return await cluster.call("set_attribute", messages.SetAttributePRequest(path=path, options=options), user)


async def started(cluster: Harness, common: Any) -> Any:
    options = messages.StartSyncPOptions(commonOptions=common)
    return await cluster.call("start_sync", messages.StartSyncPRequest(path="/d", options=options))


async def stopped(cluster: Harness, common: Any) -> Any:
    options = messages.StopSyncPOptions(commonOptions=common)
    return await cluster.call("stop_sync", messages.StopSyncPRequest(path="/d", options=options))


BUCKET, STORED = new_storage()
STORAGE = f"mem://{BUCKET}/top"
WRITES: dict[str, Once] = {
    "CreateFile": Once(nothing, made, lambda c: c.set("/d", mode=0o700)),
    "CreateDirectory": Once(nothing, made_directory, nothing),
    "CompleteFile": Once(lambda c: c.create("/d/f"), completed, nothing),
    "GetNewBlockIdForFile": Once(lambda c: c.create("/d/f"), new_block, lambda c: new_block(c, options_of(None))),
    "Remove": Once(lambda c: c.through_file("/d/f"), removed, lambda c: c.create("/d/f")),
    "Rename": Once(lambda c: c.through_file("/d/f"), renamed, lambda c: c.create("/d/f")),
    "SetAttribute": Once(nothing, changed, lambda c: c.set("/d", mode=0o700)),
    "SetAcl": Once(
        nothing,
        lambda c, common: acl(c, messages.MODIFY, common),
        lambda c: acl(c, messages.REMOVE, options_of(None)),
    ),
    "Free": Once(pinned, freed, pinned),
    "ScheduleAsyncPersistence": Once(only_here, persisting, lambda c: c.set("/d/f", persisted=True)),
    "Mount": Once(nothing, mounted, lambda c: c.unmount("/m")),
    "Unmount": Once(mount_point, unmounted, mount_point),
    "UpdateMount": Once(mount_point, mount_updated, lambda c: mount_updated(c, options_of(None), read_only=False)),
    "StartSync": Once(nothing, started, lambda c: stopped(c, options_of(None))),
    "StopSync": Once(sync_point, stopped, sync_point),
}


async def prepared(once: Once) -> Disk:
    disk = Disk()
    if not STORED.paths():
        await STORED.make_directory("/top")
    async with disk.master() as cluster:
        await cluster.mkdir("/d")
        await once.prepare(cluster)
    return disk


def kinds_of_entries(disk: Disk) -> list[type]:
    data = [entry.data for entry in disk.log if entry.kind is EntryKind.DATA]
    return [type(entry) for batch in data for _, entry in codec.decode_batch(batch)]


@pytest.mark.parametrize("name", WRITES)
async def test_repeated_after_a_fail_over(name: str) -> None:
    """The leader died before its answer left. Done a second time, the call would undo what others did meanwhile."""
    once = WRITES[name]
    disk = await prepared(once)
    async with disk.master() as cluster:
        first = await once.make(cluster, options_of(ID))
        await once.meanwhile(cluster)
    async with disk.master() as cluster:
        entries = len(disk.log)
        assert await once.make(cluster, options_of(ID)) == first
        assert len(disk.log) == entries
        # What shows that the call would have done something, or been refused.
        try:
            await once.make(cluster, options_of(None))
        except AlluxioError:
            pass
        else:
            assert len(disk.log) > entries
    disk.check()


@pytest.mark.parametrize("name", WRITES)
async def test_repeated_while_the_first_attempt_is_under_way(name: str) -> None:
    """A client that waited too long asks the same leader again, and both attempts are answered."""
    once = WRITES[name]
    disk = await prepared(once)
    async with disk.master() as cluster:
        replies = await asyncio.gather(*(once.make(cluster, options_of(ID)) for _ in range(3)))
        assert replies == replies[:1] * 3
    once_only = await prepared(once)
    async with once_only.master() as cluster:
        await once.make(cluster, options_of(ID))
    assert kinds_of_entries(disk) == kinds_of_entries(once_only)
    disk.check()


@pytest.mark.parametrize("user", ["root", "ann"])
async def test_the_same_id_elsewhere_is_another_call(user: str) -> None:
    """A client that reuses ids must not get a success for something that was never done."""
    disk = Disk()
    async with disk.master() as cluster:
        for path in ("/d", "/e"):
            await cluster.mkdir(path, mode=0o777)
        await changed(cluster, options_of(ID))
        await cluster.set("/e", owner=user)
        await changed(cluster, options_of(ID), "/e", user)
        assert (await cluster.status("/e")).mode == 0o777
        await acl(cluster, messages.MODIFY, options_of(ID))
        assert "ann" in str((await cluster.status("/d")).acl)


def test_ids_of_calls() -> None:
    """Members of two versions must know the same calls, or a retry on the upgraded one would be applied again."""
    given = options_of(ID)
    assert call_id(given, "ann", "SetAcl", "/d/ü") == OperationId(-2585645594343115738, 630422569311776246)
    others = [("ann", "SetAcl", "/d"), ("bob", "SetAcl", "/d"), ("ann", "Free", "/d"), ("ann", "SetAcl", "/e")]
    assert len({call_id(given, *words) for words in others}) == len(others)
    assert call_id(options_of(10), *others[0]) != call_id(given, *others[0])
    assert call_id(options_of(None), *others[0]) is None


# --- none is forgotten ---------------------------------------------------------------------------------------------


def test_every_call_with_an_id_is_in_the_table() -> None:
    """A call that is added later is repeated like all the others."""
    assert set(documented()) == names_with_id()


def test_every_write_is_tried_here() -> None:
    tried = {name for name, text in documented().items() if text.startswith("once")}
    assert set(WRITES) == tried
    assert tried == names_with_id() & CHANGING
