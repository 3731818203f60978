"""A process that runs a program through several interfaces at once. It works with older releases, too.

Its argument is an `Order` in JSON. It prints an `Outcome` for each step. A task ends at its first error.
"""

from __future__ import annotations

import io
import json
import os
import sys
import threading
import time
from pathlib import Path, PurePath
from typing import Any, NamedTuple

import boto3
from botocore import retryhandler
from botocore.config import Config

from tests.support.bad_lines.programs import MIB, Program, Step, content, digest

DIRECT = "direct"
INTERFACES = ("python", "fsspec", "endpoint", "mount")
DIRECT_ATTEMPTS = 60  # a second apart


class Order(NamedTuple):
    """A task works in BUCKET/FOLDER/INTERFACE/TASK. `endpoint` is the address for boto3."""

    interfaces: tuple[str, ...]
    program: Program
    bucket: str
    folder: str
    endpoint: str
    connect_timeout_s: float


class Outcome(NamedTuple):
    interface: str
    task: str
    answer: object
    error: str
    duration_s: float


class _Files:
    """An interface with file objects."""

    fs: Any

    def read_in_pieces(self, path: str) -> bytes:
        with self.fs.open(path, "rb") as file:
            return b"".join(iter(lambda: file.read(MIB // 4), b""))

    def write_in_pieces(self, path: str, data: bytes) -> None:
        with self.fs.open(path, "wb") as file:
            for start in range(0, len(data), MIB):
                file.write(data[start : start + MIB])


class _Python(_Files):
    def __init__(self) -> None:
        import pyalluxio

        self.fs = pyalluxio.FileSystem()
        self.read, self.delete, self.mkdir = self.fs.read_bytes, self.fs.delete, self.fs.create_directory
        self.rename = self.rename_folder = self.fs.rename

    def write(self, path: str, data: bytes) -> None:
        self.fs.write_bytes(path, data, overwrite=True)

    def list(self, path: str) -> dict[str, int]:
        return {status.name: status.length for status in self.fs.list_status(path)}


class _Fsspec(_Files):
    def __init__(self) -> None:
        import fsspec

        self.fs = fsspec.filesystem("alluxio")
        self.read, self.write, self.rename, self.delete = self.fs.cat_file, self.fs.pipe_file, self.fs.mv, self.fs.rm
        self.mkdir = self.fs.mkdir

    def rename_folder(self, old: str, new: str) -> None:
        self.fs.mv(old, new, recursive=True)

    def list(self, path: str) -> dict[str, int]:
        return {PurePath(each["name"]).name: each["size"] for each in self.fs.ls(path, detail=True)}


class _Mount(_Files):
    fs, rename, rename_folder, delete, mkdir = io, os.rename, os.rename, os.unlink, os.mkdir

    def read(self, path: str) -> bytes:
        return Path(path).read_bytes()

    def write(self, path: str, data: bytes) -> None:
        Path(path).write_bytes(data)

    def list(self, path: str) -> dict[str, int]:
        return {each.name: each.stat().st_size for each in Path(path).iterdir()}


class _Boto:
    def __init__(self, order: Order, **settings: Any) -> None:
        config = Config(s3={"addressing_style": "path"}, **settings)
        self.s3 = boto3.client("s3", "us-east-1", endpoint_url=order.endpoint, config=config)
        self.bucket = order.bucket

    def read(self, key: str) -> bytes:
        self.s3.download_fileobj(self.bucket, key, file := io.BytesIO())  # unlike get_object, it repeats a cut reply
        return file.getvalue()

    read_in_pieces = read

    def write(self, key: str, data: bytes) -> None:
        self.s3.put_object(Bucket=self.bucket, Key=key, Body=data)

    def write_in_pieces(self, key: str, data: bytes) -> None:
        self.s3.upload_fileobj(io.BytesIO(data), self.bucket, key)

    def rename(self, old: str, new: str) -> None:
        self.s3.copy_object(Bucket=self.bucket, Key=new, CopySource=f"{self.bucket}/{old}")
        self.delete(old)

    def rename_folder(self, old: str, new: str) -> None:
        for name in self.list(old):
            self.rename(f"{old}/{name}", f"{new}/{name}")

    def mkdir(self, key: str) -> None:
        """Do nothing: a key needs no folder."""

    def delete(self, key: str) -> None:
        self.s3.delete_object(Bucket=self.bucket, Key=key)

    def list(self, key: str) -> dict[str, int]:
        objects = self.s3.list_objects_v2(Bucket=self.bucket, Prefix=f"{key}/", Delimiter="/").get("Contents", ())
        return {PurePath(each["Key"]).name: each["Size"] for each in objects if not each["Key"].endswith("/")}


def _connect(interface: str, order: Order) -> tuple[Any, str]:
    """Return a client, and its path of the bucket. Only the direct one is more patient than by default."""
    if interface == DIRECT:
        retryhandler.delay_exponential = lambda **_: 1  # its random pauses would decide what is compared
        retries = {"mode": "legacy", "total_max_attempts": DIRECT_ATTEMPTS}
        return _Boto(order, retries=retries, connect_timeout=order.connect_timeout_s), ""
    if interface == "endpoint":
        return _Boto(order), ""
    if interface == "mount":
        return _Mount(), str(Path.home() / "mounted")
    return _Python() if interface == "python" else _Fsspec(), f"/{order.bucket}"


def _take(step: Step, client: Any, folder: PurePath) -> object:
    call, path = getattr(client, step.call), str(folder / step.name)
    match step.call:
        case "read" | "read_in_pieces":
            return digest(call(path))
        case "list":
            return call(path)
        case "write" | "write_in_pieces":
            call(path, content(step.size))
        case "rename" | "rename_folder":
            call(path, str(folder / step.other))
        case "delete" | "mkdir":
            call(path)
    return None


def main(order: Order) -> None:
    clients = {interface: _connect(interface, order) for interface in order.interfaces}

    def run(interface: str, task: str) -> None:
        client, root = clients[interface]
        for step in order.program[task]:
            answer, failure, began_s = None, "", time.monotonic()
            try:
                answer = _take(Step(*step), client, PurePath(root, order.folder, interface, task))
            except Exception as error:
                failure = f"{type(error).__name__}: {error}"[:1000]
            outcome = Outcome(interface, task, answer, failure, time.monotonic() - began_s)
            os.write(sys.stdout.fileno(), f"{json.dumps(outcome)}\n".encode())
            if failure:
                return

    threads = [threading.Thread(target=run, args=(interface, task)) for interface in clients for task in order.program]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()  # the test has the deadline


if __name__ == "__main__":
    main(Order(*json.loads(sys.argv[1])))
