"""The steps of a user's jobs, which run on that user's host with its default settings, and check nothing.

    python -m tests.support.soak.programs SOCKET

Each connection brings one call of a method of `Programs`, as JSON. Keys are those of the bucket `lake`.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import fcntl
import hashlib
import json
import logging
import os
import random
import socket
import subprocess
import sys
import threading
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import botocore.config
import botocore.exceptions
import botocore.session
import fsspec

import pyalluxio
from pyalluxio.client import AsyncFileSystem
from tests.peer.table_writer import Delta
from tests.support.churn import operations
from tests.support.churn.content import content as churned
from tests.support.churn.log import Log
from tests.support.churn.place import Break, Place

DOORS = ("python", "fsspec", "mount", "endpoint")
ENDPOINT = "http://127.0.0.1:39999"
PART_BYTES, WRITE_BYTES = 5 << 20, 1 << 20
THREADS = 16
DATA_SETS = ("samples/", "events/", "model/")
LOST_AFTER_S = 20.0


def content(seed: str, length: int) -> bytes:
    return random.Random(seed).randbytes(length)


def digest(data: bytes) -> str:
    return f"{len(data)} bytes, {hashlib.sha256(data).hexdigest()[:16]}"


class Programs:
    def __init__(self) -> None:
        self.fs, self.spec, self.folder = pyalluxio.FileSystem(), fsspec.filesystem("alluxio"), Path.home() / "lake"
        self.read_only = Path.home() / "data"
        self.has_read_only = self.read_only.is_mount()
        once = botocore.config.Config(retries={"total_max_attempts": 1}, max_pool_connections=THREADS)
        self.keys = key_id, secret = os.environ["DIRECT_KEYS"].split(":")
        self.s3 = botocore.session.Session().create_client(
            "s3",
            "us-east-1",
            endpoint_url=ENDPOINT,
            aws_access_key_id=key_id,
            aws_secret_access_key=secret,
            config=once,
        )
        self.logs: dict[str, int] = {}
        self.places: dict[str, Place] = {}
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def _open(self, door, key, mode):
        if door == "python":
            path = f"/lake/{key}"
            return self.fs.open_file(path) if mode == "rb" else self.fs.create_file(path, overwrite=True)
        return self.spec.open(f"/lake/{key}", mode) if door == "fsspec" else self._mounted(key).open(mode)

    def _mounted(self, key):
        """A large host reads its data sets through a read-only mount."""
        return (self.read_only if self.has_read_only and key.startswith(DATA_SETS) else self.folder) / key

    def read(self, door, key):
        """Return the digest of a file, or None if it is missing."""
        try:
            if door == "endpoint":
                return digest(self.s3.get_object(Bucket="lake", Key=key)["Body"].read())
            if door == "python":
                return digest(self.fs.read_bytes(f"/lake/{key}"))
            with self._open(door, key, "rb") as file:
                return digest(file.read())
        except (FileNotFoundError, self.s3.exceptions.NoSuchKey):
            return None

    reread = read

    def names(self, door, key):
        if door == "endpoint":
            pages = self.s3.get_paginator("list_objects_v2").paginate(Bucket="lake", Prefix=f"{key}/")
            paths = [each["Key"] for page in pages for each in page.get("Contents", ())]
        elif door == "python":
            paths = [each.path for each in self.fs.list_status(f"/lake/{key}")]
        else:
            paths = self.spec.ls(f"/lake/{key}", detail=False) if door == "fsspec" else self._mounted(key).iterdir()
        return sorted(Path(each).name for each in paths)

    def query(self, door, key, columns):
        import pyarrow.parquet

        with self._open(door, key, "rb") as file:
            table = pyarrow.parquet.ParquetFile(file).read(columns, use_threads=False)
        return [digest(table[name].to_numpy().tobytes()) for name in columns]

    def write_whole(self, door, key, seed, length):
        """Write with one call."""
        if door == "python":
            self.fs.write_bytes(f"/lake/{key}", content(seed, length), overwrite=True)
        else:
            self.s3.put_object(Bucket="lake", Key=key, Body=content(seed, length))

    def write(self, door, key, seed, length):
        data, where = content(seed, length), {"Bucket": "lake", "Key": key}
        if door != "endpoint":
            with self._open(door, key, "wb") as file:
                for start in range(0, length, WRITE_BYTES):
                    file.write(data[start : start + WRITE_BYTES])
        elif length <= PART_BYTES:
            self.s3.put_object(Body=data, **where)
        else:
            where["UploadId"], parts = self.s3.create_multipart_upload(**where)["UploadId"], []
            for number, start in enumerate(range(0, length, PART_BYTES), 1):
                answer = self.s3.upload_part(PartNumber=number, Body=data[start : start + PART_BYTES], **where)
                parts.append({"PartNumber": number, "ETag": answer["ETag"]})
            self.s3.complete_multipart_upload(MultipartUpload={"Parts": parts}, **where)

    def abort_uploads(self, door, prefix):
        for each in self.s3.list_multipart_uploads(Bucket="lake", Prefix=prefix).get("Uploads", ()):
            self.s3.abort_multipart_upload(Bucket="lake", Key=each["Key"], UploadId=each["UploadId"])

    def rename(self, door, key, new_key):
        if door == "mount":
            (self.folder / key).rename(self.folder / new_key)
        else:
            (self.fs.rename if door == "python" else self.spec.mv)(f"/lake/{key}", f"/lake/{new_key}")

    def copy(self, door, key, new_key):
        self.s3.copy_object(Bucket="lake", Key=new_key, CopySource=f"lake/{key}")

    def delete(self, door, key):
        try:
            if door == "endpoint":
                self.s3.delete_object(Bucket="lake", Key=key)
            elif door == "mount":
                (self.folder / key).unlink()
            else:
                (self.fs.delete if door == "python" else self.spec.rm_file)(f"/lake/{key}")
        except FileNotFoundError:
            return

    def log_line(self, door, key, line):
        if key not in self.logs:
            self.logs[key] = os.open(self.folder / key, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o666)
        os.write(self.logs[key], f"{line}\n".encode())

    def close_log(self, door, key):
        if key in self.logs:
            os.close(self.logs.pop(key))

    def count(self, door, key):
        command = [sys.executable, "-IS", Path(__file__).with_name("counting.py"), self.folder / key]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode:
            raise OSError(done.returncode, done.stderr or os.strerror(done.returncode))
        return int(done.stdout)

    def delta(self, door, key, verb, *arguments):
        address = ENDPOINT if door == "endpoint" else os.environ["AWS_ENDPOINT_URL"]
        table = Delta(address, f"lake/{key}", *self.keys, "")
        return getattr(table, verb)(*arguments)

    def haste(self, door, folder, keys):
        """Use all kinds of calls on another program's new objects and on new files, and then delete them."""
        for key in keys:
            found = self.read(door, key)
            assert found == digest(key.encode()), f"{key} has the digest {found}, and then {self.read(door, key)}"
        assert self.read(door, f"{keys[0]}.missing") is None
        self.names(door, folder)
        self.write(door, own := f"{keys[0]}.tmp", own, 2000)
        if door != "endpoint":
            self.rename(door, own, own := f"{keys[0]}.own")
        if door == "mount":
            self.log_line(door, own, "line")
            fcntl.flock(self.logs[own], fcntl.LOCK_EX)
            self.close_log(door, own)
        with pyalluxio.FileSystem() as newcomer:
            newcomer.read_bytes(f"/lake/{own}")
        for key in (own, *keys):
            self.delete(door, key)

    def churn(self, door, key, seed):
        """Run a round of the churn test.

        Returns:  the files' digests, those that are only cached, the errors, and the times for `Step.bound_calls_s`.
        """
        return asyncio.run_coroutine_threadsafe(self._churn(f"/lake/{key}", seed), self.loop).result()

    async def _churn(self, root, seed):
        if root not in self.places:
            remote = {"alluxio.user.short.circuit.enabled": "false", "alluxio.locality.node": "elsewhere"}
            clients = [await AsyncFileSystem.connect(properties=each) for each in ({}, remote)]
            self.places[root] = Place(root, Path(), clients, random.Random(seed), Log(), asyncio.Lock(), Break())
        place = self.places[root]
        try:
            await place.next_round(operations.mix_without([each.__name__ for each in operations.OUTSIDE]))
        except AssertionError as error:
            raise AssertionError("\n".join([str(error), *place.log.last(root, 4)])) from error
        if any(call.ended_ns - call.began_ns > LOST_AFTER_S * 1e9 for call in place.calls):
            print(*place.log.last(root, 1), sep="\n", flush=True)
        (state,) = place.states
        files = {path.removeprefix("/lake/"): digest(churned(each, place.lengths[each])) for path, each in state}
        cached = [
            path.removeprefix("/lake/") for path, each in state if place.versions[each].write_type == "MUST_CACHE"
        ]
        return files, cached, place.interruptions, [(call.began_ns / 1e9, call.ended_ns / 1e9) for call in place.bound]

    def end_churn(self, door, key):
        """Delete the files of `churn` after a power cut. Each is intact, or was not written through and is refused."""
        if place := self.places.pop(f"/lake/{key}", None):
            asyncio.run_coroutine_threadsafe(self._end_churn(place), self.loop).result()

    async def _end_churn(self, place):
        async def check(path, number):
            try:
                found = await asyncio.wait_for(place.client().read_bytes(path), LOST_AFTER_S)
            except (pyalluxio.errors.AlluxioError, TimeoutError) as error:
                if place.versions[number].write_type in ("THROUGH", "CACHE_THROUGH"):
                    raise AssertionError(f"{path} was written through, and is lost") from error
            else:
                assert found == churned(number, place.lengths[number]), f"{path} has other bytes: {found[:40]}"

        (state,) = place.states
        await asyncio.gather(*(check(*each) for each in state))
        for folder in place.folders:
            with contextlib.suppress(FileNotFoundError):
                await place.client().delete(folder, recursive=True)
        for client in place.clients:
            await client.close()

    def inodes(self, door):
        """Return the files that the leader knows, without a look at the bucket."""
        listed = self.fs.list_status("/", recursive=True, load_metadata_type="NEVER", sync_interval_ms=-1)
        fields = ("path", "length", "is_completed", "persistence_state", "block_ids")
        return [{name: getattr(each, name) for name in fields} for each in listed if not each.is_directory]

    def files(self, door):
        listed = self.fs.list_status("/lake", recursive=True)
        return {each.path.removeprefix("/lake/"): each.length for each in listed if not each.is_directory}


def kind_of(error: BaseException) -> str:
    """Return the name of an error in the terms of its interface."""
    broken = botocore.exceptions.ConnectionError, botocore.exceptions.HTTPClientError
    if isinstance(error, pyalluxio.errors.AlluxioError):
        return error.status.name
    if isinstance(error, botocore.exceptions.ClientError):
        if error.response["Error"]["Code"] == "ServiceUnavailable":  # a long completion has sent its status before
            return "503"
        return str(error.response["ResponseMetadata"]["HTTPStatusCode"])
    if isinstance(error, botocore.exceptions.ReadTimeoutError) and error.kwargs["endpoint_url"]:  # none within a body
        return "unanswered"
    if isinstance(error, broken):
        return "disconnected"
    if isinstance(error, OSError) and error.errno:
        return errno.errorcode[error.errno]
    for words, kind in (("503 Service Unavailable", "503"), ("HTTP error", "disconnected")):  # delta-rs has only text
        if words in str(error):
            return kind
    return type(error).__name__


def answer(programs: Programs, connection: socket.socket) -> None:
    with connection, connection.makefile("rw") as stream:
        name, *arguments = json.loads(stream.readline())
        try:
            reply = {"result": getattr(programs, name)(*arguments)}
        except Exception as error:
            reply = {
                "kind": kind_of(error),
                "message": str(error),
                "text": "".join(traceback.format_exception(error, limit=3)),
            }
        json.dump(reply, stream)


def main(address: str) -> None:
    logging.basicConfig(format="%(asctime)s %(name)s - %(message)s")
    programs = Programs()
    with socket.create_server(address, family=socket.AF_UNIX) as listener, ThreadPoolExecutor(THREADS) as threads:
        while True:
            threads.submit(answer, programs, listener.accept()[0])


if __name__ == "__main__":
    main(sys.argv[1])
