"""A cluster in front of a bucket, its five clients, and the folders in which a group is compared."""

from __future__ import annotations

import contextlib
import errno
import os
import uuid
import zlib
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from enum import Enum
from pathlib import Path
from typing import Any

from botocore.exceptions import ClientError

from pyalluxio.client import FileSystem
from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.hits import Hit
from pyalluxio.errors import AlluxioError, FileIncomplete
from pyalluxio.fuse.inodes import links
from pyalluxio.fuse.kernel.refusals import errno_of
from tests.support.differential import copier
from tests.support.differential.programs import MOUNTS
from tests.support.e2e import cluster as clusters
from tests.support.e2e import mounted, proxy
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

WAIT_S = 120
# The last one refuses an exclusive creation while another client writes that name.
_S3_ERRORS = {"NoSuchKey": "ENOENT", "PreconditionFailed": "EEXIST", "ConditionalRequestConflict": "EEXIST"}
_REMOTE = "alluxio.user.hostname"
# A is on the workers' host. C would remember a wrong answer until the test has ended.
_OPTIONS = ("rw", f"{_REMOTE}=host-b", f"{_REMOTE}=host-c,attr_timeout=600,entry_timeout=600")


class Allowed(Enum):
    """The rows of the table in docs/operate/guarantees.md. Each place that departs from the reference names one."""

    UNSTORED = "unstored changes"
    REMEMBERED = "names and `stat`"
    VERSION = "open files"
    LAST_CLOSE = "two writers"
    LOGS = "rotated logs"
    INODES = "inode numbers"
    LINKS = "links"
    FOLDERS = "empty folders"


class Difference(AssertionError):
    """`call` is what has shown it."""

    def __init__(self, call: str, text: str) -> None:
        super().__init__(f"{call}: {text}")
        self.call = call


@dataclass
class Site:
    """`seen` counts the calls that were compared, and the allowed differences that were needed."""

    host: mounted.Host
    mounts: dict[str, Path]
    fs: FileSystem
    endpoint: Any
    storage: S3Server
    bucket: str
    local: Path
    copy: copier.Copier
    seen: Counter[object] = field(default_factory=Counter)


@contextlib.contextmanager
def running(folder: Path, storage: S3Server, write_type: str, source: Path | None = None) -> Iterator[Site]:
    """source  the packages of another version, for the mounts"""
    with contextlib.ExitStack() as stack:
        cluster, bucket = stack.enter_context(clusters.running(folder, workers=3)), storage.new_bucket()
        client = {**cluster.client, "alluxio.user.file.writetype.default": write_type}
        fs = stack.enter_context(cluster.file_system(user_file_writetype_default=write_type, user_hostname="host-p"))
        fs.mount("/data", f"s3://{bucket}/", properties=storage.options)
        of_proxy = {"alluxio.proxy.s3.writetype": write_type, _REMOTE: "host-s"}
        endpoint = stack.enter_context(proxy.running(folder / "proxy", client, properties=of_proxy))
        host = stack.enter_context(mounted.host(folder / "host", client))
        if source is not None:
            host.environment["PYTHONPATH"] = str(source)
        mounts = {name: host.mount(options, "/data").here for name, options in zip(MOUNTS, _OPTIONS, strict=True)}
        copy = stack.enter_context(copier.running(folder / "copy", WAIT_S))
        yield Site(host, mounts, fs, endpoint.s3(), storage, bucket, folder / "local", copy)


def outcome(call: Callable[..., object], *arguments: object) -> object:
    """Return the result of a call, or the name of its errno."""
    try:
        return call(*arguments)
    except FileIncomplete:
        return "EBUSY"
    except (OSError, AlluxioError) as error:
        return errno.errorcode[errno_of(error)]
    except ClientError as error:
        return _S3_ERRORS.get(error.response["Error"]["Code"], str(error))


def brief(value: object) -> str:
    if isinstance(value, bytes) and len(value) > 40:
        return f"{value[:16]!r}..{value[-16:]!r} ({len(value)} bytes, {value.count(0)} zeros, {zlib.crc32(value):x})"
    return repr(value)


def files_in(folder: Path) -> dict[str, bytes | None]:
    """Return a local tree as the cluster stores it; a folder is None."""
    tree: dict[str, bytes | None] = {}
    for path in folder.iterdir():
        if path.is_symlink():  # Allowed.LINKS
            tree[path.name] = links.content_of(os.fsencode(path.readlink()))
        elif path.is_dir():
            tree |= {path.name: None} | {f"{path.name}/{name}": data for name, data in files_in(path).items()}
        else:
            tree[path.name] = path.read_bytes()
    return tree


class Place:
    """A new folder in the cluster, and its reference."""

    def __init__(self, site: Site) -> None:
        self.site, self.name = site, uuid.uuid4().hex[:8]
        self.local, self.path = site.local / self.name, f"/data/{self.name}"
        self.local.mkdir(parents=True)
        site.fs.create_directory(self.path)

    def on(self, mount: str) -> Path:
        return self.site.mounts[mount] / self.name

    def allow(self, difference: Allowed) -> None:
        self.site.seen[difference] += 1

    def compare(self, call: str, actual: object, expected: object, where: object) -> None:
        self.site.seen[call] += 1
        if actual != expected:
            raise Difference(call, f"{brief(actual)} instead of {brief(expected)}, at {where} in {self.path}")

    def put_foreign(self, name: str, data: bytes) -> FileInfo:
        """Put an object into the bucket, and read it. Its worker then owns it, unless that was too slow."""
        fs = self.site.fs
        self.site.storage.put(self.site.bucket, f"{self.name}/{name}", data)
        opened = fs._run(fs._core.routes.open(f"{self.path}/{name}", "CACHE", len(data)))
        self.site.seen["owned objects"] += isinstance(opened, Hit) and opened.is_owned
        return opened.status

    def write(self, client: str, name: str, data: bytes, *, is_exclusive: bool = False) -> None:
        if client == "s3":
            condition = {"IfNoneMatch": "*"} if is_exclusive else {}
            self.site.endpoint.put_object(Bucket="data", Key=f"{self.name}/{name}", Body=data, **condition)
        elif client == "python":
            self.site.fs.write_bytes(f"{self.path}/{name}", data, overwrite=not is_exclusive)
        else:
            with (self.on(client) / name).open("xb" if is_exclusive else "wb") as file:
                file.write(data)

    def read(self, client: str, name: str) -> bytes:
        if client == "s3":
            return proxy.content(self.site.endpoint, "data", f"{self.name}/{name}")
        if client == "python":
            return self.site.fs.read_bytes(f"{self.path}/{name}")
        return (self.on(client) / name).read_bytes()

    def append(self, client: str, name: str, data: bytes) -> None:
        """The Python client stands in for the endpoint, here and for a rename."""
        if client in MOUNTS:
            with (self.on(client) / name).open("ab") as file:
                file.write(data)
        else:
            self.site.fs.append(f"{self.path}/{name}", data)

    def rename(self, client: str, name: str, other: str) -> None:
        if client in MOUNTS:
            (self.on(client) / name).replace(self.on(client) / other)
        else:
            self.site.fs.replace(f"{self.path}/{name}", f"{self.path}/{other}")

    def unlink(self, client: str, name: str) -> None:
        if client == "s3":
            self.site.endpoint.delete_object(Bucket="data", Key=f"{self.name}/{name}")
        elif client == "python":
            self.site.fs.delete(f"{self.path}/{name}")
        else:
            (self.on(client) / name).unlink()

    def names(self, client: str) -> list[str]:
        if client == "s3":
            keys = proxy.keys_of(self.site.endpoint, "data", Prefix=f"{self.name}/", Delimiter="/")
            return sorted(filter(None, (key.split("/")[1] for key in keys)))
        entries = self.site.fs.list_status(self.path) if client == "python" else self.on(client).iterdir()
        return sorted(each.name for each in entries)

    def stored(self) -> dict[str, bytes | None]:
        """Return the cluster's tree, after comparing the bucket with it."""
        site, fs = self.site, self.site.fs
        tree = {
            each.path.removeprefix(f"{self.path}/"): None if each.is_directory else fs.read_bytes(each.path)
            for each in fs.list_status(self.path, recursive=True)
        }
        fs.persist(self.path, wait_s=WAIT_S)
        keys = proxy.keys_of(site.storage.client, site.bucket, Prefix=f"{self.name}/")
        for probe in (key for key in keys if "/.alluxio_probe." in key):  # a process is testing conditional writes
            wait_until(lambda key=probe: not proxy.keys_of(site.storage.client, site.bucket, Prefix=key), WAIT_S, probe)
        keys = [key for key in keys if "/.alluxio_probe." not in key]
        for name in {*tree, *(key.partition("/")[2] for key in keys if not key.endswith("/"))}:
            data = outcome(proxy.content, site.storage.client, site.bucket, f"{self.name}/{name}")
            self.compare("bucket", data, "ENOENT" if tree.get(name) is None else tree[name], name)
        return tree

    def compare_trees(self) -> None:
        actual, expected = self.stored(), files_in(self.local)
        for name in sorted({*actual, *expected}):
            self.compare("end", actual.get(name, "ENOENT"), expected.get(name, "ENOENT"), name)
