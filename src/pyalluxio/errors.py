"""Every error of the program: its sentence, its gRPC status, its exit code.

Three kinds, never mixed:

- a mistake in our code: `InvariantViolated`; the process stops, because corrupt state must not be served;
- an operating error: a peer is gone, a disk is full; typed, and handled where the decision is;
- the caller's mistake: no such file; passed on unchanged.

`status` is what travels over gRPC; `pyalluxio.wire.status` holds the one table that maps both ways. The text of an
error is one sentence that names the value, the limit and the next action, since official shells print it unchanged.

Code decides by an error's class, never by its text. But the protocol of 2.9 carries only a status and a text, so
`from_status` restores the class where an error arrives, from fixed words in it: the class's `MARKS`. Released clients
and servers send and look for the same words, so these must never change.

Errors for which Python has a class of its own are of that class, too: `except FileNotFoundError` catches NotFound. So
an `except OSError` or `except TimeoutError` around calls that raise errors of this module needs an
`except AlluxioError` before it.
"""

from __future__ import annotations

import errno
from collections.abc import Collection, Iterable, Sequence
from enum import IntEnum
from typing import Any, ClassVar, Self

from pyalluxio.passwords import without_passwords


class Status(IntEnum):
    """The gRPC status codes, by their numbers on the wire."""

    OK = 0
    CANCELLED = 1
    UNKNOWN = 2
    INVALID_ARGUMENT = 3
    DEADLINE_EXCEEDED = 4
    NOT_FOUND = 5
    ALREADY_EXISTS = 6
    PERMISSION_DENIED = 7
    RESOURCE_EXHAUSTED = 8
    FAILED_PRECONDITION = 9
    ABORTED = 10
    OUT_OF_RANGE = 11
    UNIMPLEMENTED = 12
    INTERNAL = 13
    UNAVAILABLE = 14
    DATA_LOSS = 15
    UNAUTHENTICATED = 16


class InvariantViolated(Exception):
    """A mistake in our own code: the process must stop before it serves corrupt state."""


Frame = tuple[str, int, str]  # the file, the line and the function


class AlluxioError(Exception):
    """Base of all errors that reach a caller; `str(error)` is the sentence, without passwords and tokens."""

    status: ClassVar[Status] = Status.UNKNOWN
    exit_code: ClassVar[int] = 1
    MARKS: ClassVar[tuple[str, ...]] = ()  # each text of the class has one of these
    leaves_copies = False  # a rename in a bucket has failed after it copied objects to its target
    # What the client has removed from the traceback: see `client/tracebacks.py`. The first cause is the direct one.
    hidden_frames: tuple[Frame, ...] = ()
    hidden_causes: tuple[tuple[str, tuple[Frame, ...]], ...] = ()

    # OSError would take several arguments apart, and put the number before the sentence.
    def __init__(self, *args: object) -> None:
        Exception.__init__(self, *(without_passwords(arg) if isinstance(arg, str) else arg for arg in args))

    __str__ = BaseException.__str__

    @classmethod
    def _matches(cls, text: str) -> bool:
        return any(mark in text for mark in cls.MARKS)

    def full_traceback(self) -> str:
        """Return the traceback for a bug report: with the client's own frames, and the errors that led to this one."""
        import traceback  # on Python 3.14 it would slow down the start of every command

        visible = tuple((one.filename, one.lineno or 0, one.name) for one in traceback.extract_tb(self.__traceback__))
        own = "".join(traceback.format_exception_only(self)), visible + self.hidden_frames
        parts = [
            "Traceback (most recent call last):\n"
            + "".join(traceback.format_list([(*frame, None) for frame in frames]))
            + text
            for text, frames in (*reversed(self.hidden_causes), own)
        ]
        return without_passwords("\nThe above error led to the following one:\n\n".join(parts))

    def __reduce__(self) -> tuple[Any, ...]:
        """Let errors pass between processes, whatever the arguments of their class are."""
        state = dict(self.__dict__)
        if isinstance(self, OSError):
            state |= {"filename": self.filename, "filename2": self.filename2}
        return _with_args, (type(self), self.args), state


def _with_args(kind: type[AlluxioError], args: tuple[object, ...]) -> AlluxioError:
    error = kind.__new__(kind)
    Exception.__init__(error, *args)
    return error


class _SystemError(AlluxioError, OSError):
    """An error for which Python has a class, with the attributes of that. The client sets `filename`."""

    errno: int

    @property
    def strerror(self) -> str:  # type: ignore[override]
        return str(self)


# --- one class a status; the subclasses below say more -------------------------------------------------------------


class Cancelled(AlluxioError):
    """The call was cancelled before it ended."""

    status = Status.CANCELLED


class Unknown(AlluxioError):
    """An Alluxio failure without a code of its own, such as freeing a file that is not persisted."""

    status = Status.UNKNOWN


class InvalidArgument(AlluxioError):
    """A path or an option is invalid."""

    status = Status.INVALID_ARGUMENT


class DeadlineExceeded(_SystemError, TimeoutError):
    """There was no answer in time."""

    status = Status.DEADLINE_EXCEEDED
    errno = errno.ETIMEDOUT


class NotFound(_SystemError, FileNotFoundError):
    """The path, or whatever else the call names, does not exist."""

    status = Status.NOT_FOUND
    errno = errno.ENOENT


class AlreadyExists(_SystemError, FileExistsError):
    """The path, or whatever else the call would create, exists already."""

    status = Status.ALREADY_EXISTS
    errno = errno.EEXIST


class PermissionDenied(_SystemError, PermissionError):
    """A mode, an ACL, a read-only mount or the under storage forbids the call."""

    status = Status.PERMISSION_DENIED
    errno = errno.EACCES


class ResourceExhausted(AlluxioError):
    """Space or another resource has run out."""

    status = Status.RESOURCE_EXHAUSTED


class FailedPrecondition(AlluxioError):
    """The present state does not allow the call: for example, a directory is not empty."""

    status = Status.FAILED_PRECONDITION


class Aborted(AlluxioError):
    """A concurrent change has made the call fail."""

    status = Status.ABORTED


class OutOfRange(AlluxioError):
    """A file or block is shorter than expected, or was replaced while it was read."""

    status = Status.OUT_OF_RANGE


class Unimplemented(AlluxioError):
    """The servers or this interpreter do not support the call."""

    status = Status.UNIMPLEMENTED


class Internal(AlluxioError):
    """An invalid request, where the official master raises an unchecked exception."""

    status = Status.INTERNAL


class Unavailable(AlluxioError):
    """Try again, perhaps elsewhere: clients look for the leader again on this status."""

    status = Status.UNAVAILABLE


class DataLoss(AlluxioError):
    """Data is damaged or lost."""

    status = Status.DATA_LOSS


class Unauthenticated(AlluxioError):
    """The caller has not logged in, or its credential is not accepted."""

    status = Status.UNAUTHENTICATED


# --- the namespace -------------------------------------------------------------------------------------------------


class FileDoesNotExist(NotFound):
    is_parent_known = False  # the answer comes from a listing of the parent, which therefore exists

    @classmethod
    def at(cls, path: str) -> FileDoesNotExist:
        return cls(f'Path "{path}" does not exist.')


class NothingStored(FileDoesNotExist):
    """A worker was refused before its request to the under storage, so the writer may safely start over."""

    MARKS = ("Nothing was stored.",)

    @classmethod
    def _matches(cls, text: str) -> bool:
        return text.endswith(cls.MARKS)  # a path that contains these words must not count


class PublishedElsewhere(FailedPrecondition):
    """A worker may not store a file, since the leader has allowed another one to."""

    MARKS = ("is being stored by another worker",)


class UploadOvertaken(FailedPrecondition):
    """A bucket has confirmed the completion of an upload, but its key has the object of a later write."""

    MARKS = ("is completed, but the bucket keeps the object of a later write.",)


class FileAlreadyExists(AlreadyExists):
    pass


class DirectoryExists(AlreadyExists, IsADirectoryError):
    """A file was to replace a directory."""

    errno = errno.EISDIR


class FileAlreadyCompleted(AlreadyExists):
    pass


class FileReplaced(Aborted):
    """A compare-and-swap has failed: the path has another file than the caller expects, or none."""

    MARKS = ("another client has replaced, renamed or deleted it. Nothing was changed.",)

    @classmethod
    def at(cls, path: str, file_id: int) -> FileReplaced:
        return cls(
            f'"{path}" is no longer file {file_id}: another client has replaced, renamed or deleted it. Nothing was '
            "changed. Read it again, and repeat the change."
        )


class FileIncomplete(FailedPrecondition):
    """A client decides this from the `completed` flag; no server sends it."""


class InvalidPath(InvalidArgument):
    """The path is malformed, or has a name that is not allowed."""

    @classmethod
    def of(cls, path: str) -> InvalidPath:
        return cls(f'Path "{path}" is invalid.')


class PathTooLong(InvalidPath):
    """A path, or one below it, is too long for its under storage."""

    MARKS = ("Use a shorter path.",)

    @classmethod
    def _matches(cls, text: str) -> bool:
        return text.endswith(cls.MARKS)  # a path that contains these words must not count


class IsDirectory(InvalidPath, _SystemError, IsADirectoryError):
    """A directory was opened as a file."""

    errno = errno.EISDIR


class NotDirectory(InvalidPath, _SystemError, NotADirectoryError):
    """A part of a path that leads to a new file or directory is a file."""

    errno = errno.ENOTDIR


class InvalidFileSize(InvalidArgument):
    @classmethod
    def of(cls, path: str, length_bytes: int, block_bytes: int, blocks_max: int) -> InvalidFileSize:
        """Return the error for a length that needs too many blocks."""
        return cls(
            f'"{path[:200]}" cannot have {length_bytes:,} bytes: a file has at most {blocks_max:,} blocks, and these '
            f"have {block_bytes:,} bytes. Raise alluxio.user.block.size.bytes.default."
        )


class BlockInfoMissing(InvalidArgument):
    """A file cannot be completed: a block of it was never committed, or has the wrong length."""


class AccessDenied(PermissionDenied):
    def __init__(self, text: str) -> None:
        super().__init__(f"Permission denied: {text}")


class UnlistedBlock(AccessDenied):
    """A secure leader does not let a block be written that it has not added to its file."""

    MARKS = ("ask the master for a new block first",)


class UnknownTicket(AccessDenied):
    """The ticket for the transfer of a hidden key has expired, or is that of an earlier leader."""

    MARKS = ("ask the leader for a new ticket",)


class DirectoryNotEmpty(FailedPrecondition):
    pass


class NewestVersionAway(FailedPrecondition):
    """A file was not deleted, because it has replaced a stored version and its worker may return."""

    MARK = '" was not deleted: no live worker has its newest version'
    MARKS = (MARK,)


class OtherVersionKept(FailedPrecondition, _SystemError):
    """A path was not deleted, because its under storage has a version that the cluster has not shown.

    The cluster knows that version afterwards, so no client may repeat the call by itself. The kernel does so after
    ESTALE, and S3 clients after a status of 5xx.
    """

    errno = errno.EBUSY
    MARKS = ("which the cluster had not shown yet",)

    @classmethod
    def at(cls, path: str) -> OtherVersionKept:
        return cls(
            f'"{path}" was not deleted: another program has stored data there, {cls.MARKS[0]}. If you have copied '
            "it, copy it again. Repeat the deletion to remove that data, too."
        )


class SafeMode(Unavailable):
    pass


class NotLeader(Unavailable):
    """This master does not lead, or lost the leadership before the change was safe."""


class NoMajority(Unavailable):
    """This master leads, but has not heard from a majority; it soon does, or steps down. Nothing was written."""


class NoLeader(Unavailable):
    """No address answered as the leader; the text says what each one answered.

    `no_master_answered` is true when not even a standby did. `answers` has the error of each address.
    """

    def __init__(self, text: str, no_master_answered: bool, answers: Iterable[AlluxioError] = ()) -> None:
        super().__init__(text)
        self.no_master_answered = no_master_answered
        self.answers = tuple(answers)


class ReconfigurationInProgress(FailedPrecondition):
    """Another change of the quorum's members is in progress, or not committed yet."""


class RemovedFromQuorum(FailedPrecondition):
    """This master was removed from the quorum: it must not take part, nor rejoin by itself."""


class ReconfigurationTimeout(DeadlineExceeded):
    """A new member of the quorum did not respond while it was catching up; the members are unchanged."""


class Busy(ResourceExhausted):
    """The server is overloaded; official clients compare the text with `BusyException`."""

    def __init__(self) -> None:
        super().__init__("BusyException")


# --- blocks and workers --------------------------------------------------------------------------------------------


class BlockDoesNotExist(NotFound):
    pass


class BlockHasNoCopy(Unavailable, _SystemError):
    """Neither a live worker nor the under storage has the block; only a worker that restarts can bring it back."""

    errno = errno.EIO


class BlockIsGone(BlockHasNoCopy):
    """The worker that had the only copy of a block has answered that it no longer has it."""


class FileUnreadable(Unavailable, _SystemError):
    """A client has given up a read: neither a worker nor the under storage delivered a block in time."""

    errno = errno.EIO


class TooManyOpenFiles(Unavailable):
    """A process has failed with EMFILE or ENFILE. It is healthy otherwise, so waiting helps."""

    MARKS = ("Too many open files", "too many open files")


class NoGoodCopy(DataLoss):
    """The only copy of a block is damaged."""

    MARKS = ("neither another worker nor the under storage has a good copy",)


class BlockAlreadyExists(AlreadyExists):
    pass


class WorkerNotFound(NotFound):
    pass


class InvalidWorkerState(FailedPrecondition):
    pass


class OutOfSpace(ResourceExhausted):
    pass


# --- under storage -------------------------------------------------------------------------------------------------


class UfsError(Unavailable):
    """The under storage failed; another worker or another attempt may succeed."""


class WorkerOutOfUse(UfsError):
    """A storage refuses this worker and accepts others. The text does not quote the refusal, which would be final."""

    MARKS = ("but accepts other workers",)

    @classmethod
    def of(cls, host: str, mount_id: int) -> WorkerOutOfUse:
        return cls(
            f"The under storage of mount {mount_id} refuses the worker on {host}, {cls.MARKS[0]}: try again, and see "
            "`alluxio status`."
        )

    @classmethod
    def is_in(cls, report: str) -> bool:
        """Return whether a worker's report of a failure quotes this error."""
        return cls._matches(report)


class StorageUnavailable(Unavailable, _SystemError):
    """The call needs an answer that the under storage did not give; the master has already waited for it.

    It travels as DEADLINE_EXCEEDED, and is recognized by `MARK` in its text. On UNAVAILABLE, clients of every version
    would look for another leader and repeat the wait for minutes.
    """

    status = Status.DEADLINE_EXCEEDED
    errno = errno.EIO
    MARK = "The under storage is unavailable"
    MARKS = (MARK,)

    def __init__(self, text: str) -> None:
        super().__init__(text if self.MARK in text else f"{self.MARK}. {text}")


class StorageRefusesLookup(StorageUnavailable):
    """The under storage refuses a status or a listing, as it does with expired keys. No older answer is given instead.

    It is not a `PermissionError`, since programs skip a forbidden folder as if it were empty.
    """

    MARK = f"{StorageUnavailable.MARK}, since it refuses the request"
    MARKS = (MARK,)


class DownloadDamaged(DataLoss, _SystemError):
    """The bytes of an object do not match its checksum. The reader may have got some of them, so it must start over."""

    errno = errno.EIO
    MARKS = ("was damaged on its way from the under storage",)


class UfsRefused(FailedPrecondition, _SystemError):
    """The under storage refuses writes because it is full. Trying another worker does not help."""

    errno = errno.ENOSPC
    MARKS = ("Under storage refuses writes at ",)


class StorageRefused(_SystemError):
    """The under storage has refused a request for good, and no other class says why.

    It travels as INVALID_ARGUMENT, which clients of every version do not retry.
    """

    status = Status.INVALID_ARGUMENT
    errno = errno.EIO
    MARKS = ("Retrying does not help",)

    def __init__(self, text: str) -> None:
        super().__init__(text if self.MARKS[0] in text else f"{text} {self.MARKS[0]}.")


class ObjectArchived(PermissionDenied):
    """An object is in an archive tier, and has to be restored before it can be read or renamed."""

    MARKS = ("cannot be read or copied: restore it",)


class ReadOnly(AccessDenied):
    """The mount point or its under storage is read-only, for every user."""

    errno = errno.EROFS
    MARKS = (" read-only mount point", ": Read-only file system", "storage is READ_ONLY", "its mount is read-only")


class UfsFileDoesNotExist(NotFound):
    pass


class UfsFileChanged(OutOfRange):
    """A file is not the version that the reader opened, or that the master knows.

    Another worker would give the same answer, so this status makes clients ask the master again.
    """


class UfsAccessDenied(PermissionDenied):
    """The under storage denies the request to the credentials of the mount."""

    MARKS = (" denies access to ",)


# --- the wire ------------------------------------------------------------------------------------------------------


class LocalProtocolError(InvariantViolated):
    """This side was about to send an invalid message."""


class RemoteProtocolError(InvalidArgument):
    """The peer sent a message that the protocol does not allow."""


class Unreachable(Unavailable):
    """No server has answered at `address`, as opposed to one that has answered with an error."""

    PREFIX = "Cannot reach "
    address = ""

    @classmethod
    def at(cls, address: str, why: str) -> Self:
        error = cls(f"{cls.PREFIX}{address}: {why}")
        error.address = address
        return error


class ConnectionRefused(Unreachable):
    """The host has answered that nothing listens at the port."""

    MARKS = ("refused",)


class ConnectionDropped(Unreachable):
    """The server has accepted the connection, and closed it without an answer."""

    MARKS = ("Socket closed", "Connection reset", "Broken pipe")


class OutOfSockets(Unreachable, TooManyOpenFiles):
    """The caller has no file descriptor left for a connection."""


class MethodNotFound(Unimplemented):
    """An official server lacks a method, as its masters do until they lead. Our servers say so in other words."""

    MARKS = ("Method not found: ",)


class TlsRefused(Unavailable):
    """Client and server disagree on TLS or a certificate: the configuration is wrong, and retrying does not help."""


class LoginRefused(Unauthenticated):
    """A server has refused a new login. Unlike with a login that it has forgotten, retrying does not help."""


class ServiceNotFound(NotFound):
    pass


# --- start-up, configuration, disk ---------------------------------------------------------------------------------


class ConfigurationError(AlluxioError):
    """A property, file or environment variable is wrong; the text says which one, where, and how to fix it."""

    status = Status.INVALID_ARGUMENT


class StorageMisconfigured(StorageRefused, ConfigurationError):
    """The address or the credentials of a mount are wrong."""


class JournalNotFormatted(AlluxioError):
    status = Status.FAILED_PRECONDITION


class JournalCorrupt(AlluxioError):
    """A complete record is damaged; the text names file, offset, expected and found checksum."""

    status = Status.DATA_LOSS


class DiskFull(ResourceExhausted):
    pass


# Answers of an under storage that are the same for every worker, library and attempt.
FINAL_IN_STORAGE = (ObjectArchived, StorageRefused, UfsAccessDenied, UfsRefused)

BY_STATUS: dict[Status, type[AlluxioError]] = {
    Status.CANCELLED: Cancelled,
    Status.UNKNOWN: Unknown,
    Status.INVALID_ARGUMENT: InvalidArgument,
    Status.DEADLINE_EXCEEDED: DeadlineExceeded,
    Status.NOT_FOUND: NotFound,
    Status.ALREADY_EXISTS: AlreadyExists,
    Status.PERMISSION_DENIED: PermissionDenied,
    Status.RESOURCE_EXHAUSTED: ResourceExhausted,
    Status.FAILED_PRECONDITION: FailedPrecondition,
    Status.ABORTED: Aborted,
    Status.OUT_OF_RANGE: OutOfRange,
    Status.UNIMPLEMENTED: Unimplemented,
    Status.INTERNAL: Internal,
    Status.UNAVAILABLE: Unavailable,
    Status.DATA_LOSS: DataLoss,
    Status.UNAUTHENTICATED: Unauthenticated,
}


# The final answers of an under storage: they reach the caller at once, and keep their class on the way.
REFUSALS = (ReadOnly, ObjectArchived, UfsAccessDenied, UfsRefused, StorageRefused)

# The other classes that `from_status` restores.
_MARKED = (
    StorageRefusesLookup,
    StorageUnavailable,
    DownloadDamaged,
    NewestVersionAway,
    OtherVersionKept,
    FileReplaced,
    NothingStored,
    PathTooLong,
    PublishedElsewhere,
    UploadOvertaken,
    UnknownTicket,
    UnlistedBlock,
    TooManyOpenFiles,
    MethodNotFound,
)


def from_status(status: Status, text: str) -> AlluxioError:
    """Return the error that stands for a status received from a peer; its text is kept."""
    if status is Status.UNAVAILABLE and text.startswith(Unreachable.PREFIX) and ": " in text:
        return unreachable(*text.removeprefix(Unreachable.PREFIX).split(": ", 1))
    for kind in _MARKED:
        if kind.status is status and kind._matches(text):
            return _with_args(kind, (text,))
    refusal = refusal_in(text)
    return refusal if refusal is not None and refusal.status is status else _with_args(BY_STATUS[status], (text,))


def unreachable(address: str, why: str) -> Unreachable:
    """Return the error of a failed connection. gRPC reports the reason only in words, which are mostly the system's."""
    kinds = (ConnectionRefused, ConnectionDropped, OutOfSockets)
    return next((kind for kind in kinds if kind._matches(why)), Unreachable).at(address, why)


def from_report(text: str) -> AlluxioError:
    """Return the error that stands for the report of a failed upload, which has only a text and no status."""
    return refusal_in(text) or (NoGoodCopy if NoGoodCopy._matches(text) else Unknown)(text)


def refusal_in(text: str) -> AlluxioError | None:
    """Return a peer's report as the final answer of an under storage that it quotes; None if it quotes none."""
    return refusal_among([kind for kind in (StorageUnavailable, *REFUSALS) if kind._matches(text)], text)


def refusal_among(causes: Collection[type[AlluxioError]], text: str) -> AlluxioError | None:
    """Return `text`, which quotes errors of these classes, as a storage's final answer; None if they include none."""
    if any(issubclass(cause, StorageUnavailable) for cause in causes):
        return None  # it quotes the answer to an earlier probe
    kind = next((kind for kind in REFUSALS if any(issubclass(cause, kind) for cause in causes)), None)
    return None if kind is None else _with_args(kind, (without_passwords(text),))


def reworded(error: AlluxioError, text: str) -> AlluxioError:
    """Return an error with the same class and attributes but another text, which should quote the old one."""
    copy = _with_args(type(error), (without_passwords(text),))
    vars(copy).update({name: value for name, value in vars(error).items() if name != "__notes__"})
    return copy


def raise_all(failures: Sequence[AlluxioError]) -> None:
    """Raise the only failure, or one whose text has a line for each; nothing without failures."""
    if not failures:
        return
    if len(failures) == 1:
        raise failures[0]
    raise AlluxioError("\n".join(dict.fromkeys(str(failure) for failure in failures)))
