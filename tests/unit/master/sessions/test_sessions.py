"""The leader's service for sessions: who may lock what, bad requests, and the files of clients without a session."""

from __future__ import annotations

import asyncio
import random
from typing import Any

import pytest

from pyalluxio.errors import AccessDenied, FileDoesNotExist, InvalidArgument, ResourceExhausted, Unimplemented
from pyalluxio.master.ops.live_writers import SILENT_MS
from pyalluxio.master.rpc.files.session_service import SessionService
from pyalluxio.master.sessions import leftovers, locks
from pyalluxio.master.sessions.silence import ROUNDS
from pyalluxio.master.state.tx import INODES
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen import session_pb2 as pb
from pyalluxio.wire.server.handlers import Call
from pyalluxio.wire.sessions import Range, Ranges, common, conflict, covers, with_range, without
from tests.support.client.master_in_process import Files
from tests.support.master.master_harness import OWNER, Disk, Harness
from tests.support.waiting import until_answered

Reply = pb.SetLockResponse


class Caller:
    """All have the same id and name, and differ only in their user."""

    def __init__(self, cluster: Harness, user: str = OWNER) -> None:
        master = cluster.master
        holds = master.holding
        self.service = SessionService(
            master.file_system, master.metadata, master.sessions, holds, master.metrics.programs
        )
        self.call, self.session = Call(Identity(user, user)), pb.Session(id=7, client="host:/mnt")

    async def open(self) -> Caller:
        reply = await self.service.open_session(pb.OpenSessionRequest(session=self.session), self.call)
        self.session.epoch = reply.epoch
        return self

    async def lock(self, path: str, *ranges: int) -> int:
        request = pb.SetLockRequest(session=self.session, lock=pb.Lock(path=path, ranges=ranges))
        return (await self.service.set_lock(request, self.call)).outcome


async def begin(cluster: Harness, path: str, **options: Any) -> Any:
    request = messages.CreateFilePRequest(path=path, options=messages.CreateFilePOptions(blockSizeBytes=99, **options))
    return await cluster.call("create_file", request)


def test_ranges_behave_like_single_bytes() -> None:
    """A wrong split or join would leave a database's byte locked, or give it to two owners."""

    def by_byte(ranges: Ranges) -> dict[int, bool]:
        return {at: each.is_exclusive for each in ranges for at in range(each.first, each.last + 1)}

    rng, own, other = random.Random(0), (), ()
    for _ in range(3000):
        change = Range(*sorted(rng.choices(range(12), k=2)), rng.random() < 0.4)
        if rng.random() < 0.5:
            ours, own = by_byte(own) | by_byte((change,)), with_range(own, change)
        else:
            ours = {at: kind for at, kind in by_byte(own).items() if at not in by_byte((change,))}
            own = without(own, change.first, change.last)
        theirs = by_byte(other)
        assert by_byte(own) == ours
        assert (conflict(own, other) is not None) == any(ours[at] or theirs[at] for at in ours.keys() & theirs)
        assert covers(own, other) == all(at in ours and ours[at] >= kind for at, kind in theirs.items())
        assert by_byte(common(own, other)) == {at: ours[at] and theirs[at] for at in ours.keys() & theirs}
        own, other = other, own


async def test_a_user_cannot_lock_closed_files_or_end_the_locks_of_others() -> None:
    """Any user could stop another one's job, or let two of its ranks into one critical section."""
    async with Disk().master() as cluster:
        for path, mode in (("/d/open", 0o644), ("/d/closed", 0o600)):
            await cluster.create(path)
            await Files(cluster).set_attribute(path, mode=mode)
        owner, bob = await Caller(cluster).open(), await Caller(cluster, "bob").open()
        with pytest.raises(AccessDenied):
            await bob.lock("/d/closed", 0, 9, 0)
        with pytest.raises(FileDoesNotExist):
            await bob.lock("/d/future", 0, 9, 0)
        assert await owner.lock("/d/open", 0, 9, 1) == Reply.DONE
        bob.session.epoch = owner.session.epoch
        assert await bob.lock("/d/open") == Reply.EPOCH_ENDED
        await bob.service.end_sessions(pb.EndSessionsRequest(client="host:/mnt"), bob.call)
        await bob.open()
        assert await bob.lock("/d/open", 9, 10, 0) == Reply.CONFLICT
        assert await bob.lock("/d/open", 10, 11, 1) == Reply.DONE
        await Files(cluster).set_attribute("/d", mode=0o700)
        assert await bob.lock("/d/open") == Reply.DONE


async def test_bad_ranges_and_too_many_locks_are_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(locks, "LOCKS_OF_SESSION_MAX", 1)
    async with Disk().master() as cluster:
        caller = await Caller(cluster).open()
        for numbers in ((0, 9), (-1, 9, 0), (9, 0, 0), (0, 5, 0, 5, 9, 1), range(3000)):
            with pytest.raises(InvalidArgument):
                await caller.lock("/f", *numbers)
        assert await caller.lock("/f", 0, 9, 0) == await caller.lock("/f", 0, 9, 1) == Reply.DONE
        with pytest.raises(ResourceExhausted, match="local_locks"):
            await caller.lock("/g", 0, 9, 0)


async def test_nothing_is_journaled_below_the_feature_level() -> None:
    """An older master would stop at the entry."""
    disk = Disk()
    disk.feature_level = 0
    async with disk.master() as cluster:
        with pytest.raises(Unimplemented, match="feature level 8"):
            await Caller(cluster).open()
        assert not (await begin(cluster, "/f", session=pb.Session(id=7))).sessionRenewalMs


async def test_a_file_that_its_living_client_has_forgotten_is_hidden_for_ten_minutes() -> None:
    """After a lost reply or the crash of a mount's process, it would stay busy for as long as the mount."""
    disk = Disk()
    async with disk.master() as cluster:
        caller = Caller(cluster)
        kept, left = [(await begin(cluster, path, session=caller.session)).fileInfo for path in ("/kept", "/left")]
        for _ in range(ROUNDS + 1):
            renewal = pb.RenewSessionRequest(session=caller.session, writtenFileIds=[kept.fileId, -1])
            await caller.service.renew_session(renewal, caller.call)
            await asyncio.gather(*await cluster.master.sessions.make_round())
        assert await cluster.exists("/kept") and not await cluster.exists("/left")
        with cluster.master.committed_state() as tx:
            inode = tx.get(INODES, left.fileId)
        assert inode.creation_time_ms + inode.ttl_ms == cluster.clock.ms + SILENT_MS
    disk.check()


async def test_leftovers_of_clients_without_a_session_are_found_also_by_the_next_leader() -> None:
    """They stayed empty and busy, and `info doctor` found nothing."""

    async def names() -> set[str]:
        return {each.name for each in await cluster.master.sessions.leftovers.old_ones(cluster.clock.ms)}

    disk = Disk()
    async with disk.master() as cluster:
        await begin(cluster, "/cached", writeType="MUST_CACHE")
        await begin(cluster, "/through", writeType="THROUGH")
        await begin(cluster, "/with-session", session=pb.Session(id=7))
        await cluster.create("/complete")
        await cluster.complete("/complete")
        assert not await names()
        cluster.clock.ms += leftovers.AGE_MS + 1
        assert await names() == {"cached", "through"}
    async with disk.master() as cluster:
        cluster.clock.ms += leftovers.AGE_MS
        await until_answered(names)
        assert await names() == {"cached", "through"}


async def test_an_idle_session_that_locks_in_its_last_moment_stays(monkeypatch: pytest.MonkeyPatch) -> None:
    """A healthy host that locks about once a minute would lose a lock that it has just got."""
    async with Disk().master() as cluster:
        sessions, caller = cluster.master.sessions, await Caller(cluster).open()
        clean_up = sessions._clean_up

        async def lock_first(*arguments: Any) -> None:
            assert await caller.lock("/f", 0, 9, 1) == Reply.DONE
            await clean_up(*arguments)

        monkeypatch.setattr(sessions, "_clean_up", lock_first)
        for _ in range(ROUNDS + 1):
            await asyncio.gather(*await sessions.make_round())
        other = Caller(cluster)
        other.session.id += 1
        assert await (await other.open()).lock("/f", 0, 9, 1) == Reply.CONFLICT
