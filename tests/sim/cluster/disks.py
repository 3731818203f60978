"""The disks of workers, and the descriptors of all processes, at the level of system calls.

The bytes lie in a temporary folder, so that links, modes, locks and deleted open files behave as in the kernel. The
simulation decides everything else: the size of a disk, which calls fail, what is in the page cache, and when the
threads of a disk run. Descriptors are numbers of its own, so that each belongs to one simulated process.
"""

from __future__ import annotations

import errno
import fcntl
import itertools
import os
import re
import shutil
from collections.abc import Callable
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

from pyalluxio.wire.blocks import checksums
from tests.sim.checker import Violation
from tests.sim.cluster.process import Process, current
from tests.sim.cluster.system import EPOCH_S, UPTIME_S

if TYPE_CHECKING:
    from tests.sim.cluster.cluster import Cluster

# Above every real descriptor: a system call that is not simulated fails with EBADF, and touches no file of the test.
FIRST_DESCRIPTOR = 1 << 24
SIZE_BYTES = 1 << 30
_TEMPORARY_BLOCK = re.compile(r"/(?:\.tmp_blocks/.*-|\.new-.*-|\.partial/)(\d+)[^/]*$")
# Ways that partial blocks have to take in some run.
PAGES_OPENED, PAGES_DELETED = "path: cached pages are opened again", "path: a partial block is deleted"


class WorkerDisk:
    """The disk of one worker, which outlives its processes."""

    def __init__(self, path: Path, *, is_in_memory: bool) -> None:
        self.path = path
        self.is_in_memory = is_in_memory
        self.room_bytes = SIZE_BYTES  # what other programs leave for the worker
        self.is_away = False  # nothing on it can be opened
        self._folder = path / "alluxioworker"
        self._block_ids: frozenset[int] | None = None
        path.mkdir()

    def block_ids(self) -> frozenset[int]:
        if self._block_ids is None:
            names = os.listdir(self._folder) if self._folder.is_dir() else ()  # noqa: PTH208 - faster
            self._block_ids = frozenset(int(name) for name in names if name.isdigit())
        return self._block_ids

    def block(self, block_id: int) -> bytes:
        """Return the content of a block. Its file is longer if an append has extended it."""
        with (self._folder / str(block_id)).open("rb") as file:
            record = self._folder / checksums.FOLDER / str(block_id)
            if record.is_symlink() or record.exists():
                stored = bytes.fromhex(str(record.readlink())) if record.is_symlink() else record.read_bytes()
                if (known := checksums.Checksums.of_record(stored)) is not None:
                    return file.read(known.length_bytes)
            return file.read()

    def overwrite(self, block_id: int, offset: int, data: bytes) -> None:
        """Change bytes of a block as a failing disk does: its file's times and attributes stay."""
        path = self._folder / str(block_id)
        before = path.stat()
        with path.open("r+b") as file:
            file.seek(offset)
            file.write(data)
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))

    def temporary_files(self) -> list[str]:
        return [file.name for file in self._unfinished()]

    def _unfinished(self) -> list[Path]:
        return [*self._folder.glob(".tmp_blocks/*/*"), *self._folder.glob(".new-*")]

    def partial_ids(self) -> set[int]:
        return {int(file.stem) for file in self._folder.glob(".partial/*")}

    def used_bytes(self) -> int:
        """Return the size of all files. The holes of partial blocks count, as on a file system that has none."""
        files = [*self._folder.glob("[0-9]*"), *self._unfinished(), *self._folder.glob(".partial/*")]
        return sum(file.stat().st_size for file in files)

    def free_bytes(self) -> int:
        return SIZE_BYTES if self.room_bytes == SIZE_BYTES else max(0, self.room_bytes - self.used_bytes())

    def names_changed(self) -> None:
        self._block_ids = None

    def wipe(self) -> None:
        shutil.rmtree(self._folder, ignore_errors=True)
        self.names_changed()


class Disks:
    """All disks of a cluster, each in a folder below `root`."""

    def __init__(self, cluster: Cluster, root: Path) -> None:
        self._cluster = cluster
        self._root = root
        self._numbers = itertools.count(FIRST_DESCRIPTOR)
        self.by_host: dict[str, WorkerDisk] = {}

    def add(self, host: str, *, is_in_memory: bool) -> WorkerDisk:
        disk = self.by_host[host] = WorkerDisk(self._root / host, is_in_memory=is_in_memory)
        return disk

    def of(self, path: str) -> WorkerDisk:
        """Return the disk of a path; a process only sees that of its own host."""
        disk = self.by_host.get(current().host)
        if disk is None or not str(path).startswith(str(disk.path)):
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), path)
        return disk

    def close_files(self, process: Process) -> None:
        while process.files:
            os.close(process.files.popitem()[1][0])

    # --- what the product calls --------------------------------------------------------------------------------------

    def system_calls(self) -> dict[str, Any]:
        """Return the replacements for names in `os`."""
        return {
            **{
                name: partial(self._on_descriptor, getattr(os, name))
                for name in ("pread", "lseek", "fstat", "fchmod", "ftruncate", "getxattr")
            },
            **{name: partial(self._change_name, getattr(os, name)) for name in ("unlink", "rename", "link")},
            "open": self._open,
            "close": self._close,
            "fsync": lambda descriptor: None,  # nothing is lost without it
            "pwrite": self._pwrite,
            "preadv": self._preadv,
            "RWF_NOWAIT": True,  # or the C library would be asked
            "scandir": self._scandir,
            "statvfs": self._statvfs,
        }

    def flock(self, descriptor: int, operation: int) -> None:
        self._on_descriptor(fcntl.flock, descriptor, operation)

    def disk_usage(self, path: str) -> SimpleNamespace:
        return SimpleNamespace(free=self.of(path).free_bytes())

    def file_system_type(self, path: str) -> str:
        return "tmpfs" if self.of(path).is_in_memory else "ext4"

    def _file(self, descriptor: int) -> tuple[int, str]:
        process = current()
        if descriptor not in process.files:
            self._cluster.fail(Violation(f"{process.name} uses a descriptor that it has closed"), process.name)
            raise OSError(errno.EBADF, os.strerror(errno.EBADF))
        return process.files[descriptor]

    def _on_descriptor(self, function: Callable[..., Any], descriptor: int, *arguments: Any) -> Any:
        return function(self._file(descriptor)[0], *arguments)

    def _require_descriptor(self, path: str) -> None:
        if not current().has_free_descriptors:
            self._cluster.count("fault: no descriptor for a file")
            raise OSError(errno.EMFILE, os.strerror(errno.EMFILE), path)

    def _open(self, path: str, flags: int, mode: int = 0o777) -> int:
        if self.of(path).is_away:
            raise OSError(errno.EIO, os.strerror(errno.EIO), path)
        self._require_descriptor(path)
        descriptor = next(self._numbers)
        current().files[descriptor] = os.open(path, flags, mode), path
        if flags & os.O_CREAT and (temporary := _TEMPORARY_BLOCK.search(str(path))):
            self._cluster.damage.block_begun(int(temporary[1]))
        if not flags & os.O_CREAT and "/.partial/" in str(path):
            self._cluster.count(PAGES_OPENED)
        if current().name != current().host:
            self._cluster.count("path: a client opens a block file")
        return descriptor

    def _close(self, descriptor: int) -> None:
        self._on_descriptor(os.close, descriptor)
        del current().files[descriptor]

    def _scandir(self, path: str) -> Any:
        self._require_descriptor(path)
        with os.scandir(path) as entries:
            return nullcontext(sorted(entries, key=lambda entry: entry.name))

    def _pwrite(self, descriptor: int, data: bytes | memoryview, offset: int) -> int:
        real, path = self._file(descriptor)
        free_bytes = self.of(path).free_bytes()
        if not free_bytes:
            self._cluster.count("fault: write to a full disk")
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        return os.pwrite(real, memoryview(data)[:free_bytes], offset)

    def _preadv(self, descriptor: int, buffers: list[Any], offset: int, flags: int = 0) -> int:
        if flags and current().rng.random() < 0.5:  # with RWF_NOWAIT, and not in the page cache
            raise BlockingIOError(errno.EAGAIN, os.strerror(errno.EAGAIN))
        return self._on_descriptor(os.preadv, descriptor, buffers, offset)

    def _statvfs(self, path: str) -> SimpleNamespace:
        return SimpleNamespace(f_frsize=1, f_blocks=SIZE_BYTES, f_bavail=self.of(path).free_bytes())

    def _change_name(self, function: Callable[..., None], *paths: str, **options: Any) -> None:
        disk = self.of(paths[-1])
        function(*paths, **options)
        if "/.partial/" in str(paths[-1]):
            self._cluster.count(PAGES_DELETED)
        if (name := Path(paths[-1]).name).isdigit():
            self._cluster.trace(current().name, f"{function.__name__} block {name}")
            if function is not os.unlink:  # a worker that starts orders its blocks by this time
                os.utime(paths[-1], (EPOCH_S + UPTIME_S + self._cluster.now_s,) * 2)
            disk.names_changed()
            self._cluster.data_changed()
            if function is not os.unlink and int(name) in disk.block_ids():
                self._cluster.guarded(self._cluster.damage.replicated, disk, int(name))


class SimThreads:
    """In the place of a disk's pool of threads: each call is a later step. A single thread keeps their order."""

    have_ended = False

    def __init__(self, name: str, size_max: int, backlog: object) -> None:
        self._is_single = size_max == 1
        self._last_s = 0.0

    def put(self, run: Any, user: str = "") -> None:
        process = current()
        now_s = process.cluster.now_s
        begin_s = max(now_s, self._last_s + 1e-6) if self._is_single else now_s
        self._last_s = begin_s + process.thread_delay_s()
        process.later(self._last_s - now_s, run)

    def close(self) -> None:
        pass

    def join(self, timeout_s: float) -> None:
        pass
