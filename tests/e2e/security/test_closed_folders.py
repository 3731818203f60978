"""A folder that bob cannot enter tells him nothing about its names, by any call of any interface.

Each probe is made for a file, a folder and a missing name, and for a name below each. The answers must be equal, with
their texts. That is repeated for a folder that only its storage knows so far. Requests come from the descriptors and
tables that serve them, so a new call or flag is covered without a change here.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
import sys
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, NamedTuple

import pytest
from botocore.exceptions import ClientError

from pyalluxio import AsyncFileSystem
from pyalluxio.errors import AlluxioError, NotFound
from pyalluxio.fsspec import AlluxioFileSystem
from pyalluxio.master.jobs.job import JobKind
from pyalluxio.master.rpc.files import file_service
from pyalluxio.proxy.rest.arguments import CALLS
from pyalluxio.web.auth import access
from pyalluxio.wire.auth.tls import Tls
from pyalluxio.wire.blocks import read_frames as frames
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen.file_system_master_pb2 import LoadJobPOptions
from pyalluxio.wire.java import load_request
from pyalluxio.wire.methods import Method, method, methods_of
from tests.support.e2e import doors as secure_doors
from tests.support.e2e import mounted
from tests.support.e2e.cluster import HOST
from tests.support.e2e.doors import Doors
from tests.support.scale import IS_FULL
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server
from tests.support.waiting import until_answered

pytestmark = pytest.mark.e2e

TIMEOUT_S = 60.0
JOBS = "alluxio.grpc.job.JobMasterClientService"
STORED = ("secretfile", "secretdir/inner")
NAMES = ("secretnone", "secretfile", "secretdir")
LOCAL_USER = "54322"
MODE = dict.fromkeys(("ownerBits", "groupBits", "otherBits"), "ALL")
# What a request needs to get as far as its path. Each has those that its options know.
USUAL = {"blockSizeBytes": 1 << 20, "replicationMax": -1, "loadMetadataType": "ONCE", "bits": "READ"}
UNUSUAL = {
    "loadMetadataType": "ALWAYS",
    "commonOptions": {"syncIntervalMs": 0, "ttl": -1},
    "accessMode": "READ",
    "writeType": "CACHE_THROUGH",
    "mode": MODE,
    "keys": {"count": 9},
    "options": {"recursive": True, "loadMetadataType": "ONCE"},
    "loadDescendantType": "ALL",
}
Probes = dict[str, Callable[[str], object]]


@pytest.fixture(scope="module")
def doors(tmp_path_factory: pytest.TempPathFactory, s3: S3Server) -> Iterator[Doors]:
    properties = {
        "alluxio.master.audit.logging.enabled": "false",  # or workers get no leases
        "alluxio.master.security.impersonation.mounter.users": LOCAL_USER,
        "alluxio.master.ufs.outage.wait": "0",
    }
    with secure_doors.running(tmp_path_factory.mktemp("closed"), properties) as running:
        bucket, root = s3.new_bucket(), running.root
        for name in STORED:
            s3.put(bucket, f"closed/{name}", b"content")
            for top in (running.site.cluster.ufs / "loaded", running.site.cluster.ufs / "stored"):
                (top / "closed" / name).parent.mkdir(parents=True, exist_ok=True)
                (top / "closed" / name).write_bytes(b"content")
                top.chmod(0o777)
                (top / "closed").chmod(0o766)  # everything but the right to enter
        keys = {"s3a.accessKeyId": KEY_ID, "s3a.secretKey": SECRET, "alluxio.underfs.s3.endpoint": s3.endpoint}
        root.mount("/bucket", f"s3://{bucket}/", properties=keys | {"alluxio.underfs.s3.inherit.acl": "false"})
        root.set_attribute("/bucket", mode=0o777)
        for name in STORED:
            root.read_bytes(f"/loaded/closed/{name}")
        root.mount("/loaded/closed/secretmount", str(tmp_path_factory.mktemp("mount")), read_only=True)
        with root.create_file("/loaded/closed/secretdraft", write_type="CACHE_THROUGH"):
            yield running


class Closed(NamedTuple):
    """The folder `closed` in `top`, where everyone may do everything."""

    doors: Doors
    top: str

    def ask(self, probe: Callable[[str], object], path: str) -> str:
        if self.top != "/loaded":
            with contextlib.suppress(NotFound):
                self.doors.root.delete(f"{self.top}/closed", recursive=True, alluxio_only=True)
        return answer_of(probe, path)

    def check(self, probes: Probes, ends: tuple[str, ...] = ("", "/inner")) -> None:
        names, leaks = (*NAMES, *(("secretmount", "secretdraft") if self.top == "/loaded" else ())), []
        for label, probe in probes.items():
            for below in ends:
                answers = {name: self.ask(probe, f"{self.top}/closed/{name}{below}") for name in names}
                plain = {re.sub(r"\d{4,}", "", text.replace(name, "NAME")): name for name, text in answers.items()}
                if len(plain) > 1:
                    leaks.append(f"{label} {below}: { {name: text[:150] for text, name in plain.items()} }")
                    break
        assert not leaks, "\n".join(leaks)
        assert [self.doors.root.read_bytes(f"{self.top}/closed/{name}") for name in STORED] == [b"content"] * 2


def answer_of(probe: Callable[[str], object], path: str) -> str:
    try:
        return repr(probe(path))
    except (AlluxioError, OSError, ClientError) as error:
        return f"{type(error).__name__}: {error}"


@pytest.fixture(params=["loaded", "stored", *["bucket"] * IS_FULL])
def closed(request: pytest.FixtureRequest, doors: Doors) -> Closed:
    return Closed(doors, f"/{request.param}")


@pytest.fixture(scope="module")
def call(doors: Doors) -> Iterator[Callable[..., Any]]:
    """Makes a call as a stranger who can own folders of the local storage."""
    cluster, files = doors.site.cluster, doors.site.authority.issued("nobody")
    options = ChannelOptions(tls=Tls(str(files.authority), str(files.certificate), str(files.key)))
    channels: dict[str, Channel] = {}

    async def answer(rpc: Method, fields: dict[str, Any]) -> Any:
        worker = f"{HOST}:{cluster.worker.properties['alluxio.worker.rpc.port']}"
        address = worker if rpc.service.startswith("pyalluxio.block.") else cluster.address
        channel = channels[address] = channels.get(address) or Channel(address, options)
        if rpc.server_streaming:
            return [each async for each in channel.server_stream(rpc, rpc.request_class(**fields), TIMEOUT_S)]
        return await channel.unary(rpc, rpc.request_class(**fields), TIMEOUT_S)

    with asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:
        yield lambda rpc, **fields: runner.run(answer(rpc, fields))
        for channel in channels.values():
            runner.run(channel.close())


def file_calls(call: Callable[..., Any], own: str, **common: bool) -> Probes:
    """Return every call of the file service, for each of its paths and with each of its flags; `own` is bob's file."""

    def probe(rpc: Method, fields: dict[str, Any], name: str, path: str) -> Any:
        return call(rpc, **fields | {name: path})

    probes: Probes = {}
    for rpc in methods_of(file_service.SERVICE):
        fields = rpc.request_class.DESCRIPTOR.fields_by_name
        known = fields["options"].message_type.fields_by_name if "options" in fields else {}
        usual = {name: value for name, value in (USUAL | common).items() if name in known}
        flags = {name: True for name, field in known.items() if field.type == field.TYPE_BOOL}
        paths = {
            name: own + "-moved" * (name == "dstPath") for name in fields if re.fullmatch("(?!ufs).*[pP]ath", name)
        }
        for name in paths:
            for variant in ({}, *({key: value} for key, value in (flags | UNUSUAL).items() if key in known)):
                options = {"options": usual | variant} if known else {}
                probes[f"{rpc.name} {name} {variant}"] = partial(probe, rpc, paths | options, name)
    return probes


def job_calls(call: Callable[..., Any], own: str) -> Probes:
    def run(kind: str, path: str, destination: str = f"{own}-copy") -> Any:
        job = {"kind": kind, "path": path, "destination": destination * (kind in ("copy", "move")), "copies": 1}
        number = call(method(JOBS, "Submit"), job=job).jobControlId
        ended = call(method(JOBS, "GetCmdStatus"), jobControlId=number, options={"waitMs": 30_000})
        return ended, call(method(JOBS, "GetCmdStatusDetailed"), jobControlId=number)

    def load(path: str) -> Any:
        body = load_request.write(load_request.LoadRequest(path, LoadJobPOptions()))
        return call(method(file_service.SERVICE, "submitJob"), request_body=body)

    probes: Probes = {f"job {kind.value}": partial(run, kind.value) for kind in JobKind}
    return probes | {"copy to": partial(run, "copy", own), "submitJob": load}


def bobs_file(doors: Doors, top: str) -> str:
    with doors.site.file_system("bob") as fs:
        fs.write_bytes(f"{top}/bobs", b"his", overwrite=True, write_type="MUST_CACHE")
    return f"{top}/bobs"


def test_calls(closed: Closed, call: Callable[..., Any]) -> None:
    own, top = bobs_file(closed.doors, closed.top), closed.doors.root.get_status(closed.top)
    files = partial(method, file_service.SERVICE)

    def stored(path: str) -> str:
        return top.ufs_path.rstrip("/") + path.removeprefix(closed.top)

    def put(path: str) -> Any:
        command = {"type": "UFS_FILE", "create_ufs_file_options": {"ufs_path": stored(path), "mount_id": top.mount_id}}
        return call(method("pyalluxio.block.SmallBlockService", "PutFile"), command=command, data=b"x")

    def listed(**options: Any) -> list[str]:
        reply = call(files("ListStatusPartial"), path=closed.top, options=options | {"options": UNUSUAL["options"]})
        return [info.path for info in reply.fileInfos] + list(reply.keys.positions)

    others: Probes = {
        "PutFile": put,
        "ReverseResolve": lambda path: call(files("ReverseResolve"), ufsUri=stored(path)),
        "SetLock": lambda path: call(
            method("pyalluxio.session.SessionService", "SetLock"), lock={"path": path, "ranges": [0, 9, 0]}
        ),
        "startAfter": lambda path: listed(startAfter=path),
        "prefix": lambda path: listed(prefix=path.removeprefix(closed.top)),
        "keys": lambda path: listed(keys={"count": 9, "after": path.removeprefix(f"{closed.top}/") + "/"}),
    }
    closed.check(file_calls(call, own) | job_calls(call, own) | others)


@pytest.mark.parametrize("has_mount", [False, True])
def test_calls_for_a_tree_name_nothing_in_it(doors: Doors, call: Callable[..., Any], has_mount: bool, tmp_path) -> None:
    """The caller owns the folder above, so calls get as far as the closed one, and fail with a reason."""
    root, top, own = doors.root, f"/all/tree-{has_mount}", bobs_file(doors, "/all")
    (tmp_path / "top/above/closed/secretdir").mkdir(parents=True)
    root.mount(top, str(tmp_path / "top"))
    root.list_status(top, recursive=True)
    for path in (top, f"{top}/above"):
        root.set_attribute(path, mode=0o777)
    root.set_attribute(f"{top}/above/closed", mode=0o766)
    for write_type in ("MUST_CACHE", "CACHE_THROUGH", "ASYNC_THROUGH"):
        path = f"{top}/above/closed/secret-{write_type}"
        root.write_bytes(path, b"content", mode=0o666, write_type=write_type, persistence_wait_ms=3_600_000)
        root.set_attribute(path, pinned=True)
    (tmp_path / "top/above/closed/secretnew").touch()
    inner = tmp_path / "secretstorage"
    if has_mount:
        inner.mkdir()
        root.mount(f"{top}/above/closed/secretmount", str(inner), read_only=True)
    for path in (top, f"{top}/above"):
        root.set_attribute(path, owner="nobody")
    leaks = []
    for label, probe in (job_calls(call, own) | file_calls(call, f"{top}/x", recursive=True)).items():
        if label.startswith("Unmount") and not (label.endswith("{}") or IS_FULL):
            continue  # each waits 10 s for the file that is not stored
        if label.startswith("CheckAccess") and inner.is_dir():  # after the jobs, which would retry for minutes
            inner.rmdir()
            inner.symlink_to(inner)
        if label.startswith("SyncMetadata") and inner.is_symlink():
            inner.unlink()
            inner.mkdir()
        for path in (top, f"{top}/above", f"{top}/above/closed"):
            if found := re.search(r".{0,150}secret.{0,50}", answer_of(probe, path)):
                leaks.append(f"{label} {path}: {found[0]}")
            if label.startswith("Rename") and root.exists(f"{top}/x-moved"):
                root.rename(f"{top}/x-moved", path)
    assert not leaks, "\n".join(leaks)
    assert root.read_bytes(f"{top}/above/closed/secret-MUST_CACHE") == b"content"


def test_http(closed: Closed) -> None:
    token = closed.doors.token("bob").secret
    pages, rest, s3 = (
        closed.doors.client("master", token),
        closed.doors.client("proxy", token),
        closed.doors.s3(token=token),
    )
    bucket, own = closed.top[1:], bobs_file(closed.doors, closed.top)

    def key(path: str) -> str:
        return path.removeprefix(f"{closed.top}/")

    def page(route: str, path: str) -> object:
        answer = pages.get(f"{route}?path={path}")
        return answer.status, re.findall(rb"[^>]*closed[^<]*", answer.body)

    def posted(name: str, path: str) -> object:
        answer = rest.ask("POST", f"/api/v1/paths/{path}/{name}?dst={own}-moved&src=/none")
        return answer.status, answer.body

    def asked(name: str, **fields: Any) -> object:
        return getattr(s3, name)(Bucket=bucket, **fields) | {"ResponseMetadata": None, "UploadId": None}

    probes: Probes = {
        route: partial(page, route) for route in access.RULES if re.search("browse|excerpt|download", route)
    }
    probes |= {name: partial(posted, name) for name in CALLS}
    for name in (
        "head_object",
        "get_object",
        "put_object",
        "delete_object",
        "get_object_tagging",
        "create_multipart_upload",
    ):
        for end in ("", "/"):
            probes[name + end] = lambda path, name=name, end=end: asked(name, Key=key(path) + end)
    probes["list"] = lambda path: asked("list_objects_v2", Prefix=key(path))
    probes["list/"] = lambda path: asked("list_objects_v2", Prefix=f"{key(path)}/", Delimiter="/")
    probes["copy"] = lambda path: asked("copy_object", Key="copy", CopySource=path)
    probes["only new"] = lambda path: asked("put_object", Key=key(path), IfNoneMatch="*")
    probes["delete"] = lambda path: asked("delete_objects", Delete={"Objects": [{"Key": key(path)}]})
    assert (asked("head_object", Key="bobs")["ContentLength"], posted("exists", own)) == (3, (200, b"true"))
    closed.check(probes)


@pytest.mark.parametrize("top", ["/loaded", "/stored", "/bucket"])
def test_python(doors: Doors, top: str) -> None:
    spec = AlluxioFileSystem(properties=doors.site.certified("bob"))
    with doors.site.file_system("bob") as fs:
        probes: Probes = {name: getattr(spec, name) for name in ("info", "ls", "cat_file", "rm")}
        probes |= {name: getattr(fs, name) for name in ("exists", "read_bytes")}
        Closed(doors, top).check(probes | {"append": partial(fs.append, data=b"x")})
        # Storages refuse such names, or are not asked for them.
        Closed(doors, top).check({"status": fs.get_status}, ("/" + "x" * 1100, "/x.alluxio.0x0123456789ABCDEF.tmp"))


def test_a_folder_that_is_younger_than_the_last_listing(doors: Doors, s3: S3Server) -> None:
    """An open asks the bucket for its key, although the listing says that the folder is missing."""
    bucket = doors.root.get_status("/bucket").ufs_path.split("/")[2]
    with doors.site.file_system("bob") as fs:
        fs.list_status("/bucket", sync_interval_ms=0)
        s3.put(bucket, "young/secretfile", b"content")
        with pytest.raises(PermissionError):
            fs.read_bytes("/bucket/young/secretnone")


async def test_leased_answers(doors: Doors) -> None:
    """The worker answers for these paths without the leader, and knows only those that exist."""
    flags, own = frames.WITH_STATUS | frames.FOLDERS, await asyncio.to_thread(bobs_file, doors, "/all")
    paths = [f"/loaded/closed/{name}" for name in (*STORED, "secretdir")]
    async with (
        await AsyncFileSystem.connect(properties=doors.site.certified("root")) as root,
        await AsyncFileSystem.connect(properties=doors.site.certified("bob")) as bob,
    ):

        async def are_leased() -> bool:
            for path in (*paths, "/loaded/closed/secretnone"):
                assert await bob.context.hits.look_up(path, flags) is None
            for fs, path in ((bob, own), (root, paths[0]), (root, paths[1])):
                await fs.read_bytes(path)
            asked = ((bob, own), *((root, path) for path in paths))
            return all([await fs.context.hits.look_up(path, flags) for fs, path in asked])

        for _ in range(3):  # the worker asks the leader about bob only after his first attempt
            await until_answered(are_leased, TIMEOUT_S)


ANSWERING = f"""
import os, sys
os.setgroups([]); os.setgid({LOCAL_USER}); os.setuid({LOCAL_USER})
for line in sys.stdin:
    try:
        print(repr(eval(line)), flush=True)
    except OSError as error:
        print(error.strerror, flush=True)
"""


@mounted.needs_fuse
def test_a_shared_mount(closed: Closed, tmp_path) -> None:
    """The kernel allows everything, and has the names from the time when the folder was open."""
    calls = ("stat({!r})", "listdir({!r})", "mkdir({!r})", "unlink({!r})", "access({!r}, 0)", "rename({!r}, 'moved')")
    calls += ("open({!r}, os.O_RDONLY)", "open({!r}, os.O_CREAT | os.O_EXCL)", "open({!r}, os.O_PATH)")
    with mounted.host(tmp_path, closed.doors.site.certified("mounter")) as host:
        (tmp_path / "answering.py").write_text(ANSWERING)
        user = host.start(f"cd {host.mount('impersonate,umask=000').folder}; {sys.executable} {tmp_path}/answering.py")

        def probe(text: str, path: str) -> str:
            print(f"os.{text.format(path[1:])}", file=user.stdin, flush=True)
            return user.stdout.readline()

        closed.doors.root.set_attribute("/loaded/closed", mode=0o777)
        descriptors = [probe("open({!r}, os.O_RDONLY)", f"/loaded/closed/{name}") for name in STORED]
        closed.doors.root.set_attribute("/loaded/closed", mode=0o766)
        assert all(each.strip().isdigit() for each in descriptors)
        try:
            closed.check({text: partial(probe, text) for text in calls})
        finally:
            mounted.finish(user)
