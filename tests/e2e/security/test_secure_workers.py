"""In secure mode a worker serves and accepts blocks only for users of their files, and believes no caller's claims."""

from __future__ import annotations

import asyncio
import json
import os
import random
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager, suppress
from functools import partial
from itertools import count, product
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.official_hashes import by_hash
from pyalluxio.client.ownership import owner
from pyalluxio.client.read.file_reader import AsyncFileReader
from pyalluxio.client.write.block_writer import RemoteWriter, WriteLimits, ufs_file_command
from pyalluxio.client.write.passed_parts import AssembledWrite
from pyalluxio.errors import InvalidArgument, NotFound, OutOfRange, PermissionDenied, Unauthenticated, Unimplemented
from pyalluxio.processes.proxy_address import PERSONAL
from pyalluxio.proxy.s3.uploads import FOLDER
from pyalluxio.wire import sessions
from pyalluxio.wire.auth.tls import SECURE, Tls
from pyalluxio.wire.blocks import read_frames as frames
from pyalluxio.wire.blocks.small_blocks import BLOCK_LINKS, SMALL_BLOCKS, WORKER
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import block_link_pb2 as links
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.gen import file_system_master_pb2 as files
from pyalluxio.wire.gen import small_block_pb2 as small
from pyalluxio.wire.gen.common_pb2 import NONE, READ_WRITE
from pyalluxio.wire.gen.session_pb2 import RenewSessionRequest
from pyalluxio.wire.key_folders import RECEIPT
from pyalluxio.wire.links.descriptor_socket import DescriptorClient
from pyalluxio.wire.methods import method
from pyalluxio.wire.server import own_user
from tests.peer import official
from tests.support.e2e import proxy, secure, uploads
from tests.support.e2e.cluster import HOST, PROCESSES
from tests.support.e2e.owning import read_owned
from tests.support.e2e.secure import SecureCluster
from tests.support.e2e.worker_processes import FIRST_SERVING, MAIN, port_of, steer, until_serving
from tests.support.storage.odd_service import odd_service
from tests.support.storage.s3_server import S3Server, s3_server
from tests.support.waiting import until_answered, wait_until

pytestmark = pytest.mark.e2e

ROOT = Path(__file__).parents[3]
FILES = "alluxio.grpc.file.FileSystemMasterClientService"
REMOTE = {"alluxio.user.short.circuit.enabled": "false", "alluxio.user.hedging.enabled": "false"}
SECRET, OWN = b"of alice " * 100, b"from bob " * 100
LARGE = random.Random(1).randbytes(3 << 20)
NOBODY = 65534
_numbers = count()


@pytest.fixture(scope="module")
def site() -> Iterator[SecureCluster]:
    """Its folder is open to other Unix users, unlike those of pytest."""
    rule = {"alluxio.master.security.impersonation.proxy.users": "*"}
    with tempfile.TemporaryDirectory(prefix="secure-") as folder:
        Path(folder).chmod(0o755)
        with secure.running(Path(folder), master=rule, worker=rule | {PROCESSES: "2"}) as running:
            until_serving(running.cluster.worker, 1)
            with running.file_system("root") as fs:
                fs.set_attribute("/", mode=0o777)
            for user in ("alice", "bob", "proxy"):
                with running.file_system(user) as fs:
                    fs.create_directory(f"/{user}", mode=0o755, write_type="CACHE_THROUGH")
            yield running
            assert "Traceback" not in running.cluster.worker.log_text()


@pytest.fixture(params=[MAIN, FIRST_SERVING], ids=["main process", "serving process"])
def either(site: SecureCluster, request: pytest.FixtureRequest) -> SecureCluster:
    steer(site.cluster.worker, request.param)
    return site


@asynccontextmanager
async def client(site: SecureCluster, user: str, **options: Any) -> AsyncIterator[AsyncFileSystem]:
    fs = await AsyncFileSystem.connect(properties=site.certified(user) | options.pop("more", {}), **options)
    try:
        yield fs
    finally:
        await fs.close()


@asynccontextmanager
async def worker_channel(site: SecureCluster, user: str, *, number: int = 0, **more: Any) -> AsyncIterator[Channel]:
    """Give a channel with a connection of its own."""
    own = site.authority.issued(user)
    tls = Tls(str(own.authority), str(own.certificate), str(own.key))
    options = ChannelOptions(user=user, tls=tls, extra=(("connection", next(_numbers)),), **more)
    channel = Channel(f"{HOST}:{port_of(site.cluster.workers[number])}", options)
    try:
        yield channel
    finally:
        await channel.close()


async def call(channel: Channel, service: str, name: str, request: Any, timeout_s: float = 30) -> Any:
    """Return the first response to one request, whether or not the RPC is a stream."""
    rpc = method(service, name)
    if not rpc.client_streaming:
        return await channel.unary(rpc, request, timeout_s)
    stream = await channel.stream(rpc, timeout_s)
    await stream.write_unless_ended(request)
    try:
        return await stream.read()
    finally:
        stream.cancel()


async def written(fs: AsyncFileSystem, user: str, content: bytes, **options: Any) -> FileInfo:
    """Return the status of a new private file as its reader gets it."""
    path = f"/{user}/{next(_numbers)}"
    await fs.write_bytes(path, content, **({"write_type": "CACHE_THROUGH", "mode": 0o600} | options))
    reader = await fs.open_file(path)
    await reader.close()
    return reader.status


async def begun(fs: AsyncFileSystem, user: str, write_type: str) -> tuple[Any, int]:
    """Return the FileInfo message of a new incomplete file, and its first block."""
    path, options = f"/{user}/{next(_numbers)}", files.CreateFilePOptions(writeType=write_type, blockSizeBytes=1 << 20)
    options.mode.ownerBits, options.mode.groupBits, options.mode.otherBits = READ_WRITE, NONE, NONE
    master = fs.context.master
    created = await master.call(method(FILES, "CreateFile"), files.CreateFilePRequest(path=path, options=options))
    block = await master.call(method(FILES, "GetNewBlockIdForFile"), files.GetNewBlockIdForFilePRequest(path=path))
    return created.fileInfo, block.id


def reading(file: FileInfo, stored_as: FileInfo | None = None, **more: Any) -> Any:
    request = pb.ReadRequest(block_id=file.block_ids[0], length=file.length, **more)
    place, options = stored_as or file, request.open_ufs_block_options
    options.ufs_path, options.mountId, options.block_size = place.ufs_path, place.mount_id, file.length
    return request


def storing(ufs_path: str, user: str = "bob") -> Any:
    return ufs_file_command(ufs_path=ufs_path, mount_id=1, owner=user, group="", mode=0o666)


async def questions(site: SecureCluster) -> int:
    """Return how often workers have asked the master for permissions."""
    rpc = method("alluxio.grpc.metric.MetricsMasterClientService", "GetMetrics")
    async with client(site, "root") as fs:
        return int((await fs.context.master.call(rpc, rpc.request_class())).metrics["Master.Authorize"].doubleValue)


async def test_no_call_reaches_another_users_file(either: SecureCluster) -> None:
    """Block ids are consecutive numbers, so a worker that trusts them shows every file to every user."""
    async with client(either, "alice") as alice, client(either, "bob") as bob, worker_channel(either, "bob") as channel:
        hers, his = await written(alice, "alice", SECRET), await written(bob, "bob", OWN)
        unfinished, unfinished_block = await begun(alice, "alice", "CACHE_THROUGH")
        his_new, his_new_block = await begun(bob, "bob", "CACHE_THROUGH")
        block, folder = hers.block_ids[0], (await bob.get_status("/bob")).file_id
        own_worker = {"source_host": HOST, "source_port": port_of(either.cluster.worker), "length": hers.length}
        load = pb.LoadRequest(options=pb.UfsReadOptions(tag="", position_short=False), blockIdsToSum=[block])
        refused = [
            (WORKER, "ReadBlock", reading(hers)),
            (WORKER, "ReadBlock", reading(hers, grant=hers.grant)),
            (WORKER, "ReadBlock", reading(hers, grant=his.grant)),
            (WORKER, "ReadBlock", reading(hers, isForServer=True, forUser="alice")),
            (SMALL_BLOCKS, "FetchAhead", small.BlockRanges(blocks=[reading(hers)])),
            (WORKER, "OpenLocalBlock", pb.OpenLocalBlockRequest(block_id=block, takesDescriptor=True)),
            (WORKER, "Cache", pb.CacheRequest(block_id=block, **own_worker)),
            (WORKER, "AsyncCache", pb.AsyncCacheRequest(block_id=block, **own_worker)),
            (WORKER, "Load", load),
            (WORKER, "RemoveBlock", pb.RemoveBlockRequest(block_id=block)),
            (WORKER, "WriteBlock", pb.WriteRequest(command=pb.WriteRequestCommand(id=unfinished_block))),
            (WORKER, "WriteBlock", pb.WriteRequest(command=storing(unfinished.ufsPath))),
            (WORKER, "CreateLocalBlock", pb.CreateLocalBlockRequest(block_id=unfinished_block)),
            (SMALL_BLOCKS, "PutBlock", small.PutBlockRequest(id=unfinished_block, data=b"x")),
            (SMALL_BLOCKS, "PutFile", small.PutFileRequest(command=storing(hers.ufs_path), data=b"x")),
            (BLOCK_LINKS, "LinkBlock", links.LinkBlockRequest(id=his_new_block, sourceId=block, length=hers.length)),
            (BLOCK_LINKS, "LinkBlock", links.LinkBlockRequest(id=unfinished_block, sourceId=his.block_ids[0])),
            (BLOCK_LINKS, "StoreBlocks", links.StoreBlocksRequest(command=storing(his_new.ufsPath), blockIds=[block])),
            (
                BLOCK_LINKS,
                "BeginParts",
                links.BeginPartsRequest(uploadFolderId=folder, mountId=1, ufsPath=hers.ufs_path),
            ),
            (BLOCK_LINKS, "BeginParts", links.BeginPartsRequest(uploadFolderId=unfinished.fileId)),
        ]
        for service, name, request in refused:
            with pytest.raises(PermissionDenied):
                await call(channel, service, name, request)
                pytest.fail(f"{name} has accepted {request}")
        with pytest.raises(PermissionDenied) as refusal:
            await call(channel, WORKER, "ReadBlock", reading(hers))
        assert hers.path not in str(refusal.value)
        assert (await call(channel, WORKER, "ReadBlock", reading(his))).chunk.data == OWN
        assert await alice.read_bytes(hers.path) == SECRET == Path(hers.ufs_path).read_bytes()


async def test_an_append_needs_both_permissions_and_shares_only_its_own_file(site: SecureCluster) -> None:
    """A new file that could name any other as its start would show that file's bytes."""
    async with client(site, "alice") as alice, client(site, "bob") as bob, worker_channel(site, "bob") as channel:
        path, content = f"/open-{next(_numbers)}/log", LARGE * 2
        await alice.create_directory(path.removesuffix("/log"), mode=0o777)
        hers = await alice.append(path, content, write_type="CACHE_THROUGH")
        for mode in (0o644, 0o622):
            await alice.set_attribute(path, mode=mode)
            for data in (OWN, b""):  # the latter is how a file is opened
                with pytest.raises(PermissionDenied):
                    await bob.append(path, data)
        await alice.set_attribute(path, mode=0o444)
        with pytest.raises(PermissionDenied):
            await alice.append(path, OWN)
        his_new, _ = await begun(bob, "bob", "MUST_CACHE")
        request = links.ExtendBlocksRequest(
            fileId=his_new.fileId, sourceFileId=hers.file_id, sourceLength=hers.length, blockBytes=hers.length
        )
        with pytest.raises(PermissionDenied):
            await call(channel, BLOCK_LINKS, "ExtendBlocks", request)
        await alice.set_attribute(path, mode=0o666)
        with mock.patch.object(bob, "open_file", side_effect=AssertionError("the old bytes are sent again")):
            for write_type in ("CACHE_THROUGH", "ASYNC_THROUGH"):
                await bob.append(path, OWN, write_type=write_type)
        assert await alice.read_bytes(path) == content + OWN * 2
        assert (await alice.get_status(path)).owner == "alice"


async def test_the_limits_of_a_token_reach_the_worker(either: SecureCluster) -> None:
    """A job that was given one folder could read the rest of its user's files by their block ids."""
    async with client(either, "alice") as alice:
        inside, outside = await written(alice, "alice", SECRET), await written(alice, "alice", LARGE)
        _, block = await begun(alice, "alice", "MUST_CACHE")
    token = await asyncio.to_thread(either.token, "alice", paths=[inside.path])
    async with (
        worker_channel(either, "alice") as unlimited,
        worker_channel(either, "alice", token=lambda: token.secret) as limited,
    ):
        assert (await call(limited, WORKER, "ReadBlock", reading(inside))).chunk.data == SECRET
        part = pb.ReadRequest(block_id=outside.block_ids[0], length=10, grant=outside.grant)
        assert (await call(unlimited, WORKER, "ReadBlock", part)).chunk.data == LARGE[:10]
        with pytest.raises(PermissionDenied):
            await call(limited, WORKER, "ReadBlock", part)
        with pytest.raises(PermissionDenied):
            await call(limited, SMALL_BLOCKS, "PutBlock", small.PutBlockRequest(id=block, data=b"x"))


async def test_a_caller_does_not_choose_the_object_or_the_source(either: SecureCluster) -> None:
    """With a block of his own, a user could read any object, or fill the cache of a shared file with other bytes."""
    async with client(either, "alice") as alice, client(either, "bob") as bob, worker_channel(either, "bob") as channel:
        hers = await written(alice, "alice", SECRET, write_type="THROUGH")
        his = await written(bob, "bob", OWN, write_type="THROUGH")
        shared = await written(alice, "alice", SECRET[::-1], write_type="THROUGH", mode=0o644)
        assert (await call(channel, WORKER, "ReadBlock", reading(his, stored_as=hers))).chunk.data == OWN

        caching = pb.CacheRequest(block_id=shared.block_ids[0], length=5, source_host=HOST)
        caching.open_ufs_block_options.CopyFrom(reading(shared, stored_as=his).open_ufs_block_options)
        caching.open_ufs_block_options.offset_in_file = 3
        caching.source_port = int(either.cluster.client["alluxio.master.rpc.port"])
        with pytest.raises(PermissionDenied, match="not a live worker"):
            await call(channel, WORKER, "Cache", caching)
        caching.source_port = port_of(either.cluster.worker)
        await call(channel, WORKER, "Cache", caching)
        assert (either.cluster.tier / str(shared.block_ids[0])).read_bytes() == SECRET[::-1]


async def test_only_an_unfinished_file_takes_content(either: SecureCluster) -> None:
    """A writer could change a file after others have begun to rely on it, or leave a block for a future file."""
    async with client(either, "bob") as bob, worker_channel(either, "bob") as channel:
        complete = await written(bob, "bob", OWN, write_type="THROUGH")
        cached, block = await begun(bob, "bob", "MUST_CACHE")
        for block_id, error in (
            (complete.block_ids[0], PermissionDenied),
            (block + 1, PermissionDenied),
            (block + (1000 << 24), NotFound),
        ):
            with pytest.raises(error):
                await call(channel, SMALL_BLOCKS, "PutBlock", small.PutBlockRequest(id=block_id, data=b"x"))
        for path, error in (
            (cached.ufsPath, PermissionDenied),
            (complete.ufs_path, NotFound),
            (f"{complete.ufs_path}-new", NotFound),
        ):
            with pytest.raises(error):
                await call(channel, SMALL_BLOCKS, "PutFile", small.PutFileRequest(command=storing(path), data=b"x"))
        assert Path(complete.ufs_path).read_bytes() == OWN and not Path(cached.ufsPath).exists()

        through, block = await begun(bob, "bob", "CACHE_THROUGH")
        late = await RemoteWriter.open(channel, pb.WriteRequestCommand(id=block), WriteLimits())
        await late.write(memoryview(b"late"))
        await late.flush()
        stored = await RemoteWriter.open(channel, storing(through.ufsPath, user="nobody"), WriteLimits())
        await stored.write(memoryview(b"data"))
        await stored.close()
        found = Path(through.ufsPath).stat()
        assert found.st_mode & 0o777 == through.mode and found.st_uid != NOBODY
        completing = files.CompleteFilePRequest(path=through.path, options=files.CompleteFilePOptions(ufsLength=4))
        await bob.context.master.call(method(FILES, "CompleteFile"), completing)
        with pytest.raises(PermissionDenied, match="complete file"):
            await late.close()
        assert await bob.read_bytes(through.path) == b"data"


async def test_a_stream_cannot_copy_from_another_users_unfinished_block(site: SecureCluster) -> None:
    """`fromBlock` names a block in a later command, which the check of the first one does not see."""
    async with (
        client(site, "alice") as alice,
        client(site, "bob") as bob,
        worker_channel(site, "alice") as hers,
        worker_channel(site, "bob") as his,
    ):
        (_, block), (file, _) = await begun(alice, "alice", "MUST_CACHE"), await begun(bob, "bob", "THROUGH")
        source = await RemoteWriter.open(hers, pb.WriteRequestCommand(id=block), WriteLimits())
        await source.write(memoryview(SECRET))
        await source.flush()
        target = await RemoteWriter.open(his, storing(file.ufsPath), WriteLimits())
        assert await target.copy_stored(block, len(SECRET)) == 0
        await target.write(memoryview(OWN))
        await target.close()
        source.cancel()
        assert Path(file.ufsPath).read_bytes() == OWN


@pytest.mark.parametrize("is_own", [False, True], ids=["another user's", "completed meanwhile"])
async def test_a_stream_carries_only_blocks_that_its_caller_may_write(either, is_own, monkeypatch):
    """Such a block is named in a later command, too."""
    monkeypatch.setattr(Channel, "bulk_stream", Channel.stream)  # links would all go to the serving process
    owner = "bob" if is_own else "alice"
    async with client(either, owner) as fs, client(either, "bob") as bob, worker_channel(either, "bob") as his:
        (other, block), (file, _) = await begun(fs, owner, "CACHE_THROUGH"), await begun(bob, "bob", "THROUGH")
        stream = await RemoteWriter.open(his, storing(file.ufsPath), WriteLimits())
        try:
            await stream.confirm(30, beginsBlock=pb.WriteRequestCommand(id=block))
            await stream.write(memoryview(OWN))
            if is_own:
                assert not stream.block_error
                stored = await RemoteWriter.open(his, storing(other.ufsPath), WriteLimits())
                await stored.write(memoryview(OWN))
                await stored.close()
                completing = files.CompleteFilePRequest(path=other.path, options={"ufsLength": len(OWN)})
                await bob.context.master.call(method(FILES, "CompleteFile"), completing)
            await stream.confirm(30, endsBlock=True)
            refusal = stream.block_error
        except PermissionDenied as error:
            refusal = str(error)
        stream.cancel()
    assert ("complete file" if is_own else "bob") in refusal
    assert not list(either.cluster.tier.rglob(str(block)))


@pytest.mark.parametrize("write_type", ["MUST_CACHE", "CACHE_THROUGH", "THROUGH", "ASYNC_THROUGH"])
async def test_users_read_and_write_as_ever(site: SecureCluster, write_type: str) -> None:
    """Reserved ids, hidden files, renames and modes without a bit for the writer all have to pass the checks."""
    path = f"/alice/{write_type}"
    async with client(site, "alice") as local, client(site, "alice", more=REMOTE) as remote:
        for fs in (local, remote):
            for content in (SECRET, LARGE):
                options = {"write_type": write_type, "block_size_bytes": 1 << 20, "mode": 0o400}
                await fs.write_bytes(path, content, overwrite=True, **options)
                assert await fs.read_bytes(path) == content
                await fs.set_attribute(path, mode=0o600)
        reader = await remote.open_file(path)
        await remote.rename(path, f"{path}-renamed")
        assert await reader.read() == LARGE
        await reader.close()


async def test_warm_reads_cost_the_master_no_question(site: SecureCluster) -> None:
    """A second call for each file would halve the rate of an epoch."""
    paths = [f"/alice/epoch{number}" for number in range(20)]
    async with client(site, "alice") as local, client(site, "alice", more=REMOTE) as remote:
        for path in paths:
            await local.write_bytes(path, SECRET, write_type="CACHE_THROUGH")
        before = await questions(site)
        assert before >= len(paths), "each write is checked"
        for fs in (local, remote):
            assert [await fs.read_bytes(path) for path in paths] == [SECRET] * len(paths)
            assert [content async for content in fs.read_many(paths)] == [SECRET] * len(paths)
        assert await questions(site) == before


async def test_small_writes_cost_the_master_no_question(site: SecureCluster) -> None:
    """A further call for each would make them a third slower. Only a write that takes seconds has to ask."""
    async with client(site, "bob", more=REMOTE) as bob:
        await written(bob, "bob", OWN)  # the worker learns the master's key
        before = await questions(site)
        for number in range(20):
            await bob.write_bytes(f"/bob/small-{number}", OWN, write_type="MUST_CACHE")
        assert await questions(site) - before <= 2


async def test_a_proxy_links_its_parts_for_a_user(site: SecureCluster) -> None:
    """The parts of a multipart upload are private files of the proxy; without this, each upload would be copied."""
    async with client(site, "proxy") as own, client(site, "proxy", impersonated="bob") as for_bob:
        part = await written(own, "proxy", OWN)
        writer = await for_bob.create_file(
            "/bob/linked", write_type="CACHE_THROUGH", length_bytes=len(OWN), linked=True, hidden=True
        )
        await writer.link(part.blocks)
        await writer.close()
        assert await for_bob.read_bytes("/bob/linked") == OWN == (site.cluster.ufs / "bob/linked").read_bytes()


async def test_descriptors_need_a_login_and_the_right_to_read(either: SecureCluster) -> None:
    """Every local process can connect to the socket."""
    async with client(either, "alice") as alice, client(either, "bob") as bob:
        hers, his = await written(alice, "alice", SECRET), await written(bob, "bob", OWN)
    async with worker_channel(either, "bob") as channel:
        with pytest.raises(NotFound):  # so official clients read through the network
            await call(channel, WORKER, "OpenLocalBlock", pb.OpenLocalBlockRequest(block_id=his.block_ids[0]))
        opening = pb.OpenLocalBlockRequest(block_id=his.block_ids[0], takesDescriptor=True)
        offer = await call(channel, WORKER, "OpenLocalBlock", opening)
        assert not offer.path
        socket = DescriptorClient(offer.socketName, offer.socketUserId, offer.ticket)
        descriptor = (await socket.open(his.block_ids[0], b"", is_locked=False)).descriptor
        assert os.pread(descriptor, 1000, 0) == OWN
        with pytest.raises(OSError, match="Bad file descriptor"):
            os.pwrite(descriptor, b"x", 0)
        os.close(descriptor)
        with pytest.raises(PermissionDenied):
            await socket.open(hers.block_ids[0], hers.grant, is_locked=False)
        forged = DescriptorClient(offer.socketName, offer.socketUserId, bytes(32) + offer.ticket[32:])
        with pytest.raises(Unauthenticated):
            await forged.open(his.block_ids[0], b"", is_locked=False)
        forged.close()
        with pytest.raises(OSError, match="belongs to user"):
            await DescriptorClient(offer.socketName, offer.socketUserId + 1, b"").open(1, b"", is_locked=False)
    with pytest.raises(Unauthenticated):
        async with asyncio.timeout(30):
            while True:  # until the worker has noticed that the login has ended
                os.close((await socket.open(his.block_ids[0], b"", is_locked=False)).descriptor)
    socket.close()


# It loads its modules with a first client, because the other user may be unable to read the interpreter's folder.
AS_ANOTHER_USER = """
import ctypes, glob, json, os, sys
from pyalluxio import FileSystem
properties, tier, uid = json.loads(sys.argv[1]), sys.argv[2], int(sys.argv[3])

def use(path):
    with FileSystem(properties=properties) as fs:
        fs.write_bytes(path, b"x" * (3 << 20), write_type="MUST_CACHE", block_size_bytes=1 << 20)
        with fs.open_file(path) as file:
            content = file.read()
            held = [link for link in glob.glob("/proc/self/fd/*") if os.path.exists(link) and tier in os.readlink(link)]
            opened = []
            for name in [*held, *map(os.readlink, held), tier]:
                try:
                    os.close(os.open(name, os.O_RDONLY))
                    opened.append(name)
                except PermissionError:
                    pass
    return content == b"x" * (3 << 20), len(held), len(opened)

as_root = use("/bob/as-root")
os.setgroups([]); os.setgid(uid); os.setuid(uid)
ctypes.CDLL(None).prctl(4, 1, 0, 0, 0)  # PR_SET_DUMPABLE: it gets its /proc/self back
print(json.dumps([as_root, use("/bob/as-another")]))
"""


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can become another user")
def test_another_unix_user_reads_by_descriptors_only(site: SecureCluster) -> None:
    """Local readers would either lose the speed of short circuit, or see the blocks of all users."""
    own = site.authority.issued("bob")
    for file in (own.authority, own.certificate, own.key):
        file.chmod(0o644)
    words = [json.dumps(site.certified("bob")), str(site.cluster.tier), str(NOBODY)]
    done = subprocess.run(
        [sys.executable, "-c", AS_ANOTHER_USER, *words], capture_output=True, text=True, timeout=120, check=False
    )
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout) == [[True, 3, 7], [True, 3, 0]]


WITHDRAWALS: dict[str, Callable[[AsyncFileSystem, str], Awaitable[None]]] = {
    "chmod": lambda root, path: root.set_attribute(path, mode=0o000),
    "chown": lambda root, path: root.set_attribute(path, owner="alice"),
    "acl": lambda root, path: root.set_acl(path, "MODIFY", ["user::---"]),
    "folder": lambda root, path: root.set_attribute(path.rpartition("/")[0], mode=0o700),
}


async def given_to_bob(root: AsyncFileSystem) -> str:
    """Return the path of a new file in a new folder, to which each of the WITHDRAWALS ends his right."""
    await root.create_directory(folder := f"/alice/{next(_numbers)}", mode=0o755)
    await root.write_bytes(path := f"{folder}/file", SECRET, mode=0o600, write_type="MUST_CACHE")
    await root.set_attribute(path, owner="bob")
    return path


async def opened_with_content(fs: AsyncFileSystem, path: str) -> AsyncFileReader:
    """Open a file again and again, until a worker answers in place of the leader."""
    with mock.patch.object(AsyncFileReader, "hold", autospec=True, side_effect=AsyncFileReader.hold) as hold:

        async def has_come() -> bool:
            reader = await fs.open_file(path)
            if not hold.called:
                await reader.close()
            return bool(hold.called)

        await until_answered(has_come, 60, "an open under a lease")
    opened: AsyncFileReader = hold.call_args.args[0]
    return opened


async def new_bucket(root: AsyncFileSystem, s3: S3Server, *keys: str) -> str:
    """Return the mount point of a new bucket, in which all users may read some objects."""
    bucket = s3.new_bucket()
    for key in keys:
        s3.put(bucket, key, SECRET)
    await root.mount(f"/{bucket}", f"s3://{bucket}/", properties=s3.options, shared=True)
    return f"/{bucket}"


async def test_the_id_of_an_owned_object_is_as_closed_as_its_path(either: SecureCluster, s3: S3Server) -> None:
    """The leader cannot look such an id up, and the worker keeps the bytes when their private folder is deleted."""
    async with (
        client(either, "root") as root,
        worker_channel(either, "alice") as alice,
        worker_channel(either, "bob") as bob,
    ):
        top = await new_bucket(root, s3, "open/file", "closed/file", "inherits/file")
        await root.set_attribute(f"{top}/closed", owner="alice", mode=0o700)
        await root.set_acl(f"{top}/inherits", "MODIFY", ["default:user:bob:---"])
        public, *private = [await read_owned(root, f"{top}/{name}/file") for name in ("open", "closed", "inherits")]
        token = await asyncio.to_thread(either.token, "root", paths=[f"{top}/open"])
        async with worker_channel(either, "root", token=lambda: token.secret) as limited:
            for stranger, file in product((bob, limited), private):
                assert (await call(alice, WORKER, "ReadBlock", reading(file))).chunk.data == SECRET
                assert (await call(stranger, WORKER, "ReadBlock", reading(public))).chunk.data == SECRET
                opening = pb.OpenLocalBlockRequest(block_id=file.block_ids[0], takesDescriptor=True)
                for request in (
                    (WORKER, "ReadBlock", reading(file, grant=file.grant)),
                    (WORKER, "ReadBlock", reading(file, public)),
                    (WORKER, "OpenLocalBlock", opening),
                ):
                    with pytest.raises(PermissionDenied) as refusal:
                        await call(stranger, *request)
                    assert top not in str(refusal.value)
        await read_owned(root, public.path)  # it has needed no inode

        async with worker_channel(either, "proxy") as late:
            await root.set_attribute(top, mode=0o755)  # this voids the rows
            assert (await call(late, WORKER, "ReadBlock", reading(private[1]))).chunk.data == SECRET
            await root.set_attribute(f"{top}/open", mode=0o700)
            await root.unmount(top)
            with pytest.raises(OutOfRange, match="was deleted"):
                await call(late, WORKER, "ReadBlock", reading(public))


CLOSINGS: dict[str, Callable[[AsyncFileSystem, str], Awaitable[None]]] = {
    "folder": lambda root, top: root.set_attribute(f"{top}/a", mode=0o766),
    "mount point": lambda root, top: root.set_acl(top, "MODIFY", ["user:bob:---"]),
    "chmod -R": lambda root, top: root.set_attribute(top, mode=0o711, recursive=True),
    "setfacl -R": lambda root, top: root.set_acl(top, "MODIFY", ["user:bob:--x"], recursive=True),
}


@pytest.mark.parametrize("kind", CLOSINGS)
async def test_a_change_above_closes_an_owned_object_at_once(site: SecureCluster, s3: S3Server, kind: str) -> None:
    """Its worker has a permit for the old ACLs, and could also show which names exist."""
    async with client(site, "root") as root, client(site, "bob") as bob:
        top = await new_bucket(root, s3, "a/b/file")
        await read_owned(bob, path := f"{top}/a/b/file")
        await CLOSINGS[kind](root, top)
        for _ in range(2):
            for each, flags in product((path, f"{path}-missing"), (0, frames.LOOKS, frames.LOOKS | frames.FETCHES)):
                if each == path or "-R" not in kind:  # he may still enter those folders
                    assert await bob.context.hits.look_up(each, frames.CHECKS | flags) is None
            assert await root.read_bytes(path) == SECRET
        with pytest.raises(PermissionDenied):
            await bob.read_bytes(path)


async def test_a_chmod_reaches_an_open_file(site: SecureCluster, s3: S3Server) -> None:
    """No grant, cache of a worker or content in a reader may keep a withdrawn right alive for more than a minute."""
    from_leader = REMOTE | {"alluxio.user.file.metadata.sync.interval": "1day"}
    async with (
        client(site, "root") as root,
        client(site, "bob", more=REMOTE) as bob,
        client(site, "bob", more=from_leader) as without_leases,
    ):
        paths = {kind: await given_to_bob(root) for kind in ("kept", *WITHDRAWALS)}
        kept = await opened_with_content(bob, paths.pop("kept"))
        readers: dict[tuple[str, str], AsyncFileReader] = {}
        for kind, path in paths.items():
            readers[kind, "content"] = await opened_with_content(bob, path)
            readers[kind, "grant"] = await without_leases.open_file(path)
            readers[kind, "status"] = await bob.open_file(path, status=await bob.get_status(path))
            assert await readers[kind, "grant"].pread(0, 5) == SECRET[:5]
            readers[kind, "buffer"] = await without_leases.open_file(path)
            assert await readers[kind, "buffer"].read(5) == SECRET[:5]
        top = await new_bucket(root, s3, "kept/file", "closed/file")
        owned = [await read_owned(bob, f"{top}/{name}/file") for name in ("kept", "closed")]
        kept_owned, readers["folder", "owned"] = [await bob.open_file(file.path, status=file) for file in owned]
        assert {await reader.pread(0, 5) for reader in readers.values()} == {SECRET[:5]}
        for kind, path in paths.items():
            await WITHDRAWALS[kind](root, path)
        await WITHDRAWALS["folder"](root, owned[1].path)

        async def is_refused(reader: AsyncFileReader) -> bool:
            with suppress(PermissionDenied):
                await reader.pread(0, 5)
                return False
            return True

        end_s = time.monotonic() + 60
        for name, reader in readers.items():
            await until_answered(partial(is_refused, reader), end_s - time.monotonic(), f"the refusal of {name}")
            for read in (reader.read, partial(reader.readinto, bytearray(5)), partial(anext, reader.chunks())):
                with pytest.raises(PermissionDenied):
                    await read()
        assert await kept.read() == await kept_owned.read() == SECRET


@pytest.mark.parametrize("kind", WITHDRAWALS)
async def test_a_deletion_does_not_bring_a_withdrawn_right_back(site: SecureCluster, kind: str) -> None:
    """Whoever had the file open on a mount could read all of it again, for as long as he liked."""
    async with client(site, "root") as root, client(site, "bob") as bob:
        file = await root.get_status(await given_to_bob(root))
        renewal = RenewSessionRequest(session={"id": 1}, heldFileIds=[file.file_id])
        hold = method(sessions.SERVICE, "RenewSession"), renewal
        for fs in (root, bob):
            await fs.context.master.call(*hold)
        await WITHDRAWALS[kind](root, file.path)
        await root.delete(file.path.rpartition("/")[0], recursive=True)
        await bob.context.master.call(*hold)
    request = pb.ReadRequest(block_id=file.block_ids[0], length=file.length)
    async with worker_channel(site, "root") as allowed, worker_channel(site, "bob") as withdrawn:
        assert (await call(allowed, WORKER, "ReadBlock", request)).chunk.data == SECRET
        with pytest.raises(NotFound):
            await call(withdrawn, WORKER, "ReadBlock", request)


def test_buckets_and_a_second_worker(tmp_path: Path) -> None:
    """First reads have no inode yet, hidden files are stored at another key, and workers copy blocks for users."""
    with s3_server() as service, secure.running(tmp_path, workers=2) as site:
        bucket = service.new_bucket()
        names = [f"f{number}" for number in range(20)]
        for name in names:
            service.put(bucket, name, name.encode())
        with site.file_system("root") as fs:
            fs.mount("/bucket", f"s3://{bucket}/", properties=service.options, shared=True)
            fs.set_attribute("/bucket", mode=0o777)
        with site.file_system("alice") as fs:
            assert [fs.read_bytes(f"/bucket/{name}") for name in names[:10]] == [name.encode() for name in names[:10]]
            service.put(bucket, "owned", OWN)
            owned = fs._run(read_owned(fs._core, "/bucket/owned"))

            async def read_elsewhere() -> bytes:
                """Ask another worker than its owner, as a client of 0.5 does after a host has joined."""
                number = int(port_of(site.cluster.workers[0]) == owned.blocks[0].locations[0].address.rpc_port)
                async with worker_channel(site, "alice", number=number) as channel:
                    request = reading(owned, grant=owned.grant, wantsChunkChecksums=True)
                    return bytes((await call(channel, WORKER, "ReadBlock", request)).chunk.data)

            assert fs._run(read_elsewhere()) == OWN
            paths = [f"/bucket/{name}" for name in names[10:]]
            fs.prefetch(paths)
            assert [fs.read_bytes(path) for path in paths] == [name.encode() for name in names[10:]]
            for content in (SECRET, OWN, LARGE):
                fs.write_bytes("/bucket/new", content, write_type="CACHE_THROUGH", overwrite=True)
                assert service.client.get_object(Bucket=bucket, Key="new")["Body"].read() == content
            fs.set_attribute("/bucket/new", replication_min=2)
            wait_until(lambda: len(fs.get_status("/bucket/new").blocks[0].locations) == 2, 90)
        assert not any("Traceback" in process.log_text() for process in site.cluster.processes)


@pytest.mark.full
async def test_relays_copies_and_a_restart_of_the_master(tmp_path: Path) -> None:
    """Workers pass reads on as nodes, and a reader without a grant has to wait for the next leader."""
    with secure.running(tmp_path, workers=2) as site:
        async with (
            client(site, "root") as root,
            worker_channel(site, "alice") as first,
            worker_channel(site, "alice", number=1) as second,
        ):
            await root.create_directory("/root", mode=0o755)
            stored = [await written(root, "root", SECRET, write_type="THROUGH", mode=0o644) for _ in range(17)]
            last, workers = stored.pop(), await root.context.workers()
            ports, relayed_count = [port_of(worker) for worker in site.cluster.workers], 0
            for file in stored:  # as official clients ask
                asked = next(iter(by_hash(file.block_ids[0], file.length, workers)))
                channel = (first, second)[ports.index(asked.address.rpc_port)]
                assert (await call(channel, WORKER, "ReadBlock", reading(file))).chunk.data == SECRET
                relayed_count += asked is not owner(file.block_ids[0], workers)
            assert relayed_count

            cached = await written(root, "root", OWN, write_type="MUST_CACHE", mode=0o644)
            source = cached.blocks[0].locations[0].address
            copying = pb.CacheRequest(
                block_id=cached.block_ids[0], length=len(OWN), source_host=HOST, source_port=source.rpc_port
            )
            other = (second, first)[ports.index(source.rpc_port)]
            await call(other, WORKER, "Cache", copying)
            assert len((await root.get_status(cached.path)).blocks[0].locations) == 2

            site.cluster.master.kill()
            waiting = asyncio.create_task(call(first, WORKER, "ReadBlock", reading(last), 120))
            assert (
                await call(other, WORKER, "ReadBlock", pb.ReadRequest(block_id=cached.block_ids[0], length=len(OWN)))
            ).chunk.data == OWN
            await asyncio.to_thread(site.cluster.master.start)
            assert (await waiting).chunk.data == SECRET


@pytest.mark.full
@pytest.mark.java
def test_an_official_client_on_the_workers_host_uses_the_network(
    site: SecureCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It has no fallback when it cannot write into a worker's file, so a cluster default keeps it from trying."""
    provider, classes = ROOT / "docs/operate/PemSslContextProvider.java", tmp_path / "classes"
    subprocess.run(["javac", "-cp", f"{official.jars()}/*", "-d", str(classes), str(provider)], check=True, timeout=300)
    monkeypatch.setenv("CLASS_PATH", str(classes))
    (tmp_path / "file").write_text("through the network")
    properties = {
        **site.cluster.client,
        **site.authority.issued("alice").properties(),
        "alluxio.network.tls.ssl.context.provider.classname": "PemSslContextProvider",
        "alluxio.user.hostname": HOST,
        "alluxio.user.file.writetype.default": "CACHE_THROUGH",
    }
    insisting = properties | {
        "alluxio.user.short.circuit.enabled": "true",
        "alluxio.user.file.writetype.default": "MUST_CACHE",
    }
    official.run(
        tmp_path / "client", properties, official.SHELL, "copyFromLocal", str(tmp_path / "file"), "/alice/java"
    )
    assert (site.cluster.ufs / "alice/java").read_text() == "through the network"
    with site.file_system("alice") as fs:
        assert fs.get_status("/alice/java").in_alluxio_percentage == 100
    with pytest.raises(AssertionError, match="cannot write into a worker's files"):
        official.run(
            tmp_path / "client", insisting, official.SHELL, "copyFromLocal", str(tmp_path / "file"), "/alice/no"
        )
    assert "through the network" in official.run(tmp_path / "client", insisting, official.SHELL, "cat", "/alice/java")


def test_an_endpoint_that_is_no_superuser_aborts_the_upload_in_the_bucket(site: SecureCluster, tmp_path: Path) -> None:
    """Its parts would be billed forever."""
    own = {
        "alluxio.proxy.s3.uploads.folder": "/proxy/uploads",
        PERSONAL: "true",
        own_user.PROPERTY: "true",
        SECURE: "true",
    }
    with (
        s3_server() as service,
        site.file_system("root") as fs,
        proxy.running(tmp_path, site.certified("proxy"), with_keys=False, properties=own) as endpoint,
    ):
        bucket, s3 = service.new_bucket(), endpoint.s3()
        fs.mount(f"/{bucket}", f"s3://{bucket}/", properties=service.options, shared=True)
        upload = {"Bucket": bucket, "Key": "aborted"}
        upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
        s3.upload_part(**upload, PartNumber=1, Body=LARGE * 2)
        wait_until(lambda: service.unfinished_uploads(bucket), 30, "the upload in the bucket")
        s3.abort_multipart_upload(**upload)
        wait_until(lambda: not service.unfinished_uploads(bucket), 30, "the end of the upload in the bucket")
        fs.unmount(f"/{bucket}")


async def test_a_bucket_copies_only_what_the_writer_may_read(site: SecureCluster) -> None:
    """Otherwise the duration of a write would tell whether a private file has the same content."""
    data = bytes(300_000)
    with s3_server() as service, odd_service(service.endpoint) as odd, site.file_system("root") as fs:
        bucket, through = service.new_bucket(), {"write_type": "CACHE_THROUGH"}
        properties = service.options | {"alluxio.underfs.s3.endpoint": odd.endpoint}
        fs.mount(f"/{bucket}", f"s3://{bucket}/", properties=properties, shared=True)
        fs.set_attribute(f"/{bucket}", mode=0o777)
        for name, mode in (("private", 0o600), ("public", 0o644)):
            fs.write_bytes(f"/{bucket}/{name}", data, mode=mode, **through)
        private, public = (fs.get_status(f"/{bucket}/{name}") for name in ("private", "public"))
        odd.requests.clear()
        async with client(site, "bob") as bob:
            for named in (private, public):
                copy_of = pb.CopyOf(fileId=named.file_id, mountId=private.mount_id, ufsPath=private.ufs_path)
                await bob.write_bytes(f"/{bucket}/{named.file_id}", data, copy_of=copy_of, **through)
        assert {request.path for request in odd.requests} & {private.path, public.path} == {public.path}
        fs.unmount(f"/{bucket}")


async def test_only_its_user_reaches_an_upload_in_a_bucket(either: SecureCluster, tmp_path: Path) -> None:
    """Another user could add parts to it, or complete it as his own file and read them. Alice has a token."""
    site, certificate = either, either.authority.issue("proxy", HOST, file="endpoint")
    own = site.certified("proxy") | certificate.properties() | {SECURE: "true", "alluxio.proxy.web.hostname": HOST}
    with (
        s3_server() as service,
        site.file_system("root") as fs,
        proxy.running(tmp_path, own, with_keys=False) as endpoint,
    ):
        bucket = service.new_bucket()
        fs.mount(f"/{bucket}", f"s3://{bucket}/", properties=service.options, shared=True)
        fs.set_attribute(f"/{bucket}", mode=0o777)
        fs.create_directory(FOLDER, recursive=True, allow_exists=True, write_type="MUST_CACHE")
        fs.set_attribute(FOLDER, owner="proxy", mode=0o700)
        s3 = endpoint.s3(key=("token", "token"), token=site.token("alice").secret, authority=certificate.authority)
        named = uploads.upload(s3, bucket, "k", {1: LARGE})
        assert service.unfinished_uploads(bucket) == ["k"]
        folder = fs.get_status(f"{FOLDER}/{named['UploadId']}")
        part = fs.get_status(f"{folder.path}/00001")
        receipt = part.xattr[RECEIPT].decode()
        assert not [name for name in folder.xattr if name.startswith("pyalluxio.")]

        async def assemble(user: str, key: str, receipt: str) -> None:
            async with (
                client(site, user) as own,
                await own.create_file(
                    f"/{bucket}/{key}", write_type="CACHE_THROUGH", length_bytes=len(LARGE), linked=True
                ) as writer,
            ):
                await writer.fill_by(lambda attempt: AssembledWrite(attempt, folder.file_id, [receipt], []))

        with pytest.raises(PermissionDenied):
            await assemble("bob", "k", receipt)
        with pytest.raises(InvalidArgument, match="not the receipt"):
            await assemble("alice", "k", "2" + receipt[1:])
        with pytest.raises(Unimplemented, match="another key"):
            await assemble("alice", "other", receipt)
        command = pb.WriteRequestCommand(type=pb.UFS_FILE, uploadFolderId=folder.file_id, partNumber=1)
        async with worker_channel(site, "bob") as channel, client(site, "bob") as bob:
            with pytest.raises(PermissionDenied):
                await RemoteWriter.open(channel, command, WriteLimits())
            with pytest.raises(PermissionDenied):
                await (await bob.create_file("/bob/part", length_bytes=len(LARGE), linked=True)).link(part.blocks)
        command.create_ufs_file_options.mount_id = 1
        command.create_ufs_file_options.ufs_path = f"{site.cluster.ufs}/bob/planted"
        async with worker_channel(site, "alice") as channel:  # the right to an upload is not that to any path
            with pytest.raises(InvalidArgument):
                await call(channel, SMALL_BLOCKS, "PutFile", small.PutFileRequest(command=command, data=b"x"))
            with pytest.raises(InvalidArgument):
                await call(channel, BLOCK_LINKS, "StoreBlocks", links.StoreBlocksRequest(command=command))

        s3.complete_multipart_upload(**named)
        made = fs.get_status(f"/{bucket}/k")
        assert (made.owner, made.in_alluxio_percentage, service.unfinished_uploads(bucket)) == ("alice", 100, [])
        assert proxy.content(service.client, bucket, "k") == proxy.content(s3, bucket, "k") == LARGE
        fs.unmount(f"/{bucket}")
