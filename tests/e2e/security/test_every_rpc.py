"""Calls every RPC on every port of a secure cluster as someone who must not get at alice's files.

The ports themselves say which handlers they have, so a new handler without a rule, or without a case in `rpc_cases`,
fails here. Nothing private may be in any answer, and at the end nothing may have changed.
"""

from __future__ import annotations

import asyncio
import contextlib
import secrets
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass
from typing import Any

import grpc
import pytest

from pyalluxio.errors import AlluxioError, Status, Unauthenticated
from pyalluxio.master.rpc.security.audited_calls import COMMANDS, IN_SECURE_MODE
from pyalluxio.wire.auth.credentials import TOKEN_PREFIX, hash_of
from pyalluxio.wire.auth.sasl import CHANNEL_ID_HEADER
from pyalluxio.wire.auth.tls import Tls
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import job_master_pb2
from pyalluxio.wire.methods import SERVICES, Method, method, methods_of
from pyalluxio.wire.server import sasl_service
from pyalluxio.wire.server.access import SUPERUSER, WRITER, rule_of
from tests.support.certificates import Authority, Files
from tests.support.e2e import quorum, rpc_cases, secure
from tests.support.e2e.cluster import HOST, Cluster
from tests.support.e2e.rpc_cases import CONTENT, FILE, FOLDER, MOUNT, UNFINISHED, Case, Private
from tests.support.waiting import until_answered, wait_until

pytestmark = pytest.mark.e2e

TIMEOUT_S = 30.0
FILES, AUTH = "alluxio.grpc.file.FileSystemMasterClientService", "pyalluxio.auth.AuthService"
JOBS, PROCESS = "alluxio.grpc.job.JobMasterClientService", "pyalluxio.process.ProcessService"
CONFIGURATION = "alluxio.grpc.meta.MetaMasterConfigurationService"
SECRETS = (CONTENT, *(path.rpartition("/")[2].encode() for path in (FILE, UNFINISHED, MOUNT)), b"hunter2")
PROPERTIES = {
    "alluxio.security.credential.check.interval": "200ms",
    "alluxio.master.audit.logging.enabled": "true",
    "alluxio.conf.dynamic.update.enabled": "true",
}


@dataclass
class Site:
    """Two masters and a worker. `tables` has the RPCs that each address answers."""

    running: secure.SecureCluster
    masters: quorum.Quorum
    private: Private
    tables: dict[str, list[Method]]

    @property
    def leader(self) -> str:
        return self.running.cluster.address

    @property
    def job_port(self) -> str:
        return f"{HOST}:{self.running.cluster.client['alluxio.job.master.rpc.port']}"

    def certified(self, user: str) -> ChannelOptions:
        return ChannelOptions(tls=tls_of(self.running.authority.issued(user)))

    def anonymous(self, **options: Any) -> ChannelOptions:
        return ChannelOptions(tls=Tls(str(self.running.authority.file)), **options)

    async def call(self, user: str, service: str, name: str, /, **fields: Any) -> Any:
        async with opened(self.leader, self.certified(user)) as channel:
            rpc = method(service, name)
            return await channel.unary(rpc, rpc.request_class(**fields), TIMEOUT_S)

    async def token(self, user: str, **limits: Any) -> tuple[ChannelOptions, str]:
        """Return the options of a channel with a new token, and its id."""
        secret = TOKEN_PREFIX + secrets.token_urlsafe(32)
        token = await self.call(user, AUTH, "CreateToken", secret_hash=hash_of(secret), **limits)
        return self.anonymous(password=secret), token.id


def tls_of(files: Files) -> Tls:
    return Tls(str(files.authority), str(files.certificate), str(files.key))


@contextlib.asynccontextmanager
async def opened(address: str, options: ChannelOptions) -> AsyncIterator[Channel]:
    channel = Channel(address, options)
    try:
        yield channel
    finally:
        await channel.close()


async def answer_of(channel: Channel, rpc: Method, request: Any) -> tuple[Status, bytes]:
    """Make a call of any kind; return its status, and all that the server has sent."""
    responses, payload = [], request.SerializePartialToString()
    try:
        if rpc.client_streaming:
            stream = await channel.stream(rpc, TIMEOUT_S)
            await stream.write_unless_ended(request)
            if rpc.name == "WriteBlock" or not rpc.server_streaming:  # it answers at the end
                await stream.done_writing()
            responses.append(await stream.read())
            stream.cancel()
        elif rpc.server_streaming:
            responses += [response async for response in channel.server_stream(rpc, request, TIMEOUT_S)]
        else:
            responses.append(await channel.unary(rpc, payload, TIMEOUT_S))
    except AlluxioError as error:
        return error.status, str(error).encode()
    return Status.OK, b"".join(each.SerializePartialToString() for each in responses if each is not None)


@pytest.fixture(scope="module")
def site(tmp_path_factory) -> Iterator[Site]:
    folder = tmp_path_factory.mktemp("every-rpc")
    (folder / "tls").mkdir()
    authority = Authority(folder / "tls")
    node = secure.node_properties(authority) | PROPERTIES
    with quorum.running(
        folder, count=2, properties=node | {"alluxio.master.worker.connect.wait.time": "1s"}
    ) as masters:
        leader = asyncio.run(masters.leader())
        client = {key: value for key, value in masters.client.items() if not key.startswith("alluxio.network.tls.")}
        ports = {key: leader.properties[key] for key in ("alluxio.master.rpc.port", "alluxio.job.master.rpc.port")}
        cluster = Cluster(folder, client | ports, leader)
        try:
            worker = cluster.add_worker(node)
            numbers = (*ports.values(), worker.properties["alluxio.worker.rpc.port"])
            it = Site(secure.SecureCluster(cluster, authority, node), masters, None, {})  # type: ignore[arg-type]
            it.private = asyncio.run(prepared(it))
            it.tables = {f"{HOST}:{port}": asyncio.run(table_of(it, f"{HOST}:{port}")) for port in numbers}
            yield it
        finally:
            cluster.tell()
            for each in cluster.workers:
                each.kill()


async def prepared(site: Site) -> Private:
    """Give alice a folder that only she can enter, with one of everything in it."""
    archive = site.running.cluster.folder / "legal-archive"
    archive.mkdir()
    with site.running.file_system("root") as root, site.running.file_system("alice") as alice:
        root.create_directory("/all", mode=0o777)
        root.create_directory(FOLDER, mode=0o700)
        root.set_attribute(FOLDER, owner="alice")
        root.mount(MOUNT, str(archive), properties={"a.password": "hunter2"})
        alice.write_bytes(FILE, CONTENT, write_type="CACHE_THROUGH")
        file = alice.get_status(FILE)
    with site.running.file_system("bob") as bob:
        bob.write_bytes("/all/bobs", b"his", write_type="CACHE_THROUGH")  # a later persist would change the state
    options = {"blockSizeBytes": 1 << 20, "replicationMax": -1, "writeType": "CACHE_THROUGH"}
    options |= {"commonOptions": {"ttl": -1}, "mode": dict.fromkeys(("ownerBits", "groupBits", "otherBits"), "ALL")}
    unfinished = (await site.call("alice", FILES, "CreateFile", path=UNFINISHED, options=options)).fileInfo
    block = await site.call("alice", FILES, "GetNewBlockIdForFile", path=UNFINISHED)
    job = (await site.call("alice", JOBS, "Submit", job={"kind": "load", "path": FILE, "copies": 1})).jobControlId
    await site.call("alice", JOBS, "GetCmdStatus", jobControlId=job, options={"waitMs": 5000})
    sync = await site.call("alice", FILES, "SyncMetadata", path=FILE)
    await site.call("root", FILES, "StartSync", path=MOUNT)
    properties = {"alluxio.user.file.replication.max": "7"}
    await site.call("root", CONFIGURATION, "SetPathConfiguration", path="/all", properties=properties)
    return Private(
        file_id=file.file_id,
        block_id=file.block_ids[0],
        ufs_path=file.ufs_path,
        unfinished_id=unfinished.fileId,
        unfinished_block_id=block.id,
        unfinished_ufs_path=unfinished.ufsPath,
        mount_uri=str(archive),
        job=job,
        sync=sync.task[0].id,
        token_id=(await site.token("alice"))[1],
        serial=(await site.call("alice", AUTH, "WhoAmI")).credential,
        worker_port=int(site.running.cluster.worker.properties["alluxio.worker.rpc.port"]),
    )


async def table_of(site: Site, address: str) -> list[Method]:
    """Return the RPCs for which a port has a handler; handlers can only be made for the services of `SERVICES`."""
    found = []
    async with opened(address, site.anonymous(authentication="NOSASL")) as channel:
        for rpc in (rpc for service in SERVICES for rpc in methods_of(service)):
            payload = b"\xff"  # not a message of any type
            assert channel._channel is not None
            call = channel._channel.unary_stream(rpc.path)(payload, timeout=TIMEOUT_S)
            if "is not served here" not in await call.details():
                found.append(rpc)
    return found


def key_of(rpc: Method) -> str:
    return f"{rpc.service.rpartition('.')[2]}/{rpc.name}"


def cases_of(site: Site, address: str) -> Iterator[tuple[Method, Case]]:
    cases = rpc_cases.cases(site.private)
    # The login is no call of a user; every other call here depends on it.
    for rpc in site.tables[address]:
        if rpc.service != sasl_service.SERVICE:
            yield from ((rpc, case) for case in cases[key_of(rpc)])


async def state_of(site: Site) -> list[Any]:
    """Return what the calls of this walk could change."""
    async with opened(site.leader, site.certified("root")) as channel:
        listing = method(FILES, "ListStatus")
        request = listing.request_class(path="/", options={"recursive": True})
        infos = [info async for page in channel.server_stream(listing, request, TIMEOUT_S) for info in page.fileInfos]
        for info in infos:
            info.ClearField("lastAccessTimeMs")
        others = [
            await channel.unary(rpc := method(service, name), rpc.request_class(**fields), TIMEOUT_S)
            for service, name, fields in (
                (FILES, "GetMountTable", {"checkUfs": False}),
                (JOBS, "ListAll", {"options": {"jobIdOnly": True}}),
                (AUTH, "ListTokens", {}),
                (AUTH, "ListRevokedCertificates", {}),
                (CONFIGURATION, "GetConfigHash", {}),
                (PROCESS, "LogLevel", {}),
            )
        ]
    stored = {path: path.is_file() and path.read_bytes() for path in site.running.cluster.ufs.rglob("*")}
    blocks = sorted(path.name for path in site.running.cluster.tier.rglob("[0-9]*") if path.is_file())
    return [infos, others, stored, blocks]


async def walk(
    site: Site, options_for: Any, expected_of: Any, *, may_see: bool = False, is_direct: bool = False
) -> int:
    """Make all calls, and compare statuses, answers and the state; return how many answers had something private."""
    before, wrong, private_count = await state_of(site), [], 0
    for address in site.tables:
        async with opened(address, options_for(address)) as channel:
            if is_direct and not await goes_direct(channel):
                assert address == site.job_port, "only the job port has no direct one"
                continue
            for rpc, case in cases_of(site, address):
                request = rpc.request_class(**case.fields)
                status, answer = await answer_of(channel, rpc, request)
                if status is Status.UNIMPLEMENTED and expected_of(case) is Status.OK and address == site.job_port:
                    continue  # it has only a part of the quorum's service
                told = [each for each in SECRETS if each in answer and each not in request.SerializePartialToString()]
                private_count += bool(told)
                if status is not expected_of(case) or b"hunter2" in answer or (told and not may_see):
                    wrong.append(f"{key_of(rpc)} {case.fields}: {status.name} {told} {answer[:200]!r}")
    assert not wrong, "\n".join(wrong)
    assert await state_of(site) == before
    return private_count


async def goes_direct(channel: Channel) -> bool:
    """Use a channel until its unary calls take the direct port; return False if it is offered none."""
    await channel.connect()
    link = channel._link
    if link is not None:

        async def is_linked() -> bool:
            return link.connection_for(1) is not None

        await until_answered(is_linked, TIMEOUT_S)
    return link is not None


def without_login(case: Case) -> Status:
    return Status.OK if case.is_open else Status.UNAUTHENTICATED


def test_every_handler_has_a_rule_and_a_case(site: Site) -> None:
    """A forgotten handler would be refused to its own users, or never be tried by a stranger here."""
    served = {rpc for table in site.tables.values() for rpc in table}
    assert [rpc.path for rpc in served if rule_of(rpc) is None] == []
    assert set(map(key_of, served)) - {"SaslAuthenticationService/authenticate"} == set(rpc_cases.cases(site.private))


def test_every_change_on_a_master_is_audited(site: Site) -> None:
    """An auditor takes a change without a record for one that did not happen."""
    restricted = {rpc.name for rpc in site.tables[site.leader] if rule_of(rpc) in (WRITER, SUPERUSER)}
    unaudited = {"GetBackupStatus", "ListQuotas", "ListRevokedCertificates", "ProxyHeartbeat"}
    unaudited |= {"ReportDoubt"}  # with an audit log, workers change nothing and this call has no effect
    assert restricted - {*COMMANDS, *IN_SECURE_MODE} == unaudited


async def test_without_credentials(site: Site) -> None:
    """Anyone can open a connection, since users of tokens have no certificate."""
    options = site.anonymous(authentication="NOSASL")
    await walk(site, lambda address: options, without_login)
    async with opened(site.leader, options) as channel:
        rpc = method(CONFIGURATION, "GetConfiguration")
        for request in (rpc.request_class(), rpc.request_class(asInForce=True)):
            reply = await channel.unary(rpc, request, TIMEOUT_S)
            assert ({each.name.rpartition(".")[2] for each in reply.clusterConfigs}, reply.pathConfigs) == (
                {"version"},
                {},
            )


@pytest.mark.parametrize("end", ["expired", "revoked"])
async def test_with_a_token_that_has_ended(site: Site, end: str) -> None:
    """Even a superuser's: its holder keeps the ids of the channels that it had, and may log in again."""
    options, token_id = await site.token("root", **({"lifetime_ms": 5000} if end == "expired" else {}))
    async with contextlib.AsyncExitStack() as stack:
        channels = {address: await stack.enter_async_context(opened(address, options)) for address in site.tables}
        await asyncio.gather(*(channel.connect() for channel in channels.values()))
        headers = {address: ((CHANNEL_ID_HEADER, channel.channel_id),) for address, channel in channels.items()}
        if end == "revoked":
            await site.call("root", AUTH, "RevokeToken", id=token_id)

        async def have_ended() -> bool:
            return not any(channel.is_authenticated for channel in channels.values())

        await until_answered(have_ended, TIMEOUT_S)
        for channel in channels.values():
            with pytest.raises(Unauthenticated):
                await channel.connect()
        await walk(
            site,
            lambda address: site.anonymous(authentication="NOSASL", more_headers=lambda: headers[address]),
            without_login,
        )


@pytest.mark.parametrize("is_direct", [False, True], ids=["grpc", "direct"])
async def test_as_another_user(site: Site, is_direct: bool) -> None:
    """Bob states the superuser's name, and his certificate is even valid for the host of the nodes."""
    options = ChannelOptions(tls=tls_of(site.running.authority.issue("bob", HOST, file="host")), direct_calls=is_direct)
    await walk(site, lambda address: options, lambda case: case.stranger, is_direct=is_direct)


async def test_with_a_superusers_token_for_another_folder(site: Site) -> None:
    """The limit has to hold wherever a superuser is otherwise let through."""
    options, _ = await site.token("root", paths=["/all"])
    await walk(site, lambda address: options, lambda case: case.stranger)


async def test_with_the_owners_read_only_token(site: Site) -> None:
    """It reads what the others may not, which shows that the requests are real, and it changes nothing."""
    options, _ = await site.token("alice", is_read_only=True)
    assert await walk(site, lambda address: options, lambda case: case.read_only, may_see=True) >= 20


@pytest.mark.parametrize("hosts", [(), (HOST,)])
def test_the_journals_port_admits_only_nodes(site: Site, hosts: tuple[str, ...]) -> None:
    """A caller that can append entries or win a vote owns the namespace. A proxy may run on a master's host."""
    address = f"{HOST}:{site.running.cluster.master.properties['alluxio.master.embedded.journal.port']}"
    paths = [rpc.path for service in SERVICES if service.startswith("ratis.") for rpc in methods_of(service)]
    stranger = tls_of(site.running.authority.issue("proxy", *hosts))
    codes = []
    with grpc.secure_channel(address, stranger.channel_credentials()) as channel:
        for path in paths:
            with pytest.raises(grpc.RpcError) as refusal:
                list(channel.stream_stream(path)(iter([b""]), timeout=TIMEOUT_S))
            codes.append(refusal.value.code())
    assert set(codes) == {grpc.StatusCode.PERMISSION_DENIED, grpc.StatusCode.UNIMPLEMENTED}
    assert codes.count(grpc.StatusCode.PERMISSION_DENIED) >= 7


async def test_a_copy_runs_with_the_limits_of_its_token(site: Site) -> None:
    """The worker that copies logs in for the user, and has to pass the limits on without losing the user."""
    options, _ = await site.token("bob", paths=["/all/bobs", "/all/copy"])
    async with opened(site.leader, options) as channel:
        submit, status = method(JOBS, "Submit"), method(JOBS, "GetCmdStatus")
        request = submit.request_class(job={"kind": "copy", "path": "/all/bobs", "destination": "/all/copy"})
        number = (await channel.unary(submit, request, TIMEOUT_S)).jobControlId

        async def has_ended() -> bool:
            reply = await channel.unary(status, status.request_class(jobControlId=number), TIMEOUT_S)
            return reply.cmdStatus != job_master_pb2.RUNNING

        await until_answered(has_ended, 2 * TIMEOUT_S)
    with site.running.file_system("bob") as bob:
        assert (bob.read_bytes("/all/copy"), bob.get_status("/all/copy").owner) == (b"his", "bob")


async def test_refusals_and_changes_are_in_the_audit_log(site: Site) -> None:
    """The records come from the real port, with the id of the credential and without its secret."""
    options, token_id = await site.token("carol")
    async with opened(site.leader, site.anonymous(password=TOKEN_PREFIX + "x" * 43)) as channel:
        with pytest.raises(Unauthenticated):
            await channel.connect()
    async with opened(site.leader, options) as channel:
        rpc = method(FILES, "Remove")
        await answer_of(channel, rpc, rpc.request_class(path=FILE))
    file = site.running.cluster.master.logs / "master_audit.log"
    wait_until(lambda: f"credential={token_id}" in file.read_text(), what="the record")
    records = [set(line.split("\t")) for line in file.read_text().splitlines()]
    for fields in (
        {"cmd=createToken", f"src={token_id}", "connectionUser=carol", "method=certificate"},
        {"cmd=delete", "allowed=false", "method=token", f"credential={token_id}"},
        {"cmd=login", "allowed=false", "method=null"},
    ):
        assert any(fields <= record for record in records), fields
    assert TOKEN_PREFIX not in file.read_text()
