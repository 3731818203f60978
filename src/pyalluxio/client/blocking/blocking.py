"""The file system for synchronous programs: blocking calls, and files that behave like Python's own.

    with pyalluxio.FileSystem() as fs:
        with fs.open("/a/b", "wb", recursive=True) as file:
            file.write(b"hello")
        with fs.open("/a/b") as file:
            print(file.read(5))

Any thread may call. It reads cached bytes itself; one event loop on its own thread does all other work.
"""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import io
import os
import weakref
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, Concatenate, Literal, NamedTuple, ParamSpec, Protocol, TypeVar, Unpack, overload

from pyalluxio.client.admin.auth import Auth
from pyalluxio.client.admin.jobs import Jobs
from pyalluxio.client.admin.quotas import Quotas
from pyalluxio.client.append.files import AppendedText, AppendingFile, flush_unclosed
from pyalluxio.client.arguments import (
    OpenAppendArguments,
    OpenArguments,
    OpenWriteArguments,
    ReadArguments,
    WriteArguments,
)
from pyalluxio.client.blocking.blocking_files import (
    BufferedFile,
    FileReader,
    FileWriter,
    TextFile,
    WritableFile,
    open_mode,
)
from pyalluxio.client.blocking.session import Session, SharedLoop
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.path_calls import StrPath
from pyalluxio.client.tracebacks import end_at_caller
from pyalluxio.client.write.unclosed import end_unclosed
from pyalluxio.errors import InvalidArgument
from pyalluxio.runtime.forks import ProcessLock
from pyalluxio.wire.client import grpc_after_fork

if TYPE_CHECKING:
    from pyalluxio.client.read.announcements import Announcement, PrefetchingSampler
    from pyalluxio.client.write.file_writer import AsyncFileWriter
    from pyalluxio.conf import Configuration

P = ParamSpec("P")
R = TypeVar("R")
Core = TypeVar("Core")
Core_co = TypeVar("Core_co", covariant=True)


class _Blocking(Protocol[Core_co]):
    """The blocking form of an object whose methods are coroutines."""

    @property
    def _core(self) -> Core_co: ...

    def _run(self, work: Coroutine[Any, Any, R], /) -> R: ...


def _blocking(
    method: Callable[Concatenate[Core, P], Coroutine[Any, Any, R]],
) -> Callable[Concatenate[_Blocking[Core], P], R]:
    """Return the blocking form of a method, with its name, signature and documentation."""

    def call(self: _Blocking[Core], /, *args: P.args, **kwargs: P.kwargs) -> R:
        return self._run(method(self._core, *args, **kwargs))

    owners = {part.__module__: f"Blocking{part.__name__}" for part in (Jobs, Auth, Quotas)}
    owner = owners.get(method.__module__, "FileSystem")
    call.__name__, call.__qualname__, call.__doc__ = method.__name__, f"{owner}.{method.__name__}", method.__doc__
    call.__wrapped__ = method  # type: ignore[attr-defined]  # help() and editors show the signature
    return call


def _iterating(
    method: Callable[Concatenate[AsyncFileSystem, P], AsyncIterator[R]],
    in_pages: Callable[Concatenate[AsyncFileSystem, P], AsyncIterator[list[R]]] | None = None,
) -> Callable[Concatenate[FileSystem, P], Iterator[R]]:
    """Return the blocking form of a method that yields.

    in_pages  yields the same, many at a time: each step to the loop's thread and back takes longer than a small result
    """

    async def one_by_one(core: AsyncFileSystem, /, *args: P.args, **kwargs: P.kwargs) -> AsyncIterator[list[R]]:
        async with contextlib.aclosing(method(core, *args, **kwargs)) as found:  # type: ignore[type-var]
            async for one in found:
                yield [one]

    pages = in_pages or one_by_one

    def call(self: FileSystem, /, *args: P.args, **kwargs: P.kwargs) -> Iterator[R]:
        session, found = self._session, pages(self._core, *args, **kwargs)

        async def next_page() -> list[R] | None:
            return await anext(found, None)

        try:
            while (page := session.run(next_page())) is not None:
                yield from page
        finally:
            if not session.is_closed:
                session.run(found.aclose())  # type: ignore[attr-defined]

    call.__name__, call.__qualname__, call.__doc__ = method.__name__, f"FileSystem.{method.__name__}", method.__doc__
    call.__wrapped__ = method  # type: ignore[attr-defined]
    return call


# When a program ends, daemon threads stop before files are finalized, and closing a file would then never return.
_OPEN: weakref.WeakSet[FileSystem] = weakref.WeakSet()


@atexit.register
def _close_all() -> None:
    end_unclosed()
    flush_unclosed()
    for one in list(_OPEN):
        one.close()


class _Connection(NamedTuple):
    """What one process has of a file system."""

    session: Session
    core: AsyncFileSystem

    @classmethod
    def to(cls, target: str, **wanted: Any) -> _Connection:
        session = Session()
        return cls(session, session.run(AsyncFileSystem.connect(target, **wanted)))

    @property
    def is_inherited(self) -> bool:
        """Whether it belongs to the process that this one was forked from. One that was closed there stays closed."""
        return self.session.is_inherited and not self.session.is_ended


_connecting = ProcessLock()


def _not_connected(kind: type[FileSystem], wanted: dict[str, Any]) -> FileSystem:
    fs = kind.__new__(kind)
    fs._wanted, fs._connection = wanted, None
    return fs


@end_at_caller
class FileSystem:
    """A cluster as a file system; see `AsyncFileSystem` for each call's options and errors."""

    def __init__(
        self,
        target: str = "",
        *,
        properties: Mapping[str, str] | None = None,
        configuration: Configuration | None = None,
        cluster_defaults: bool = True,
    ) -> None:
        """Connect to the masters that `target` names (`alluxio://host:port`, `h1:p1,h2:p2`), else the configuration.

        A file system can be pickled. It connects in the other process at the first call there: to the same masters,
        with the same `properties` and the other host's configuration. In a forked child it connects again, too.
        """
        self._wanted: dict[str, Any] = {
            "target": target,
            "properties": None if properties is None else dict(properties),
            "configuration": configuration,
            "cluster_defaults": cluster_defaults,
        }
        self._connection: _Connection | None = None
        self._connected()

    def _connected(self) -> _Connection:
        """Return the connection of this process, which a forked child or an unpickled file system has yet to make."""
        connection = self._connection
        if connection is None or connection.is_inherited:
            with _connecting:
                if self._connection is connection:
                    grpc_after_fork.keep(connection)
                    self._connection = _Connection.to(**self._wanted)
                    _OPEN.add(self)
                    if connection is not None:  # a data loader lists the files, and its children read them
                        self._connection.core.prefetcher.order.inherit(connection.core.prefetcher.order)
                connection = self._connection
                assert connection is not None
        return connection

    @property
    def _session(self) -> Session:
        return self._connected().session

    @property
    def _core(self) -> AsyncFileSystem:
        return self._connected().core

    def _run(self, work: Coroutine[Any, Any, R]) -> R:
        return self._session.run(work)

    def __reduce__(self) -> tuple[Any, ...]:
        wanted = dict(self._wanted)
        if self._connection is not None:
            wanted["target"] = ",".join(self._connection.core.master_addresses)
        return _not_connected, (type(self), wanted)

    def __repr__(self) -> str:
        connection = self._connection
        target = self._wanted["target"] if connection is None else ",".join(connection.core.master_addresses)
        return f"{type(self).__name__}({target!r})"

    def close(self) -> None:
        """Close all connections. Unclosed files are stored first, unless the program has failed; reads then fail."""
        end_unclosed(self)
        flush_unclosed(self)
        connection = self._connection
        if connection is not None and not connection.session.is_ended:
            try:
                if not connection.is_inherited:
                    connection.session.run(connection.core.close())
            finally:
                connection.session.end()

    def __enter__(self) -> FileSystem:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def configuration(self) -> Configuration:
        """The properties in force, cluster defaults included."""
        return self._core.configuration

    @property
    def jobs(self) -> BlockingJobs:
        """Jobs that copy, move and load files with the workers."""
        return BlockingJobs(self._core.jobs, self._run)

    @property
    def quotas(self) -> BlockingQuotas:
        """Quotas and priorities of users and folders; for superusers."""
        return BlockingQuotas(self._core.quotas, self._run)

    @property
    def auth(self) -> BlockingAuth:
        """This client's verified user, and the tokens and certificates that it may manage."""
        return BlockingAuth(self._core.auth, self._run)

    exists = _blocking(AsyncFileSystem.exists)
    get_status = _blocking(AsyncFileSystem.get_status)
    get_object_status = _blocking(AsyncFileSystem.get_object_status)
    list_status = _blocking(AsyncFileSystem.list_status)  # type: ignore[arg-type]
    list_status_partial = _blocking(AsyncFileSystem.list_status_partial)
    load_metadata = _blocking(AsyncFileSystem.load_metadata)
    check_access = _blocking(AsyncFileSystem.check_access)
    inconsistent_paths = _blocking(AsyncFileSystem.inconsistent_paths)
    needs_sync = _blocking(AsyncFileSystem.needs_sync)
    skip_sync = _blocking(AsyncFileSystem.skip_sync)
    start_sync = _blocking(AsyncFileSystem.start_sync)
    stop_sync = _blocking(AsyncFileSystem.stop_sync)
    synced_paths = _blocking(AsyncFileSystem.synced_paths)
    get_file_path = _blocking(AsyncFileSystem.get_file_path)
    workers = _blocking(AsyncFileSystem.workers)
    leader = _blocking(AsyncFileSystem.leader)
    create_directory = _blocking(AsyncFileSystem.create_directory)
    delete = _blocking(AsyncFileSystem.delete)
    rename = _blocking(AsyncFileSystem.rename)
    replace = _blocking(AsyncFileSystem.replace)
    set_attribute = _blocking(AsyncFileSystem.set_attribute)
    remove_xattr = _blocking(AsyncFileSystem.remove_xattr)
    set_acl = _blocking(AsyncFileSystem.set_acl)
    free = _blocking(AsyncFileSystem.free)
    persist = _blocking(AsyncFileSystem.persist)
    submit_load = _blocking(AsyncFileSystem.submit_load)
    stop_load = _blocking(AsyncFileSystem.stop_load)
    load_progress = _blocking(AsyncFileSystem.load_progress)
    mount = _blocking(AsyncFileSystem.mount)
    unmount = _blocking(AsyncFileSystem.unmount)
    update_mount = _blocking(AsyncFileSystem.update_mount)
    mount_table = _blocking(AsyncFileSystem.mount_table)
    reverse_resolve = _blocking(AsyncFileSystem.reverse_resolve)
    append = _blocking(AsyncFileSystem.append)
    write_bytes = _blocking(AsyncFileSystem.write_bytes)

    glob = _blocking(AsyncFileSystem.glob)
    copy = _blocking(AsyncFileSystem.copy)
    get = _blocking(AsyncFileSystem.get)
    put = _blocking(AsyncFileSystem.put)

    iterate_status = _iterating(AsyncFileSystem.iterate_status, AsyncFileSystem._status_pages)
    walk = _iterating(AsyncFileSystem.walk)
    load_here = _iterating(AsyncFileSystem.load_here)
    find = _iterating(AsyncFileSystem.find, AsyncFileSystem._found_pages)
    read_many = _iterating(AsyncFileSystem.read_many, AsyncFileSystem._content_pages)

    def read_bytes(self, path: StrPath, *, read_type: str | None = None, began_s: float | None = None) -> bytes:
        """Return a whole file; the options are those of `AsyncFileSystem.open_file`."""
        session, core = self._connected()
        return session.begin_here(core.read_bytes(path, read_type=read_type))

    def prefetch(self, paths: Iterable[StrPath], *, ahead: int = 64, read_type: str | None = None) -> Announcement:
        """Announce the files that this client will read, in that order; workers fetch them shortly before.

        It returns at once. `paths` may be endless: another thread consumes it, only `ahead` files beyond the last one
        that was opened. Files above 8 MB are left out. A file that cannot be fetched raises its error when it is read.
        """
        from pyalluxio.client.read.announcements import off_the_loop

        return self._run(self._core.prefetch(off_the_loop(paths), ahead=ahead, read_type=read_type))

    def prefetching(
        self, sampler: Iterable[R], path_of: Callable[[R], Any] | None = None, *, ahead: int = 256
    ) -> PrefetchingSampler[R]:
        """Return a sampler with the same items, which has workers fetch the files of the next ones meanwhile.

        Unlike with `prefetch`, other processes may read them, such as those of PyTorch's `DataLoader`.

        path_of  returns the path of an item, or a list of paths; by default the item is that itself
        ahead    files beyond the last item that was taken
        """
        from pyalluxio.client.read.announcements import PrefetchingSampler

        return PrefetchingSampler(sampler, path_of, ahead, self._move_window)

    def _move_window(self, entered: list[StrPath], left: list[StrPath]) -> None:
        from pyalluxio.client.read.announcements import move_window

        core = self._core
        move_window(core.prefetcher, core._path_to_read, entered, left)

    def write_many(
        self,
        files: Mapping[Any, Any] | Iterable[tuple[StrPath, Any]],
        *,
        parallel: int = 64,
        **wanted: Unpack[WriteArguments],
    ) -> None:
        """Create files from pairs of path and content, `parallel` at a time; the options are those of `create_file`.

        Raises:   the first error, after the files in progress have ended; no further file is begun.
        """
        from pyalluxio.client.trees import in_portions

        # A generator runs on the caller's thread: it may take long, or use this file system itself.
        for portion in in_portions(files.items() if isinstance(files, Mapping) else files):
            self._run(self._core.write_many(portion, parallel=parallel, **wanted))

    @overload
    def open(self, path: StrPath, mode: Literal["rb"] = "rb", **wanted: Unpack[ReadArguments]) -> BufferedFile: ...
    @overload
    def open(self, path: StrPath, mode: Literal["wb", "xb"], **wanted: Unpack[OpenWriteArguments]) -> WritableFile: ...
    @overload
    def open(
        self, path: StrPath, mode: Literal["rt", "wt", "xt", "at", "a"], **wanted: Unpack[OpenArguments]
    ) -> io.TextIOWrapper: ...

    @overload
    def open(self, path: StrPath, mode: Literal["ab"], **wanted: Unpack[OpenAppendArguments]) -> AppendingFile: ...
    @overload
    def open(self, path: StrPath, mode: str, **wanted: Unpack[OpenArguments]) -> Any: ...
    def open(
        self,
        path: StrPath,
        mode: str = "rb",
        *,
        encoding: str | None = None,
        errors: str | None = None,
        newline: str | None = None,
        **wanted: Any,
    ) -> Any:
        """Open a file as Python does: `rb` reads, `xb` creates, `wb` creates or replaces; `rt`, `xt`, `wt` for text.

        encoding, errors, newline   of text, as for Python's `open`, but the default encoding is always UTF-8

        The further options are those of `AsyncFileSystem.open_file` and `create_file`. If a `with` block ends
        with an exception, the new file is discarded. `ab`, and `a` for text, call `append` at each `flush` and `close`.
        """
        has_text_options = (encoding, errors, newline) != (None, None, None)
        action, is_text = open_mode(mode, has_text_options=has_text_options)
        encoding = encoding or "utf-8"
        if action == "r":
            readable = BufferedFile(self.open_file(path, **wanted))
            return io.TextIOWrapper(readable, encoding, errors, newline) if is_text else readable
        if action == "a":
            log = self._open_to_append(path, wanted)
            return AppendedText(log, encoding, errors, newline) if is_text else log
        wanted.setdefault("overwrite", action == "w")
        writable = WritableFile(self.create_file(path, **wanted))
        return TextFile(writable, encoding, errors, newline) if is_text else writable

    def _open_to_append(self, path: StrPath, wanted: dict[str, Any]) -> AppendingFile:
        def run(work: Coroutine[Any, Any, None]) -> None:
            self._connected()[0].run(work)

        def loop() -> asyncio.AbstractEventLoop:
            self._connected()  # a forked child cannot do that on the loop
            return SharedLoop.shared().loop

        async def append(data: Any, **options: Any) -> Any:
            if self._session.is_ended:
                raise InvalidArgument("This file system is closed.")
            return await self._core.append(path, data, **wanted, **options)

        return AppendingFile(os.fspath(path), append, run, loop, owner=self)

    def open_file(self, path: StrPath, **wanted: Unpack[ReadArguments]) -> FileReader:
        """Open a file for reading without a buffer; it has `pread` for positioned reads by many threads."""
        session, core = self._connected()
        return FileReader(session, session.begin_here(core.open_file(path, **wanted)))

    def create_file(self, path: StrPath, **wanted: Unpack[WriteArguments]) -> FileWriter:
        """Create a file and return its writer; the client combines small writes."""
        created: list[AsyncFileWriter] = []

        async def create() -> None:
            created.append(await self._core.create_file(path, **wanted))

        try:
            self._run(create())
            return FileWriter(self._session, created[0], owner=self)
        except BaseException:  # such as Ctrl-C after the file was created
            if created:
                self._run(created[0].cancel())
            raise


class BlockingAuth:
    """The verified user, tokens and certificates; `Auth` describes the options and errors."""

    def __init__(self, auth: Auth, run: Callable[[Coroutine[Any, Any, Any]], Any]) -> None:
        """Take the asynchronous calls, and the function that runs a coroutine on their event loop."""
        self._core = auth
        self._run = run

    whoami = _blocking(Auth.whoami)
    create_token = _blocking(Auth.create_token)
    tokens = _blocking(Auth.tokens)
    revoke_token = _blocking(Auth.revoke_token)
    revoked_certificates = _blocking(Auth.revoked_certificates)
    revoke_certificate = _blocking(Auth.revoke_certificate)
    restore_certificate = _blocking(Auth.restore_certificate)


class BlockingJobs:
    """Jobs that copy, move and load files with the workers; `Jobs` describes the options and errors."""

    def __init__(self, jobs: Jobs, run: Callable[[Coroutine[Any, Any, Any]], Any]) -> None:
        """Take the jobs, and the function that runs a coroutine on their event loop."""
        self._core = jobs
        self._run = run

    copy = _blocking(Jobs.copy)
    move = _blocking(Jobs.move)
    load = _blocking(Jobs.load)
    persist = _blocking(Jobs.persist)
    free = _blocking(Jobs.free)
    sync = _blocking(Jobs.sync)
    all = _blocking(Jobs.all)
    job = _blocking(Jobs.job)
    outcome = _blocking(Jobs.outcome)
    ended = _blocking(Jobs.ended)
    cancel = _blocking(Jobs.cancel)
    leader = _blocking(Jobs.leader)


class BlockingQuotas:
    """Quotas and priorities of users and folders; `Quotas` describes the options and errors."""

    def __init__(self, quotas: Quotas, run: Callable[[Coroutine[Any, Any, Any]], Any]) -> None:
        """Take the quotas, and the function that runs a coroutine on their event loop."""
        self._core = quotas
        self._run = run

    set = _blocking(Quotas.set)
    remove = _blocking(Quotas.remove)
    all = _blocking(Quotas.all)
    report = _blocking(Quotas.report)
