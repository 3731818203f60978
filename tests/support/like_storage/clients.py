"""The calls of a program with the Python client, fsspec, `cache_s3` and `alluxio fs`.

All but the last run in a process of the user's, which may be of an older release. Its argument is the path of a socket,
where it takes one call for each connection.
"""

from __future__ import annotations

import errno
import gc
import sys
import tempfile
import threading
from collections.abc import Callable
from multiprocessing.connection import Client, Connection, Listener
from pathlib import Path, PurePath
from typing import TYPE_CHECKING, Any

from tests.support.like_storage.calls import FOLDER, Failure, arguments_of, files_below, is_old, outcome
from tests.support.like_storage.programs import Step

if TYPE_CHECKING:  # it imports what an older release lacks
    from tests.support.e2e.up import User

TIMEOUT_S = 180


class _Python:
    def __init__(self, fs: Any, root: str) -> None:
        self.fs, self.root = fs, root

    def _path(self, name: str) -> str:
        return f"{self.root}/{name}" if name else self.root

    def _new(self, name: str) -> str:
        self.fs.create_directory(self._path(name).rpartition("/")[0], recursive=True, allow_exists=True)
        return self._path(name)

    def read(self, step: Step) -> bytes:
        return self.fs.read_bytes(self._path(step.name))

    def stat(self, step: Step) -> dict[str, Any]:
        status = self.fs.get_status(self._path(step.name))
        if status.is_directory:
            raise IsADirectoryError(step.name)
        return {"size": status.length, "is_old": is_old(status.last_modification_time_ms / 1000)}

    def list(self, step: Step) -> dict[str, int | str]:
        entries = self.fs.list_status(self._path(step.name))
        return dict((f"{it.name}/", FOLDER) if it.is_directory else (it.name, it.length) for it in entries)

    def download(self, step: Step) -> dict[str, bytes]:
        return _downloaded(lambda target: self.fs.get(self._path(step.name), target, recursive=True))

    def write(self, step: Step) -> None:
        self.fs.write_bytes(self._path(step.name), step.data, overwrite=True, recursive=True)

    def create(self, step: Step) -> None:
        self.fs.write_bytes(self._path(step.name), step.data, recursive=True)

    def abandon(self, step: Step) -> None:
        """Write a file and never close it, as `pickle.dump(x, fs.open(path, "wb"))` does."""
        self.fs.open(self._new(step.name), "wb").write(step.data)
        gc.collect()

    def append(self, step: Step) -> None:
        self.fs.append(self._path(step.name), step.data, recursive=True)

    def rename(self, step: Step) -> None:
        self.fs.get_status(self._path(step.name))
        self.fs.replace(self._path(step.name), self._new(step.other))

    def rename_folder(self, step: Step) -> None:
        self.fs.rename(self._path(step.name), self._path(step.other))

    def delete(self, step: Step) -> None:
        self.fs.delete(self._path(step.name))

    def take(self, step: Step) -> bytes:
        data = self.read(step)
        self.delete(step)
        return data

    def delete_tree(self, step: Step) -> None:
        self.fs.delete(self._path(step.name), recursive=True)

    def mkdir(self, step: Step) -> None:
        self.fs.create_directory(self._path(step.name), recursive=True, allow_exists=True)

    def rmdir(self, step: Step) -> None:
        if self.fs.get_status(self._path(step.name)).is_link:  # `delete` is also the client's `unlink`
            raise OSError(errno.ENOTDIR, step.name)
        self.delete(step)

    def pin(self, step: Step) -> None:
        self.fs.set_attribute(self._path(step.name), pinned=step.number % 3 > 0)


class _Fsspec:
    """Both `alluxio://` and `s3://`. Only calls that take no pattern get odd names."""

    def __init__(self, fs: Any, root: str) -> None:
        self.fs, self.root = fs, root

    _path, take = _Python._path, _Python.take

    def read(self, step: Step) -> bytes:
        return self.fs.cat_file(self._path(step.name))

    def stat(self, step: Step) -> dict[str, Any]:
        details = self.fs.info(self._path(step.name))
        if details["type"] == "directory":
            raise IsADirectoryError(step.name)
        time_s = self.fs.modified(self._path(step.name)).timestamp()
        return {"size": details["size"], "is_old": is_old(time_s), "etag": details.get("ETag")}

    def list(self, step: Step) -> dict[str, int | str]:
        entries = {PurePath(each["name"]).name: each for each in self.fs.ls(self._path(step.name), detail=True)}
        return dict((f"{n}/", FOLDER) if it["type"] == "directory" else (n, it["size"]) for n, it in entries.items())

    def download(self, step: Step) -> dict[str, bytes]:
        return _downloaded(lambda target: self.fs.get(self._path(step.name), target, recursive=True))

    def write(self, step: Step) -> None:
        self.fs.pipe_file(self._path(step.name), step.data, **arguments_of(step))

    def create(self, step: Step) -> None:
        with self.fs.open(self._path(step.name), "xb") as file:
            file.write(step.data)

    def abandon(self, step: Step) -> None:
        self.fs.open(self._path(step.name), "wb").write(step.data)
        gc.collect()

    def append(self, step: Step) -> None:
        with self.fs.open(self._path(step.name), "ab") as file:
            file.write(step.data)

    def copy(self, step: Step) -> None:
        self.fs.cp_file(self._path(step.name), self._path(step.other))

    def rename(self, step: Step) -> None:
        self.fs.mv(self._path(step.name), self._path(step.other))

    def rename_folder(self, step: Step) -> None:
        self.fs.mv(self._path(step.name), self._path(step.other), recursive=True)

    def delete(self, step: Step) -> None:
        self.fs.rm_file(self._path(step.name))

    def delete_tree(self, step: Step) -> None:
        self.fs.rm(self._path(step.name), recursive=True)

    def mkdir(self, step: Step) -> None:
        self.fs.makedirs(self._path(step.name), exist_ok=True)

    def rmdir(self, step: Step) -> None:
        self.fs.rmdir(self._path(step.name))


class CommandFailed(Exception):
    """`alluxio fs` has ended with an error, whose text this has."""


class Shell:
    """The commands of `alluxio fs`."""

    def __init__(self, user: User, root: str) -> None:
        self.user, self.root = user, root

    _path = _Python._path

    def _fs(self, *words: str) -> None:
        with self.user.start([*self.user.program, "fs", *words]) as process:
            try:
                printed = "".join(process.communicate(timeout=TIMEOUT_S))
            finally:
                process.kill()
        if process.returncode:
            raise FileNotFoundError(printed) if "does not exist" in printed else CommandFailed(printed)

    def write(self, step: Step) -> None:
        with tempfile.TemporaryDirectory() as folder:
            (source := Path(folder, f"source{PurePath(step.name).suffix}")).write_bytes(step.data)
            self._fs("cp", f"file://{source}", self._path(step.name))

    def download(self, step: Step) -> dict[str, bytes]:
        return _downloaded(lambda target: self._fs("cp", "-R", self._path(step.name), f"file://{target}"))

    def copy(self, step: Step) -> None:
        self._fs("cp", self._path(step.name), self._path(step.other))

    def rename(self, step: Step) -> None:
        self._fs("mv", self._path(step.name), self._path(step.other))

    def delete_tree(self, step: Step) -> None:
        self._fs("rm", "-R", self._path(step.name))

    def pin(self, step: Step) -> None:
        self._fs("pin", self._path(step.name))


def _downloaded(download: Callable[[str], object]) -> dict[str, bytes]:
    with tempfile.TemporaryDirectory() as folder:
        download(f"{folder}/copy")
        return files_below(Path(folder, "copy"))


def ask(socket: Path, root: str, step: Step) -> Any:
    """Return the outcome of a step in the process that listens at a socket."""
    with Client(str(socket)) as connection:
        connection.send((root, step))
        return connection.recv() if connection.poll(TIMEOUT_S) else Failure("Timeout", f"no answer in {TIMEOUT_S} s")


def main(socket: str) -> None:
    import fsspec

    import pyalluxio.fsspec

    pyalluxio.fsspec.cache_s3()
    python, alluxio, s3 = pyalluxio.FileSystem(), fsspec.filesystem("alluxio"), fsspec.filesystem("s3")

    def serve(connection: Connection) -> None:
        with connection:
            root, step = connection.recv()
            clients = {
                "python": _Python(python, root),
                "fsspec": _Fsspec(alluxio, root),
                "cache_s3": _Fsspec(s3, f"s3:/{root}"),
            }
            connection.send(outcome(clients[step.by], step))

    gc.freeze()  # so that collecting an abandoned file is quick
    with Listener(socket, backlog=64) as listener:
        while True:
            threading.Thread(target=serve, args=(listener.accept(),), daemon=True).start()


if __name__ == "__main__":
    main(sys.argv[1])
