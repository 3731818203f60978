"""One client's oversized request fails by itself, and what is already stored beyond the limits stays usable."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from pyalluxio.errors import Internal, InvalidArgument, Unknown
from pyalluxio.journal import codec
from pyalluxio.journal.entries import UpdateInodeEntry, XAttrStrategy
from pyalluxio.journal.options import JournalOptions
from pyalluxio.master.state import backup
from pyalluxio.master.state.apply import apply
from pyalluxio.master.state.tx import INODES
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.dict_store import DictStore
from tests.support.master.master_harness import Disk, Harness

KB, MB = 1 << 10, 1 << 20
ADD = {"xattrUpdateStrategy": XAttrStrategy.UNION_REPLACE}
REMOVE = {"xattrUpdateStrategy": XAttrStrategy.DELETE_KEYS}
LARGE = {"user.a": bytes(129 * KB)}
Request = Callable[[Harness], Awaitable[Any]]


async def set_acl(cluster: Harness, path: str, users: list[str], **options: Any) -> None:
    entries = [messages.PAclEntry(type=messages.NamedUser, subject=user, actions=[messages.Read]) for user in users]
    request = messages.SetAclPRequest(
        path=path, action=messages.MODIFY, entries=entries, options=messages.SetAclPOptions(**options)
    )
    await cluster.call("set_acl", request)


def with_owner_in_latin_1(cluster: Harness) -> Awaitable[Any]:
    data = messages.SetAttributePRequest(path="/f", options={"owner": "j#rg"}).SerializeToString()
    return cluster.call("set_attribute", messages.SetAttributePRequest.FromString(data.replace(b"#", b"\xf6")))


OVERSIZED: dict[str, tuple[Request, str]] = {
    "setAttribute, beyond a journal entry": (lambda c: c.set("/f", xattr={"a": bytes(11 * MB)}), "11,534,337 bytes"),
    "setAttribute": (lambda c: c.set("/f", xattr=LARGE), "131,072 bytes are allowed"),
    "many attributes": (lambda c: c.set("/f", xattr={f"{n}": b"" for n in range(1001)}), "1,001 with"),
    "the name of an attribute": (lambda c: c.set("/f", xattr={"é" * 513: b""}), "1,026 bytes"),
    "createFile": (lambda c: c.create("/g", xattr=LARGE), "extended attributes"),
    "createDirectory": (lambda c: c.mkdir("/g", xattr=LARGE), "extended attributes"),
    "completeFile": (lambda c: c.complete("/f", xattr=LARGE), "extended attributes"),
    "attributes for many parents": (lambda c: c.mkdir("/g" * 900, xattr={"a": bytes(64 * KB)}), "899 new parents"),
    "a content hash": (lambda c: c.complete("/f", contentHash="h" * 2000), "content hash"),
    "an owner": (lambda c: c.set("/f", owner="o" * 2000), "2,000 bytes; 1,024 are allowed"),
    "an owner in Latin-1": (with_owner_in_latin_1, "not UTF-8"),
    "a group": (lambda c: c.set("/f", group="g" * 2000), "The group"),
    "many ACL entries": (lambda c: set_acl(c, "/f", [f"u{n}" for n in range(1001)]), "ACL entries"),
    "a name in an ACL": (lambda c: set_acl(c, "/f", ["u" * 2000]), "ACL entry"),
    "properties of a path": (
        lambda c: c.master.path_configuration.add_path_properties("/f", {"a": "x" * MB}),
        "properties of /f",
    ),
}


async def among_others(cluster: Harness, request: Awaitable[Any]) -> Any:
    """Run a request in one batch with other clients' changes, which must succeed; return its result or error."""
    before, result, after = await asyncio.gather(
        cluster.mkdir("/before"), request, cluster.mkdir("/after"), return_exceptions=True
    )
    assert (before, after) == (None, None)
    assert {"/before", "/after"} <= set(await cluster.names("/", load=messages.NEVER))
    return result


@pytest.mark.parametrize(("oversized", "text"), OVERSIZED.values(), ids=OVERSIZED)
async def test_an_oversized_request_is_refused_and_fails_no_other(oversized: Request, text: str) -> None:
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.create("/f")
        status = await cluster.status("/f")
        error = await among_others(cluster, oversized(cluster))
        assert isinstance(error, InvalidArgument), repr(error)[:300]
        assert text in str(error)
        assert await cluster.status("/f") == status
        assert await cluster.names("/", load=messages.NEVER) == ["/after", "/before", "/f"]
    disk.check()


async def test_oversized_mount_options_are_refused() -> None:
    """They are part of the mount table, which every status reads."""
    async with Disk().master() as cluster:
        with pytest.raises(Unknown, match="options of the mount would be 1 with"):
            await cluster.new_mount("/m", properties={"a": "x" * MB})
        await cluster.new_mount("/m")
        update = messages.UpdateMountPRequest(alluxioPath="/m", options={"properties": {"a": "x" * MB}})
        with pytest.raises(InvalidArgument, match="options of the mount"):
            await cluster.call("update_mount", update)


async def test_small_requests_do_not_add_up_beyond_the_limits() -> None:
    async with Disk().master() as cluster:
        await cluster.create("/d/f")
        await cluster.set("/d/f", xattr={"a": bytes(64 * KB - 1)}, **ADD)
        await cluster.set("/d/f", xattr={"b": bytes(64 * KB - 1)}, **ADD)
        with pytest.raises(InvalidArgument, match="attributes of /d/f would be 3 with 131,073 bytes"):
            await cluster.set("/d", xattr={"c": b""}, recursive=True, **ADD)
        assert not (await cluster.status("/d")).xattr
        await cluster.set("/d/f", xattr={"a": b"\1" * (64 * KB - 1)}, **ADD)
        await set_acl(cluster, "/d/f", [f"u{n}" for n in range(1000)])
        with pytest.raises(InvalidArgument, match="ACL entries of /d/f would be 1,001"):
            await set_acl(cluster, "/d/f", ["another"])


async def test_many_requests_at_the_limit_all_succeed() -> None:
    """Together they are larger than a journal entry, so they need several batches."""
    async with Disk().master() as cluster:
        largest = {"a": bytes(128 * KB - 1)}
        await cluster.mkdir("/d")
        await asyncio.gather(*(cluster.create(f"/d/{n}", xattr=largest, xattrPropStrat=2) for n in range(100)))
        await cluster.set("/d", xattr={"a": b"\1" * (128 * KB - 1)}, recursive=True)
        assert {info.xattr["a"][0] for info in await cluster.infos("/d", load=messages.NEVER)} == {1}


def stored(cluster: Harness, inode_id: int, xattr: dict[str, Any]) -> Awaitable[None]:
    """Journal attributes without any check, as older versions do."""
    entry = UpdateInodeEntry(id=inode_id, xattr=xattr, xattr_update_strategy=XAttrStrategy.UNION_REPLACE)
    return cluster.master.pipeline.submit(lambda batch: batch.emit(entry))


@pytest.mark.parametrize(
    ("make_value", "kind"), [(lambda: bytes(11 * MB), InvalidArgument), (lambda: 7, Internal)], ids=["size", "type"]
)
async def test_an_entry_that_the_journal_refuses_fails_no_other(make_value: Callable[[], Any], kind: type) -> None:
    """No list of limits is complete: the write path itself keeps operations apart."""
    disk = Disk()
    async with disk.master() as cluster:
        file_id = (await cluster.create("/f")).fileId
        error = await among_others(cluster, stored(cluster, file_id, {"a": make_value()}))
        assert isinstance(error, kind), repr(error)
        assert not (await cluster.status("/f")).xattr
    disk.check()


async def test_an_entry_that_fits_only_alone_gets_a_batch_of_its_own() -> None:
    """Completing a file of 200,000 blocks is such a change."""
    async with Disk().master() as cluster:
        file_id = (await cluster.create("/f")).fileId
        await asyncio.gather(
            stored(cluster, file_id, {"a": bytes(900 * KB)}), stored(cluster, file_id, {"b": bytes(10 * MB - KB)})
        )
        assert sorted((await cluster.status("/f")).xattr) == ["a", "b"]


async def test_what_is_stored_beyond_the_limits_replays_lists_shrinks_and_is_deleted() -> None:
    disk, value = Disk(), bytes(9 * MB)
    async with disk.master() as cluster:
        file_id = (await cluster.create("/d/f", xattr={"small": b"1"})).fileId
        for number in range(12):
            await stored(cluster, file_id, {f"large{number}": value})
    disk.store = DictStore()
    async with disk.master() as cluster:
        (page,) = [page async for page in cluster.pages("/d", load=messages.NEVER)]
        assert len(page) < 100 * MB, "clients refuse such a message"
        assert messages.ListStatusPResponse.FromString(page).fileInfos[0].xattr["small"] == b"1"
        with disk.store.read() as view:
            restored = DictStore().begin()
            for number, entry in enumerate(backup.entries_of(view)):
                assert len(codec.encode(entry)) < JournalOptions().entry_size_max_bytes
                apply(restored, number, entry)
            assert restored.get(INODES, file_id).xattr == view.get(INODES, file_id).xattr
        with pytest.raises(InvalidArgument):
            await cluster.set("/d/f", xattr={"more": b"1"}, **ADD)
        await cluster.set("/d/f", xattr={"large0": b""}, **REMOVE)
        await cluster.set("/d/f", xattr={"small": b"2"}, mode=0o600, **ADD)
        await cluster.rename("/d/f", "/d/g")
        await cluster.delete("/d", recursive=True)
        assert await cluster.names("/", load=messages.NEVER) == []
