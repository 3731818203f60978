"""gRPC in forked processes: harmless in those that do not use it, loaded again in those that do.

A fork copies the locks and queues of gRPC's library, but not its threads. So nothing that began before can continue,
and a new channel would wait for ever. A second copy of the library starts from nothing. The dynamic linker loads one
only from another file, so the child makes that in memory.

Nothing plainer keeps forked children working, and PyTorch's DataLoader forks by default: gRPC's own support for forks
crashes them. The copy relies on how grpcio is built, though. If its core is a shared library of its own, as in the
packages of conda-forge, both copies would use the same core, where even a test may wait for a lock for ever, with the
interpreter's lock held. So such a build is refused, and any other copy is tested before it connects to a server.
"""

from __future__ import annotations

import contextlib
import gc
import importlib
import mmap
import os
import socket
import sys
import tempfile
import threading
from concurrent.futures import Future, wait
from importlib.machinery import ExtensionFileLoader, ModuleSpec
from typing import Any
from weakref import ref

from grpc import __version__ as _VERSION  # noqa: N812

from pyalluxio.errors import FailedPrecondition
from pyalluxio.runtime import system_calls
from pyalluxio.runtime.forks import ProcessLock
from pyalluxio.runtime.portable import IS_LINUX, at_fork
from pyalluxio.wire.auth import tls

_LIBRARY = "grpc._cython.cygrpc"
# The modules of a client that import gRPC, in the order of their imports.
_USERS = (
    "pyalluxio.wire.status",
    "pyalluxio.wire.auth.tls",
    "pyalluxio.wire.client.moved_server",
    "pyalluxio.wire.client.channel",
)
# The test of a copy takes some milliseconds. The limit leaves room for an overloaded machine.
CHECK_TIMEOUT_S = 20.0
_CHECK_CALL_S = 0.005

_loaded_in = os.getpid()
_loading = ProcessLock()
_failure: Exception | None = None  # why there is no working copy; children of this process cannot make one either
_library_file: str | None = None
# Freeing what belongs to the earlier copy would call it, and it may wait for a thread that is not here.
_kept: list[object] = []
_channels: set[ref[object]] = set()
_of_forks: list[list[object]] = []  # the channels at each fork that is under way, or that led to this process


def _leave_inherited_calls() -> None:
    """Let the end of this process cancel no calls of its parent: their library's locks may be held for ever."""
    for name, module in list(sys.modules.items()):
        if name.startswith("grpc.aio."):
            for found in vars(module).values():
                if isinstance(found, type) and found.__module__ == name and "__del__" in vars(found):
                    found.__del__ = _do_nothing  # type: ignore[attr-defined]


def _do_nothing(_: object) -> None:
    return


at_fork(after_in_child=_leave_inherited_calls)


def keep(inherited: object) -> None:
    """Never free something that uses the parent's copy of gRPC."""
    _kept.append(inherited)


def keep_in_children(channel: object) -> None:
    """Never free a channel in forked children, whatever the program does there.

    With the last one gRPC ends its asyncio part, and waits for its thread: in a child, for ever.
    """
    _channels.add(ref(channel, _channels.discard))


def adopt_unused() -> None:
    """Use the inherited gRPC, which saves a copy. The parent must have imported it only: that starts nothing."""
    global _loaded_in
    _loaded_in = os.getpid()


def load_again() -> None:
    """Give this process a gRPC that works, if it was forked from one that had loaded it.

    Raises:   FailedPrecondition: gRPC cannot be loaded again, or its new copy does not work.
    """
    global _loaded_in, _failure
    if _loaded_in != os.getpid():
        if not IS_LINUX:
            raise FailedPrecondition(
                "This process was forked from one that had loaded gRPC, which works only on Linux. Start processes by "
                "spawn or forkserver instead of fork."
            )
        with _loading:
            if _loaded_in != os.getpid():
                try:
                    if _failure is None:
                        _load_copy()
                        _check_copy()
                except Exception as error:  # an unknown grpcio may fail in any way
                    _failure = error
                _loaded_in = os.getpid()
    if _failure is not None:
        raise FailedPrecondition(
            f"This process was forked from one that had loaded grpcio {_VERSION}, and cannot load a working copy of it "
            f"({type(_failure).__name__}: {_failure}). Start processes by spawn or forkserver instead of fork, or "
            "install grpcio's wheel from PyPI."
        ) from _failure


def _load_copy() -> None:
    global _library_file
    _library_file = _library_file or sys.modules[_LIBRARY].__file__
    if _library_file is None:
        raise ImportError(f"{_LIBRARY} has no file")
    if _has_shared_core(_library_file):
        raise ImportError("its core is the shared library libgrpc")
    finder = _InMemory(_library_file)
    keep([sys.modules.pop(name) for name in list(sys.modules) if name == "grpc" or name.startswith("grpc.")])
    sys.meta_path.insert(0, finder)
    try:
        importlib.import_module("grpc.aio")
    finally:
        sys.meta_path.remove(finder)
    for name in _USERS:
        if name in sys.modules:
            importlib.reload(sys.modules[name])  # in place: what has imported from it uses the new gRPC, too


def _has_shared_core(file: str) -> bool:
    with open(file, "rb") as library, mmap.mmap(library.fileno(), 0, access=mmap.ACCESS_READ) as content:  # noqa: PTH123
        return content.find(b"libgrpc.so.") >= 0  # among the names of the libraries that it needs


def _check_copy() -> None:
    """Raise TimeoutError unless the threads of the new copy run.

    The test is a call to a socket of this process that never answers: gRPC has to connect to it, and to end the call at
    its deadline. A broken copy may block anywhere, so the call has a thread of its own.
    """
    fresh = importlib.import_module("grpc")
    ended: Future[None] = Future()

    def call(listener: socket.socket) -> None:
        try:
            target = f"unix-abstract:{listener.getsockname()[1:].decode()}"
            channel = tls.connect(target, [("grpc.enable_http_proxy", 0)], None)  # it uses the new copy
            keep(channel)
            with channel:
                # On a busy machine a call may end before it has connected. Closing the listener ends the loop.
                while not _has_caller(listener):
                    with contextlib.suppress(fresh.RpcError):
                        channel.unary_unary("/self/check")(b"", timeout=_CHECK_CALL_S, wait_for_ready=True)
            ended.set_result(None)
        except Exception as error:
            ended.set_exception(error)

    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind("")  # the kernel chooses an unused abstract name
        listener.listen()
        listener.setblocking(False)
        threading.Thread(target=call, args=(listener,), name="pyalluxio-grpc-check", daemon=True).start()
        if not wait([ended], CHECK_TIMEOUT_S).done:
            raise TimeoutError(f"a test call did not end within {CHECK_TIMEOUT_S:g} s")
        ended.result()


def _has_caller(listener: socket.socket) -> bool:
    try:
        listener.accept()[0].close()
    except BlockingIOError:
        return False
    return True


# Objects in cycles are freed only by the garbage collector, which then leaves alone what was there before the fork.
at_fork(
    before=lambda: _of_forks.append([channel() for channel in list(_channels)]),
    after_in_parent=lambda: _of_forks.pop(),
    after_in_child=gc.freeze,
)


class _InMemory:
    """Finds gRPC's library in a copy of its file, for `sys.meta_path`."""

    def __init__(self, file: str) -> None:
        # It stays open: its number is part of its name, by which the linker recognises what it has loaded.
        try:
            descriptor = system_calls.memfd_create("cygrpc")
        except OSError:  # a client also runs on systems without it
            with tempfile.TemporaryFile() as unnamed:
                descriptor = os.dup(unnamed.fileno())
        with open(file, "rb") as source:  # noqa: PTH123 - only its descriptor is used
            size = os.fstat(source.fileno()).st_size
            copied = 0
            while copied < size:
                copied += os.sendfile(descriptor, source.fileno(), copied, size - copied)
        self._path = f"/proc/self/fd/{descriptor}"

    def find_spec(self, name: str, path: Any, target: Any = None) -> ModuleSpec | None:
        if name != _LIBRARY:
            return None
        return ModuleSpec(name, ExtensionFileLoader(name, self._path), origin=self._path)
