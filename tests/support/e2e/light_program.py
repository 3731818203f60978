"""A program that uses the client alone, as on Linux, macOS or Windows: `light_program.py PLATFORM STEP ARGUMENT...`.

Linux cannot be another system. So this hides the modules and names that the other system lacks, changes `sys.platform`,
and fails if /proc, /sys or /dev/shm is opened. The libraries stay Linux's, and are imported before that.
"""

from __future__ import annotations

import asyncio
import contextlib
import importlib
import json
import logging
import os
import pickle
import socket
import struct
import sys
from functools import partial
from pathlib import Path

# By module: the beginnings of the names to hide.
LINUX_ONLY = {
    "os": "sched_ memfd_ O_PATH O_TMPFILE O_DIRECT O_NOATIME posix_fa getxattr setxattr listxattr RWF_ fdatasync pipe2 "
    "splice copy_file_range eventfd pidfd_",
    "socket": "SO_PEERCRED MSG_NOSIGNAL MSG_CMSG_CLOEXEC TCP_KEEPIDLE TCP_USER_TIMEOUT TCP_CORK TCP_QUICKACK",
    "mmap": "MADV_HUGEPAGE MAP_POPULATE",
    "time": "CLOCK_BOOTTIME",
}
UNIX_ONLY = {
    "os": "fork register_at_fork pread pwrite readv writev sendfile getuid geteuid getgid getegid getgroups uname "
    "sysconf statvfs fstatvfs chown fchown fchmod killpg getloadavg mkfifo O_CLOEXEC O_NOFOLLOW O_DIRECTORY O_NONBLOCK",
    "socket": "AF_UNIX CMSG_ SCM_RIGHTS MSG_DONTWAIT SO_REUSEPORT",
    "mmap": "MADV_ PROT_ MAP_",
    "signal": "SIGPIPE SIGKILL SIGHUP SIGUSR SIGALRM pthread_",
    "_signal": "SIGPIPE SIGKILL SIGHUP SIGUSR SIGALRM pthread_",
    "time": "clock_gettime CLOCK_",
}
UNIX_MODULES = ("fcntl", "pwd", "grp", "resource", "termios", "syslog")
# These look at the platform when they are imported, and would load what only the real one has.
PRELOADED = "asyncio.unix_events ctypes fsspec.asyn getpass google.protobuf.message google_crc32c grpc.aio mimetypes "
PRELOADED += "msgspec multiprocessing.connection shutil ssl subprocess tempfile urllib.request uuid zipfile zoneinfo"
DATA = bytes(range(256)) * 12_000  # three blocks
HUGE_BYTES = 32 << 20  # from this size on, Linux is asked for huge pages
PROPERTIES = {"alluxio.user.block.size.bytes.default": "1MB"}
linux_paths: list[str] = []


def set_windows_option(connection: socket.socket, level: int, option: int, value: int | bytes) -> None:
    """Windows' `struct linger` has two shorts, which Linux would refuse."""
    if (level, option) == (socket.SOL_SOCKET, socket.SO_LINGER):
        value = struct.pack("ii", *struct.unpack("HH", value))
    socket.SocketType.setsockopt(connection, level, option, value)


def pretend(platform: str) -> None:
    for name in PRELOADED.split():
        importlib.import_module(name)
    asyncio.get_event_loop_policy()
    socket.socketpair = partial(socket.socketpair, socket.AF_UNIX)  # for asyncio; Windows has its own
    for hidden in (LINUX_ONLY, UNIX_ONLY) if platform == "win32" else (LINUX_ONLY,):
        for name, beginnings in hidden.items():
            module = importlib.import_module(name)
            for attribute in [each for each in vars(module) if each.startswith(tuple(beginnings.split()))]:
                delattr(module, attribute)
    os.process_cpu_count = os.cpu_count  # as Python 3.13 defines it without sched_getaffinity
    if platform == "win32":
        sys.modules.update(dict.fromkeys(UNIX_MODULES))
        os.environ["USERNAME"] = "root"
        socket.socket.setsockopt = set_windows_option
    sys.platform = platform

    def note(event: str, arguments: tuple) -> None:
        if event in ("open", "os.scandir", "os.listdir") and str(arguments[0]).startswith(
            ("/proc", "/sys", "/dev/shm")
        ):
            linux_paths.append(str(arguments[0]))
        if event == "ctypes.dlopen" and arguments[0] is None and platform == "win32":
            raise TypeError("Windows cannot open the program itself as a library")

    sys.addaudithook(note)


def work(properties: dict[str, str]) -> None:
    """Read and write in every way that has code of its own."""
    import fsspec

    from pyalluxio import AsyncFileSystem, FileSystem

    top = f"/{sys.platform}"
    # As in a site file that is shared with servers.
    properties |= {"alluxio.worker.tieredstore.level0.dirs.quota": "${alluxio.worker.ramdisk.size}"}
    with FileSystem(properties=properties) as fs:
        fs.create_directory(top)
        with fs.open(f"{top}/large", "wb", write_type="CACHE_THROUGH") as file:
            file.write(DATA)
        with fs.open(f"{top}/large") as file:
            assert file.read() == DATA and file.pread(1_048_570, 12) == DATA[1_048_570:][:12]
        fs.write_bytes(f"{top}-huge", bytes(HUGE_BYTES), write_type="MUST_CACHE", block_size_bytes=HUGE_BYTES)
        assert fs.read_bytes(f"{top}-huge") == bytes(HUGE_BYTES)
        small = {f"{top}/small/{number}": b"%d" % number for number in range(20)}
        fs.write_many(small, recursive=True)
        assert list(fs.read_many(list(small))) == list(small.values())
        with fs.prefetch(list(small)):
            assert [fs.read_bytes(path) for path in small] == list(small.values())
        fs.get(top, "down", recursive=True)
        fs.put("down", f"{top}/up", recursive=True)
        fs.copy(f"{top}/up/large", f"{top}/copy")
        assert Path("down/large").read_bytes() == fs.read_bytes(f"{top}/copy") == DATA
        with pickle.loads(pickle.dumps(fs)) as again:
            assert again.read_bytes(f"{top}/up/small/7") == b"7"

    with fsspec.open(f"alluxio://{top}/text", "wt", **properties) as file:
        file.write("hello")
    alluxio = fsspec.filesystem("alluxio", **properties)
    alluxio.get(f"{top}/text", "text")
    alluxio.put("text", f"{top}/text2")
    alluxio.mv(f"{top}/text2", f"{top}/text3")
    assert list(alluxio.cat(f"{top}/text*").values()) == [b"hello"] * 2

    async def on_own_loop() -> bytes:
        async with await AsyncFileSystem.connect(properties=properties) as fs:
            return await fs.read_bytes(f"{top}/large")

    assert asyncio.run(on_own_loop()) == DATA
    print("done")


def forked(properties: dict[str, str]) -> None:
    """Read in a forked child, as a DataLoader does, and in its parent afterwards."""
    from pyalluxio import FileSystem
    from pyalluxio.errors import FailedPrecondition

    with FileSystem(properties=properties) as fs:
        fs.write_bytes("/forked", b"content", overwrite=True)
        if not (child := os.fork()):
            try:
                print(fs.read_bytes("/forked").decode(), flush=True)
            except FailedPrecondition as error:
                print(error, flush=True)
            finally:
                os._exit(0)
        os.waitpid(child, 0)
        assert fs.read_bytes("/forked") == b"content"


def read(properties: dict[str, str], path: str) -> None:
    from pyalluxio import FileSystem
    from pyalluxio.errors import Unavailable

    with contextlib.suppress(Unavailable), FileSystem(properties=properties) as fs:
        print(fs.read_bytes(path).decode())


def main() -> None:
    platform, step, properties, *arguments = sys.argv[1:]
    logging.basicConfig(stream=sys.stdout, format="%(message)s")
    if platform != "linux":
        pretend(platform)
    {"work": work, "forked": forked, "read": read}[step](PROPERTIES | json.loads(properties), *arguments)
    assert not linux_paths, linux_paths


if __name__ == "__main__":
    main()
