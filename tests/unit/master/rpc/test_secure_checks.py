"""The permission checks of a master in secure mode: limits and groups of credentials, trees, jobs, the audit log."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.errors import AccessDenied, FileDoesNotExist, NotFound, ResourceExhausted, UfsError, Unauthenticated
from pyalluxio.ids import LINEAGE_ATTRIBUTE
from pyalluxio.journal.entries import FeatureLevelEntry, JobState, UpdateInodeEntry
from pyalluxio.master.jobs import jobs as jobs_module
from pyalluxio.master.jobs.job import JobKind, JobRequest
from pyalluxio.master.ops import credentials, intents, write_through
from pyalluxio.master.ops.context import OpContext
from pyalluxio.master.ops.delete import DeleteRequest
from pyalluxio.master.rpc.security import audited_refusals
from pyalluxio.master.rpc.security.audit_log import FILE_NAME
from pyalluxio.master.state.acl import READ, WRITE
from pyalluxio.master.state.features import Feature
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.path import beside
from pyalluxio.processes.master.file_handlers import audit_of_refusals, file_handlers
from pyalluxio.wire.auth.sasl import CERTIFICATE, TOKEN, Identity
from pyalluxio.wire.auth.tls import SECURE
from pyalluxio.wire.auth.users import Terms, from_text, terms_of, text_of, with_terms
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen.common_pb2 import TtlAction
from pyalluxio.wire.server.handlers import Call
from tests.support.master.loading_workers import Workers, stop, stored_files, submit, workers
from tests.support.master.master_harness import OWNER, THROUGH, Disk, Harness, eventually, new_storage

__all__ = ["workers"]

IN_TEAM = with_terms(OWNER, Terms(paths=("/top/team",)))


def secure_disk(**properties: str) -> Disk:
    return Disk(**{SECURE: "true"}, **properties)


@pytest.fixture
async def site() -> AsyncIterator[Harness]:
    """Anyone may write in /top. /top/team and /top/other have a stored file each, and only ann can enter /top/ann."""
    async with secure_disk().master() as site:
        await site.mkdir("/top", mode=0o777, write_type=THROUGH)
        await site.mkdir("/top/ann", mode=0o700, user="ann", write_type=THROUGH)
        for path in ("/top/team/a", "/top/other/b", "/top/ann/private"):
            await site.through_file(path)
        await site.set("/top/ann/private", owner="ann", mode=0o666)
        yield site


async def served(site: Harness, name: str, request: Any, identity: Identity) -> Any:
    """Make a call through the handlers of the port, with their cache and their check of the paths."""
    handler = next(each for each in file_handlers(site.master) if each.method.name == name)
    answer = handler.function(request.SerializeToString() if handler.raw_request else request, Call(identity))
    return await answer if asyncio.iscoroutine(answer) else answer


async def test_a_path_limit_binds_a_superuser(site: Harness) -> None:
    """A token for one team's folder is given to a job that the superuser does not trust."""
    await site.mkdir("/top/team/new", user=IN_TEAM)
    await site.rename("/top/team/a", "/top/team/new/a", user=IN_TEAM)
    await site.set("/top/team/new/a", user=IN_TEAM, owner="ann")
    bucket, _ = new_storage()
    for refused in (
        lambda: site.status("/top/other/b", user=IN_TEAM),
        lambda: site.create("/top/team2", user=IN_TEAM),
        lambda: site.rename("/top/team/new/a", "/top/other/a", user=IN_TEAM),
        lambda: site.rename("/top/other/b", "/top/team/b", user=IN_TEAM),
        lambda: site.delete("/top", user=IN_TEAM, recursive=True),
        lambda: site.delete("/", user=IN_TEAM, recursive=True),
        lambda: site.set("/top", user=IN_TEAM, mode=0o700, recursive=True),
        lambda: site.set("/top", user=IN_TEAM, owner="eve"),
        lambda: site.mount("/top/team/etc", "/etc", user=IN_TEAM),
        lambda: site.mount("/top/m", f"mem://{bucket}/", user=IN_TEAM),
        lambda: site.master.jobs.submit_job(IN_TEAM, JobRequest(kind=JobKind.LOAD, path="/top")),
        lambda: site.master.jobs.submit_job(
            IN_TEAM, JobRequest(kind=JobKind.COPY, path="/top/team", destination="/top/copy")
        ),
    ):
        with pytest.raises(AccessDenied, match="limited"):
            await refused()
    with pytest.raises(AccessDenied, match="limited credential"):
        site.master.file_system.check_superuser(IN_TEAM)


async def test_folders_above_a_limit_show_only_the_way_to_it(site: Harness) -> None:
    """Hadoop and S3 clients look at the parents of their folder; the names beside it belong to other teams."""
    await site.new_mount("/top/other/mounted")
    await site.new_mount("/top/team-b")
    way = ["/top", "/top/team", "/top/team/a"]
    assert await site.names("/", user=IN_TEAM, recursive=True) == way
    assert await site.names("/top", user=IN_TEAM) == ["/top/team"]
    request = messages.ListStatusPartialPRequest(path="/")
    request.options.options.recursive = True
    assert [info.path for info in (await site.call("list_status_partial", request, IN_TEAM)).fileInfos] == way
    request.options.keys.count, positions = 1, []
    while (page := (await site.call("list_status_partial", request, IN_TEAM)).keys).HasField("next"):
        assert "other" not in page.next and "-b" not in page.next and "ann" not in page.next
        request.options.keys.after = page.next
        positions += page.positions
    assert [*positions, *page.positions] == ["top/", "top/team/", "top/team/a"]


OF_USER = {"user.patient": b"Jane", "patient": b"Jane", "s3_content_type": b"text/Jane", "s3_tags": b"<Jane/>"}
HEADERS = b'{"x-amz-meta-patient": "Jane", "x-amz-storage-class": "GLACIER_IR"}'


async def answers_about(site: Harness, path: str, user: str) -> list[Any]:
    """Return each kind of status of a path in /top, and last the pages of keys with each attribute."""
    found = [await site.status(path, user=user), await site.infos("/top", user=user)]
    found.append(await site.call("list_status_partial", messages.ListStatusPartialPRequest(path="/top"), user))
    for name in (*OF_USER, "s3_headers"):
        request = messages.ListStatusPartialPRequest(path="/top")
        request.options.keys.count = 100
        request.options.keys.fileAttribute = request.options.keys.directoryAttribute = name
        found.append(await site.call("list_status_partial", request, user))
    return found


@pytest.mark.parametrize("path", ["/top/scan", "/top/team"])
async def test_only_readers_see_user_metadata(site: Harness, path: str) -> None:
    """Names of patients are in tags. The leader keeps statuses, so the reader asks before and after the other user."""
    await site.through_file("/top/scan")
    xattr = {**OF_USER, "s3_headers": HEADERS, "s3_etag": b"e", "fuse.mtime": b"7"}
    await site.master.file_system.write(OWNER, lambda context: set_xattr(context, path, xattr))
    await site.set(path, owner="ann", group="staff", mode=0o751)
    for user in ("bob", "eve", "ann", OWNER):
        are_shown = ["Jane" in str(each) for each in await answers_about(site, path, user)]
        assert are_shown == [user != "eve"] * 3 + [False] * 5, user
    rest = {"s3_etag": b"e", "fuse.mtime": b"7", "s3_headers": b'{"x-amz-storage-class": "GLACIER_IR"}'}
    assert dict((await site.status(path, user="eve")).xattr) == rest


def set_xattr(context: OpContext, path: str, xattr: dict[str, bytes]) -> None:
    context.emit(UpdateInodeEntry(id=lookup(context.tx, path).deepest.id, xattr=xattr))


async def test_a_limited_token_sees_no_user_metadata_on_its_way(site: Harness) -> None:
    """A colleague's token is a superuser's, whom no mode binds."""
    for path in ("/top", "/top/team"):
        await site.set(path, xattr={"user.patient": b"Jane"})
    assert ["Jane" in str(await site.status(path, user=IN_TEAM)) for path in ("/top", "/top/team")] == [False, True]


async def test_a_writer_who_may_not_read_keeps_the_attributes_of_a_file(site: Harness) -> None:
    """A mount gives the next version those that it has seen."""
    old = await site.through_file("/top/box")
    await site.set("/top/box", owner="ann", mode=0o622, xattr={"user.patient": b"Jane"})
    hidden = beside("/top/box", 1)
    await site.create(hidden, xattr={LINEAGE_ATTRIBUTE: b"%d" % old.fileId}, xattrPropStrat=messages.LEAF_NODE)
    await site.set(hidden, owner="ann", mode=0o622)
    await site.complete(hidden)
    await site.rename(hidden, "/top/box", user="eve", replaceFile=True)
    assert ["Jane" in str(await site.status("/top/box", user=user)) for user in ("ann", "eve")] == [True, False]


async def test_groups_and_read_only_reach_the_checks_by_id(site: Harness) -> None:
    """Workers ask by a file's id, and must get the answer that its path would."""
    await site.set("/top/team/a", group="analysts", mode=0o660)
    file_id, check = (await site.status("/top/team/a")).fileId, site.master.file_system.check_file
    member = with_terms("eve", Terms(groups=("analysts",)))
    reader = with_terms("eve", Terms(groups=("analysts",), is_read_only=True))
    assert check(member, file_id, WRITE) == check(reader, file_id, READ) == "/top/team/a"
    for user, bits in (("eve", READ), (reader, WRITE), (with_terms(OWNER, Terms(paths=("/top/other",))), READ)):
        with pytest.raises(AccessDenied) as refusal:
            check(user, file_id, bits)
        assert "team" not in str(refusal.value)


async def test_a_cached_status_is_not_given_to_another_credential(site: Harness) -> None:
    """The same user may have a wide token and a narrow one."""
    handler = next(each for each in file_handlers(site.master) if each.method.name == "GetStatus")
    request = messages.GetStatusPRequest(path="/top/other/b").SerializeToString()
    for _ in range(2):
        assert b"/top/other/b" in handler.function(request, Call(Identity(OWNER, OWNER, TOKEN)))
    with pytest.raises(AccessDenied):
        handler.function(request, Call(Identity(OWNER, OWNER, TOKEN, paths=("/top/team",))))


@pytest.mark.parametrize("name", ["private", "private/below", "missing"])
@pytest.mark.parametrize("rpc", ["GetStatus", "Exists", "SetAttribute", "ScheduleAsyncPersistence"])
async def test_a_closed_folder_does_not_tell_which_names_it_has(site: Harness, rpc: str, name: str) -> None:
    """Different errors would let a stranger guess names, and make the master ask the storage for each guess."""
    site.ufs.calls.clear()
    request = getattr(messages, f"{rpc}PRequest")(path=f"/top/ann/{name}")
    with pytest.raises(AccessDenied, match="failed at ann,"):
        await served(site, rpc, request, Identity("eve", "eve", TOKEN))
    assert site.ufs.calls == []


async def test_trees_do_not_show_the_names_in_a_closed_folder(site: Harness) -> None:
    """Mode 0711 lets others pass, but not look."""
    await site.set("/top/ann", mode=0o711)
    await site.ufs.delete_file("/data/top/ann/private")
    request = messages.CheckConsistencyPRequest(path="/top")
    assert (await site.call("check_consistency", request, "ann")).inconsistentPaths == ["/top/ann/private"]
    assert (await site.call("check_consistency", request, "eve")).inconsistentPaths == []
    assert "/top/ann/private" not in await site.names("/top", user="eve", recursive=True)


async def test_a_sync_does_not_name_the_storage_of_a_closed_folder(site: Harness) -> None:
    """Any reader of a tree may have it compared, including the closed folders in it."""
    (await site.new_mount("/top/ann/archive")).break_down()
    jobs, request = site.master.jobs, JobRequest(kind=JobKind.SYNC, path="/top")
    for user, is_named in (("eve", False), (OWNER, True)):
        number = await jobs.submit_job(user, request)

        async def waits(user: str = user, number: int = number) -> bool:
            return "Trying again" in (await jobs.job(user, number)).problem

        await eventually(waits, True)
        assert ("mem://" in (await jobs.job(user, number)).problem) == is_named


async def test_a_sync_does_not_name_the_failed_paths_of_a_closed_folder(site: Harness) -> None:
    """Folders that the storage refuses to list are as private as the others."""
    for folder in ("ann", "team"):
        await site.ufs.put(f"/data/top/{folder}/broken/file")
    site.ufs.failing = {f"list /data/top/{folder}/broken": UfsError("Refused.") for folder in ("ann", "team")}
    jobs, request = site.master.jobs, JobRequest(kind=JobKind.SYNC, path="/top")
    for user, count in (("eve", 1), (OWNER, 2)):
        info = await jobs.job_ended(user, await jobs.submit_job(user, request), timeout_s=30)
        assert (info.failed_file_count, len(info.failures)) == (2, count)
        assert ("ann" in repr((info.failures, info.problem, info.done))) == (user == OWNER)


async def test_free_needs_write_permission_on_each_file(site: Harness) -> None:
    """Otherwise any reader can empty the cache of another team."""
    await site.set("/top/team/a", mode=0o666)
    await site.set("/top/team/a", pinned=True)
    await site.set("/top/ann/private", pinned=True)

    async def free(path: str) -> None:
        options = messages.FreePOptions(recursive=True, forced=True)
        await site.call("free", messages.FreePRequest(path=path, options=options), "eve")

    with pytest.raises(AccessDenied, match="access=-w-"):
        await free("/top/other/b")
    with pytest.raises(AccessDenied, match="access=-w-"):
        await site.master.jobs.submit_job("eve", JobRequest(kind=JobKind.FREE, path="/top/other"))
    with pytest.raises(AccessDenied, match="some files below /top,"):
        await free("/top")
    assert [(await site.status(path)).pinned for path in ("/top/team/a", "/top/ann/private")] == [False, True]


@pytest.mark.parametrize(
    "change",
    [
        {"pinned": False},
        {"replicationMax": 0},
        {"ttl": 0, "ttl_action": TtlAction.FREE},
        {"mode": 0o777, "recursive": True},
    ],
)
async def test_a_shared_folder_gives_no_power_over_the_private_files_in_it(site: Harness, change: Any) -> None:
    """The master carries out pins, copies and TTLs for a whole tree with its own rights."""
    await site.set("/top", owner="eve")
    with pytest.raises(AccessDenied, match=r"may not change everything below /top\.$"):
        await site.set("/top", user="eve", **change)
    await site.mkdir("/top/eve/own", user="eve")
    await site.set("/top/eve", user="eve", **change)


async def test_attributes_do_not_replace_permissions(site: Harness) -> None:
    """A TTL deletes a file from a folder, and a persisted file shows whatever the storage has at its path."""
    await site.set("/top/team/a", mode=0o666)
    with pytest.raises(AccessDenied, match="failed at team"):
        await site.set("/top/team/a", user="eve", ttl=0, ttl_action=TtlAction.DELETE)
    await site.create("/top/mine", user="eve")
    await site.complete("/top/mine", user="eve")
    with pytest.raises(AccessDenied, match="not a superuser"):
        await site.set("/top/mine", user="eve", persisted=True)


@pytest.mark.parametrize("path", ["/top/hers", beside("/top/hers", 7)])
async def test_a_writer_cannot_complete_a_file_with_the_object_of_another(site: Harness, path: str) -> None:
    """Whoever may write in a folder would own, and so read, each stored file in it that the cluster has not loaded."""
    await site.master.pipeline.submit(lambda batch: batch.emit(FeatureLevelEntry(Feature.EXTENSIONS.level)))
    file_id = (await site.create(path, user="eve", write_type=THROUGH)).fileId
    await site.ufs.put(f"/data{path}", b"private")
    for length in (7, -1):
        request = messages.CompleteFilePRequest(path=path, options={"ufsLength": length})
        with pytest.raises(AccessDenied, match="no worker has stored"):
            await site.call("complete_file", request, "eve")
    await site.master.file_system.write(None, lambda context: write_through.record_published(context, file_id, 7, ""))
    request.options.ufsLength = 7
    await site.call("complete_file", request, "eve")


async def test_a_folder_is_no_unfinished_file(site: Harness) -> None:
    """Giving up ignores the storage's failures, so its files would stay there without their permissions."""
    with pytest.raises(FileDoesNotExist, match="unfinished file"):
        await site.delete("/top/team", recursive=True, unfinishedFileId=(await site.status("/top/team")).fileId)


async def test_a_used_operation_id_does_not_make_a_user_the_writer_of_a_file(site: Harness) -> None:
    """A repeated CreateFile skips its checks, and would then give blocks to the file at its path."""
    await site.create("/top/team/unfinished")
    mine = await site.create("/top/mine", user="eve", operation=1)
    assert (await site.create("/top/mine", user="eve", operation=1)).fileId == mine.fileId
    with pytest.raises(AccessDenied):
        await site.create("/top/team/unfinished", user="eve", operation=1, overwrite=True)


async def test_a_reader_cannot_give_a_ttl_to_the_files_that_it_loads(site: Harness) -> None:
    """The master would delete them from the under storage."""
    await site.ufs.put("/data/top/other/new")
    infos = await site.infos("/top/other", user="eve", ttl=1, load=messages.ALWAYS)
    assert {info.name: info.ttl for info in infos} == {"b": -1, "new": -1}


@pytest.mark.parametrize("name", ["ann", "a\x1f[[],false,[]]"])
def test_the_journal_keeps_the_terms_of_a_user(name: str) -> None:
    """The next leader repeats an operation, and a name must not be able to forge groups."""
    terms = Terms(("a b", "${x}"), False, ("/é",))
    user = with_terms(name, terms)
    decoded = intents.decode(intents.encode(intents.Intent(user, DeleteRequest("/é"), ("/é",)))).user
    for stored in (decoded, from_text(text_of(user))):
        assert (stored, terms_of(stored)) == (name, terms)
    assert "${" not in text_of(user)
    assert from_text(text_of(name)) == name


async def test_jobs_are_private_and_keep_their_groups_with_a_new_leader(
    workers: Workers, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Paths of jobs are names in private folders, and the groups of a JWT are known nowhere else."""
    monkeypatch.setattr(jobs_module, "UNFINISHED_OF_USER_MAX", 1)
    disk, member = secure_disk(), with_terms("eve", Terms(groups=("staff",)))
    request = JobRequest(kind=JobKind.LOAD, path="/a")
    async with disk.master() as workers.cluster:
        site, jobs = workers.cluster, workers.cluster.master.jobs
        await stored_files(disk, "a", 3)
        await site.names("/a")
        await site.set("/a", group="staff", mode=0o750, recursive=True)
        hers, his = await jobs.submit_job(member, request), await jobs.submit_job("bob", request)
        assert [each.number for each in await jobs.jobs("eve")] == [hers]
        assert [(each.number, each.user) for each in await jobs.jobs(OWNER)] == [(hers, "eve"), (his, "bob")]
        assert await jobs.jobs(IN_TEAM) == []
        for call in (jobs.job, jobs.cancel_job):
            with pytest.raises(NotFound):
                await call("bob", hers)
        with pytest.raises(ResourceExhausted, match="User bob has 1 jobs"):
            await jobs.submit_job("bob", JobRequest(kind=JobKind.LOAD, path="/a/f000"))
    async with disk.master() as workers.cluster:
        await workers.cluster.worker()
        for user, number in (("eve", hers), ("bob", his)):
            info = await workers.cluster.master.jobs.job_ended(user, number, timeout_s=30)
            assert (info.state, info.file_count, info.failures) == (JobState.SUCCEEDED, 3, ())


@pytest.mark.parametrize("is_read_only", [True, False])
async def test_a_colleague_loads_her_paths_and_reaches_only_her_own_loads(workers: Workers, is_read_only: bool) -> None:
    """She is in the supergroup, so she could otherwise read the list of the owner's jobs, and cancel them."""
    disk, ann = secure_disk(), with_terms("ann", Terms(("supergroup",), is_read_only, ("/a",)))
    async with disk.master() as workers.cluster:
        site, jobs = workers.cluster, workers.cluster.master.jobs
        for folder in ("a", "b"):
            await stored_files(disk, folder, 3)
        load = JobRequest(kind=JobKind.LOAD, path="/a")  # which waits, as there is no worker
        his = await jobs.submit_job(OWNER, load)
        assert not await stop(site, "/a", ann)
        for call in (jobs.job, jobs.cancel_job):
            with pytest.raises(NotFound):
                await call(ann, his)
        for path in ("/", "/b", "/b/missing"):
            with pytest.raises(AccessDenied, match="limited to /a"):
                await submit(site, path, ann)
        hers = await jobs.submit_job(ann, load)
        assert [each.number for each in await jobs.jobs(ann)] == [hers]
        assert await stop(site, "/a", ann)
        assert [each.is_running for each in await jobs.jobs(OWNER)] == [True, False]
        await jobs.cancel_job(OWNER, his)
        assert await jobs.submit_job(ann, load) == hers
        await site.worker()
        info = await jobs.job_ended(ann, hers, timeout_s=30)
        assert (info.state, info.file_count) == (JobState.SUCCEEDED, 3)


async def test_a_read_only_credential_starts_and_stops_nothing_but_its_users_loads(workers: Workers) -> None:
    """A superuser's token for monitoring sees all jobs."""
    disk, reader = secure_disk(), with_terms(OWNER, Terms(is_read_only=True))
    async with disk.master() as workers.cluster:
        jobs = workers.cluster.master.jobs
        await stored_files(disk, "a", 1)
        copy = JobRequest(kind=JobKind.COPY, path="/a", destination="/copy")
        load = JobRequest(kind=JobKind.LOAD, path="/a")
        for number in (await jobs.submit_job(OWNER, copy), await jobs.submit_job("bob", load)):
            with pytest.raises(AccessDenied, match="read-only"):
                await jobs.cancel_job(reader, number)
        for kind in set(JobKind) - {JobKind.LOAD}:
            with pytest.raises(AccessDenied, match="read-only"):
                await jobs.submit_job(reader, JobRequest(kind=kind, path="/a"))
        assert [each.is_running for each in await jobs.jobs(reader)] == [True, True]


async def test_a_revocation_cancels_the_jobs_of_a_credential_and_an_expiry_does_not(
    workers: Workers, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A thief's jobs would go on moving files, also under a new leader; but a long load outlasts a short token."""
    monkeypatch.setattr(jobs_module, "SAVE_INTERVAL_S", 0.0)
    disk = secure_disk()

    async def token_of(parent: Identity, lifetime_ms: int) -> Identity:
        request = credentials.TokenRequest(os.urandom(32).hex(), lifetime_ms=lifetime_ms)
        return credentials.identity_of(await change(credentials.create, parent, request, 10**9))

    async def change(operation: Any, caller: Identity, *arguments: Any) -> Any:
        return await workers.cluster.master.file_system.write(OWNER, lambda it: operation(it, caller, *arguments))

    async def states() -> list[JobState]:
        return [each.state for each in await workers.cluster.master.jobs.jobs(OWNER)]

    def load(number: int) -> JobRequest:  # which waits, as there is no worker
        return JobRequest(kind=JobKind.LOAD, path=f"/a/f00{number}")

    running, stopped = JobState.CREATED, JobState.STOPPED
    async with disk.master() as workers.cluster:
        site = workers.cluster
        await site.master.pipeline.submit(lambda batch: batch.emit(FeatureLevelEntry(Feature.EXTENSIONS.level)))
        await stored_files(disk, "a", 4)
        await site.names("/a")
        kept, lost = (Identity(OWNER, OWNER, CERTIFICATE, credential=serial, expires_ms=2**60) for serial in "AB")
        stolen = await token_of(kept, 10**8)
        for number, login in enumerate((await token_of(kept, 1000), stolen, await token_of(stolen, 1000), lost)):
            await site.master.jobs.submit_job(OWNER, load(number), login)
    async with disk.master() as workers.cluster:
        workers.cluster.clock.ms += 60_000
        jobs = workers.cluster.master.jobs
        await change(credentials.revoke, kept, stolen.credential)
        await eventually(states, [running, stopped, stopped, running])
        assert f"token {stolen.credential} was revoked" in (await jobs.jobs(OWNER))[2].problem
        await jobs.submit_job(OWNER, load(1), kept)  # continues the stopped one
        await change(credentials.revoke_certificate, kept, lost.credential)
        await eventually(states, [running, running, stopped, stopped])


async def test_the_audit_log_names_the_credential_and_bounds_refusals(tmp_path: Path) -> None:
    """An auditor has to find the token behind a change, also while a stranger floods the port."""
    disk = secure_disk(alluxio__master__audit__logging__enabled="true", alluxio__logs__dir=str(tmp_path))
    async with disk.master() as site:
        identity = Identity("ann", "proxy", TOKEN, credential="3f9c")
        with pytest.raises(FileDoesNotExist):
            await served(site, "GetStatus", messages.GetStatusPRequest(path="/a"), identity)
        record = audit_of_refusals(site.master)
        assert record is not None
        for _ in range(1000):
            record("authenticate", Call(Identity("", "")), Unauthenticated("Expired.\nforged"))
        site.clock.ms += 60_000
        record("GetStatus", Call(Identity("", "")), Unauthenticated("No login."))
    first, *logins, last = (line.split("\t") for line in (tmp_path / FILE_NAME).read_text().splitlines())
    assert first[2] == "ugi=ann,staff (AUTH=SIMPLE)"
    assert first[-3:] == ["connectionUser=proxy", "method=token", "credential=3f9c"]
    assert len(logins) == audited_refusals.OF_ADDRESS_MAX
    assert {"allowed=false", "cmd=login", "method=null", "reason=Expired.\\x0aforged"} <= set(logins[0])
    assert {"cmd=getFileInfo", f"skipped={1000 - len(logins)}"} <= set(last)
