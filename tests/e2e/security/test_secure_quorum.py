"""Three masters in secure mode: credentials survive a lost disk, a fail-over and a restore, and nodes keep working."""

from __future__ import annotations

import asyncio
import os
import shutil
from pathlib import Path

import pytest
from cryptography import x509

from pyalluxio.client import AsyncFileSystem
from pyalluxio.client.masters import tokens
from pyalluxio.errors import LoginRefused, Unauthenticated
from pyalluxio.journal.disk.format import format_journal
from pyalluxio.master.backup.restore import SOURCE
from pyalluxio.wire.auth.callers import NODE_UNIT
from pyalluxio.wire.auth.tls import CA, ENABLED, Tls
from pyalluxio.wire.auth.verifier import INTERVAL
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen.journal_master_pb2 import GetNodeStatePRequest
from pyalluxio.wire.gen.raft_journal_pb2 import LatestSnapshotInfoPRequest
from pyalluxio.wire.methods import method
from tests.support.certificates import Authority
from tests.support.e2e import cluster, quorum, secure
from tests.support.e2e.cluster import Cluster, ServerProcess, alluxio
from tests.support.e2e.members import first_index, until_caught_up
from tests.support.waiting import until, until_answered

pytestmark = pytest.mark.e2e

SHORT_LOG = {
    "alluxio.master.embedded.journal.snapshot.log.size": "16KB",
    "alluxio.master.embedded.journal.log.retained.size": "4KB",
    "alluxio.master.journal.log.size.bytes.max": "2KB",
}
REPLICATION_CHECK = "alluxio.master.replication.check.interval"
PART = os.urandom(2 << 20)
NODE_STATE = method("alluxio.grpc.journal.JournalMasterClientService", "GetNodeState")
SNAPSHOT_INFO = method("alluxio.grpc.meta.RaftJournalService", "RequestLatestSnapshotInfo")


def has_journaled(master: ServerProcess, text: bytes) -> bool:
    return any(text in file.read_bytes() for file in (master.home / "journal").rglob("log_*"))


async def log_in(address: str, authority: Authority, secret: str) -> None:
    channel = Channel(address, ChannelOptions(tls=Tls(str(authority.file)), token=lambda: secret))
    try:
        await channel.unary(NODE_STATE, GetNodeStatePRequest(), 30)
    finally:
        await channel.close()


async def is_refused(fs: AsyncFileSystem) -> bool:
    try:
        await fs.get_status("/")
    except Unauthenticated:
        return True
    return False


async def test_credentials_survive_a_lost_disk_a_fail_over_and_a_restore(tmp_path: Path) -> None:
    """One channel between nodes without a login, or one table that a snapshot lacks, would show only in an outage."""
    authority = Authority(tmp_path)
    node = secure.node_properties(authority) | {INTERVAL: "500ms", REPLICATION_CHECK: "1s"}
    with quorum.running(tmp_path / "masters", properties=node | SHORT_LOG) as masters:
        anonymous = {key: value for key, value in masters.client.items() if ".tls." not in key}
        anonymous |= {ENABLED: "true", CA: str(authority.file), "alluxio.user.short.circuit.enabled": "false"}
        around = Cluster(tmp_path, masters.client | node, masters.masters[0])
        try:
            for _ in range(2):
                around.add_worker(node)
            async with await AsyncFileSystem.connect(properties=masters.client) as root:
                await root.create_directory("/all", mode=0o777)
                kept, revoked = [await root.auth.create_token(user="alice") for _ in range(2)]
                await root.auth.revoke_certificate("ABC")

                leader = await masters.leader()
                emptied = next(each for each in masters.masters if each is not leader)
                for number in range(300):
                    await root.create_directory(f"/all/{number}")
                await until(lambda: all(first_index(each) > 20 for each in masters.masters), 60, "shortened logs")
                emptied.kill()
                for name in ("journal", "metastore"):
                    shutil.rmtree(emptied.home / name)
                format_journal(emptied.home / "journal")
                await asyncio.to_thread(emptied.start)
                await until(lambda: "continues after the snapshot" in emptied.log_text(), 60, "a snapshot in place")
                await log_in(masters.address(emptied), authority, kept.secret)
                await until_caught_up(masters, emptied)

                async with (
                    await AsyncFileSystem.connect(properties=anonymous, token=kept.secret) as alice,
                    await AsyncFileSystem.connect(properties=anonymous, token=revoked.secret) as thief,
                ):
                    assert not await is_refused(thief)
                    async with await alice.create_file("/all/file", write_type="CACHE_THROUGH") as file:
                        await file.write(PART)
                        await file.flush()
                        leader.kill()
                        await file.write(PART)
                    assert await thief.read_bytes("/all/file") == PART * 2

                    await root.set_attribute("/all/file", replication_min=2)

                    async def is_replicated() -> bool:
                        return len((await alice.get_status("/all/file")).blocks[0].locations) == 2

                    await until_answered(is_replicated, 90, "a second replica")
                    await alice.jobs.ended(await alice.jobs.copy("/all/file", "/all/copy"))
                    assert await alice.read_bytes("/all/copy") == PART * 2

                    await root.auth.revoke_token(revoked.info.id)
                    await until_answered(lambda: is_refused(thief), what="the refusal")

            for words in (("quorum", "info"), ("fs", "ls", "/"), ("info", "report")):
                done = alluxio(*words, overrides=anonymous, variables={tokens.VARIABLE: revoked.secret})
                assert done.returncode == 1
                assert done.stderr.startswith(f"Token {revoked.info.id} was revoked"), (words, done.stderr)
            done = alluxio("journal", "backup", tmp_path / "backups", "--local", overrides=masters.client)
            assert done.returncode == 0, done.stderr
        finally:
            for worker in around.workers:
                worker.stop()

    (backup,) = (tmp_path / "backups").glob("*.gz")
    with cluster.running(tmp_path / "restored", workers=0, master=node | {SOURCE: str(backup)}) as restored:
        await log_in(restored.address, authority, kept.secret)
        with pytest.raises(LoginRefused):
            await log_in(restored.address, authority, revoked.secret)
        async with await AsyncFileSystem.connect(properties=restored.client | node) as root:
            assert list(await root.auth.revoked_certificates()) == ["ABC"]


async def test_a_master_whose_certificate_is_revoked_loses_the_lead(tmp_path: Path) -> None:
    """The others must neither accept nor send it the journal, and do both again once it has a new certificate."""
    authority = Authority(tmp_path)
    with quorum.running(tmp_path / "masters", properties=secure.node_properties(authority) | {INTERVAL: "500ms"}) as it:
        leader = await it.leader()
        own = authority.issue("own", cluster.HOST, unit=NODE_UNIT)
        leader.kill()
        leader.properties |= own.properties()
        await asyncio.to_thread(leader.start)
        journal = f"{cluster.HOST}:{leader.properties['alluxio.master.embedded.journal.port']}"

        async def leads() -> bool:
            return await it.leader() is leader

        async def is_elected() -> bool:
            await asyncio.to_thread(alluxio, "quorum", "elect", "--address", journal, overrides=it.client)
            return await leads()

        async def has_lost() -> bool:
            return not await leads()

        await until_answered(is_elected, 60, "the transfer of the lead")
        serial = x509.load_pem_x509_certificate(own.certificate.read_bytes()).serial_number
        async with await AsyncFileSystem.connect(properties=it.client) as root:
            await root.auth.revoke_certificate(f"{serial:X}")
            await until_answered(has_lost, 60, "another leader")
            await root.create_directory("/after-the-revocation")
        successor = await it.leader()
        await until(lambda: "gets no data of the journal" in successor.log_text(), 60, "the refusal to send")
        assert has_journaled(successor, b"after-the-revocation")
        assert not has_journaled(leader, b"after-the-revocation")
        channel = Channel(it.address(successor), ChannelOptions(tls=Tls.named(own.properties().get)))
        try:
            with pytest.raises(LoginRefused, match="was revoked"):
                await channel.unary(SNAPSHOT_INFO, LatestSnapshotInfoPRequest(), 30)
        finally:
            await channel.close()
        authority.issue("own", cluster.HOST, unit=NODE_UNIT)
        await until_answered(is_elected, 60, "its return")
