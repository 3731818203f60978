"""Errors of the client as Python programs expect them: classes, numbers, file names, and passing between processes."""

from __future__ import annotations

import asyncio
import errno
import os
import pickle
from collections.abc import Awaitable, Callable
from pathlib import Path, PurePosixPath
from typing import Any

import pytest

from pyalluxio import errors
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.read.file_reader import FileReplaced
from pyalluxio.errors import AlluxioError
from tests.support.client.small_cluster import small_cluster

TEXT = 'Path "/f" does not exist.'
OF_PYTHON = {
    errors.NotFound: (FileNotFoundError, errno.ENOENT),
    errors.AlreadyExists: (FileExistsError, errno.EEXIST),
    errors.PermissionDenied: (PermissionError, errno.EACCES),
    errors.DeadlineExceeded: (TimeoutError, errno.ETIMEDOUT),
    errors.IsDirectory: (IsADirectoryError, errno.EISDIR),
    errors.NotDirectory: (NotADirectoryError, errno.ENOTDIR),
}


def all_classes(base: type[AlluxioError] = AlluxioError) -> list[type[AlluxioError]]:
    return [base, *(found for below in base.__subclasses__() for found in all_classes(below))]


@pytest.mark.parametrize("kind", OF_PYTHON)
def test_errors_are_those_of_python(kind: type[AlluxioError]) -> None:
    """`except FileNotFoundError` is what a program has already, and it may log `error.strerror`."""
    of_python, number = OF_PYTHON[kind]
    error = kind(TEXT)
    assert isinstance(error, of_python)
    assert isinstance(error, AlluxioError)
    assert (error.errno, error.strerror, error.filename) == (number, TEXT, None)
    assert (str(error), error.args) == (TEXT, (TEXT,))
    assert (str(kind()), str(kind("a", "b"))) == ("", "('a', 'b')"), "as before they were errors of Python, too"


@pytest.mark.parametrize("kind", all_classes())
def test_errors_pass_between_processes(kind: type[AlluxioError]) -> None:
    """An error in a worker process that cannot be unpickled leaves the pool waiting."""
    error = kind.__new__(kind)
    Exception.__init__(error, TEXT)
    error.add_note("request 17")
    if isinstance(error, OSError):
        error.filename = "/f"
    copy = pickle.loads(pickle.dumps(error))
    assert type(copy) is kind
    assert (str(copy), copy.args, copy.__notes__) == (TEXT, (TEXT,), ["request 17"])
    assert getattr(copy, "filename", None) == ("/f" if isinstance(error, OSError) else None)


@pytest.mark.parametrize(
    ("kind", "text"),
    [
        (errors.NothingStored, 'Path "/f" does not exist. Nothing was stored.'),
        (errors.NotFound, 'Path "/Nothing was stored." does not exist.'),
        (errors.PublishedElsewhere, '"/f" is being stored by another worker. If that one has failed, write it again.'),
        (errors.NotFound, 'Path "/is being stored by another worker" does not exist.'),
        (errors.FileReplaced, str(errors.FileReplaced.at("/f", 7))),
        (errors.UnlistedBlock, "Block 1 does not belong to its file: ask the master for a new block first."),
        (errors.TooManyOpenFiles, "Block file /b: this worker has too many open files; raise `ulimit -n`."),
        (errors.TooManyOpenFiles, "java.io.FileNotFoundException: /b (Too many open files)"),
        (errors.MethodNotFound, "Method not found: alluxio.grpc.file.FileSystemMasterClientService/Exists"),
        (errors.ConnectionRefused, "Cannot reach [::1]:1: Connection refused"),
        (errors.ConnectionDropped, "Cannot reach m:1: Socket closed"),
        (errors.OutOfSockets, "Cannot reach m:1: Too many open files"),
        (errors.Unreachable, "Cannot reach refused:1: it does not answer"),
        (errors.Unavailable, "Failed after 3 attempts in 1 s: Cannot reach m:1: Connection refused"),
    ],
)
def test_the_texts_of_released_servers_become_classes(kind: type[AlluxioError], text: str) -> None:
    """With other words, a writer in a mixed cluster would give up, or repeat a write that may have been stored."""
    error = errors.from_status(kind.status, text)
    assert (type(error), str(error)) == (kind, text)


def test_the_reports_of_failed_uploads_become_classes() -> None:
    """The leader would repeat a refused upload, or not list a file whose only copy is damaged."""
    reports = {
        "Block 1 is damaged, and neither another worker nor the under storage has a good copy.": errors.NoGoodCopy,
        "S3 denies access to data/f.": errors.UfsAccessDenied,
        "The under storage is unavailable. S3 denies access to data.": errors.Unknown,
    }
    assert {text: type(errors.from_report(text)) for text in reports} == reports


def test_a_reworded_error_still_names_its_server() -> None:
    """A writer waits for a restart only if it is its own worker that cannot be reached."""
    error = errors.reworded(errors.unreachable("[::1]:1", "Connection refused"), "Cannot write /f.")
    assert isinstance(error, errors.ConnectionRefused)
    assert error.address == "[::1]:1"


def test_the_text_is_made_once() -> None:
    """A constructor that adds to the text must not add to it again in the other process."""
    for error in (errors.AccessDenied("user=a"), errors.Busy()):
        assert str(pickle.loads(pickle.dumps(error))) == str(error)
    assert issubclass(FileReplaced, AlluxioError)


Call = Callable[[AsyncFileSystem], Awaitable[object]]
CALLS: dict[str, tuple[type[OSError], str, str | None, Call]] = {
    "read nothing": (FileNotFoundError, "/no", None, lambda fs: fs.open_file("/no")),
    "list nothing": (FileNotFoundError, "/no", None, lambda fs: fs.list_status("/no")),
    "write again": (FileExistsError, "/f", None, lambda fs: fs.write_bytes("/f", b"")),
    "replace a directory": (IsADirectoryError, "/d", None, lambda fs: fs.write_bytes("/d", b"", overwrite=True)),
    "read a directory": (IsADirectoryError, "/d", None, lambda fs: fs.read_bytes("/d")),
    "write below a file": (NotADirectoryError, "/f/a/b", None, lambda fs: fs.write_bytes("/f/a/b", b"")),
    "read below a file": (NotADirectoryError, "/f/a", None, lambda fs: fs.open_file("/f/a")),
    "make below a file": (NotADirectoryError, "/f/a", None, lambda fs: fs.create_directory("/f/a")),
    "rename nothing": (FileNotFoundError, "/no", "/new", lambda fs: fs.rename("/no", "/new")),
}


@pytest.mark.parametrize("name", CALLS)
async def test_errors_name_the_path_of_the_call(name: str) -> None:
    """A program that reports `error.filename` printed None."""
    kind, path, other, call = CALLS[name]
    async with small_cluster() as cluster:
        await cluster.fs.write_bytes("/f", b"x", write_type="MUST_CACHE")
        await cluster.fs.create_directory("/d")
        with pytest.raises(kind) as raised:
            await call(cluster.fs)
        assert isinstance(raised.value, AlluxioError)
        assert (raised.value.filename, raised.value.filename2) == (path, other)


async def test_an_evicted_block_does_not_end_short_circuit() -> None:
    """The worker's "not found" is a FileNotFoundError, too, but says nothing about the files of this host."""
    async with small_cluster(own_host="127.0.0.1") as cluster:
        worker = cluster.workers[0]
        await cluster.fs.write_bytes("/f", b"data", write_type="THROUGH")
        cluster.names.files["/f"].persistenceState = "PERSISTED"
        status = await cluster.fs.get_status("/f")
        worker.blocks[status.blocks[0].block_id] = b"data"
        assert await cluster.fs.read_bytes("/f") == b"data"
        assert cluster.fs._context.no_short_circuit == set()


async def test_too_many_open_files_do_not_end_short_circuit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A program that has 1024 files open for a moment would read everything through the network from then on."""
    block, os_open = tmp_path / "block", os.open

    def full(path: Any, *args: Any, **options: Any) -> int:
        if path == str(block):
            raise OSError(errno.EMFILE, os.strerror(errno.EMFILE), path)
        return os_open(path, *args, **options)

    async with small_cluster(own_host="127.0.0.1") as cluster:
        worker = cluster.workers[0]
        await cluster.fs.write_bytes("/f", b"data", write_type="THROUGH")
        block_id = cluster.names.files["/f"].blockIds[0]
        block.write_bytes(b"data")
        worker.blocks[block_id], worker.local_files[block_id] = b"data", block
        monkeypatch.setattr(os, "open", full)
        assert await cluster.fs.read_bytes("/f") == b"data"
        monkeypatch.undo()
        streams = len(worker.reads)
        assert await cluster.fs.read_bytes("/f") == b"data"
        assert len(worker.reads) == streams


async def test_paths_may_be_path_objects() -> None:
    async with small_cluster() as cluster:
        folder = PurePosixPath("/a")
        await cluster.fs.create_directory(folder)
        await cluster.fs.write_bytes(folder / "f", b"x", write_type="MUST_CACHE")
        assert await cluster.fs.exists(folder / "f")
        assert [one.path for one in await cluster.fs.list_status(folder)] == ["/a/f"]
        assert await asyncio.wait_for(cluster.fs.read_bytes(folder / "f"), 30) == b"x"
