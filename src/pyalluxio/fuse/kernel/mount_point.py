"""The bare folder below a mount, which programs see while the mount is away.

A job that writes there gets no error, its files reach no storage, and the next mount hides them. So a mount refuses a
folder that has files, and `up` keeps its folders from getting any:

    sealed       It has no write permission. Root ignores that, so it is also immutable if this process may set that
                 flag. This is its state below the mount, since a crash or a power cut leaves no time to prepare it.
    placeholder  A link to an empty folder of /proc, in which not even root can create a file. `down` leaves it in place
                 of a folder that root uses: `rm -r` cannot delete an immutable one, and `mv FILE DIR` would replace a
                 plain file or a dangling link.

The file system may refuse any of these steps, so only the mount's check is certain.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import stat
import struct
from collections.abc import Iterator
from pathlib import Path

from pyalluxio.errors import FailedPrecondition
from pyalluxio.fuse.kernel import mount_table

NAMES_SHOWN_MAX = 3
# See ioctl_iflags(2).
_GET_FLAGS, _SET_FLAGS, _IMMUTABLE = 0x80086601, 0x40086602, 0x10
_FLAGS = struct.Struct("i4x")
_WRITE_BITS = 0o222


@contextlib.contextmanager
def opened(folder: str) -> Iterator[int]:
    """Provide a descriptor that stays with the bare folder when a mount covers it. Raises OSError."""
    bare = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
    try:
        yield bare
    finally:
        os.close(bare)


def require_empty(folder: str, bare: int) -> None:
    """Raise FailedPrecondition if a mount would hide files."""
    if names := sorted(os.listdir(bare)):
        shown = ", ".join(map(repr, names[:NAMES_SHOWN_MAX])) + ", ..." * (len(names) > NAMES_SHOWN_MAX)
        raise FailedPrecondition(
            f"{folder} has files on this host's own disk, which a mount would hide: {shown}. Move them away, and copy "
            "them back once it is mounted."
        )


def seal(folder: str) -> None:
    """Prepare a folder for a mount. One that has files stays writable, so that they can be moved. Raises OSError."""
    if mount_table.is_placeholder(folder):
        Path(folder).unlink()
    Path(folder).mkdir(parents=True, exist_ok=True)
    _protect(folder, is_sealed=True, is_immutable=True)


def close(folder: str, *, against_root: bool) -> None:
    """Leave an unmounted folder in a state in which it takes no writes, but can be deleted."""
    if _protect(folder, is_sealed=True, is_immutable=False) and against_root:
        with contextlib.suppress(OSError):
            Path(folder).rmdir()
            Path(folder).symlink_to(mount_table.PLACEHOLDER)


def release(folder: str) -> None:
    """Make a folder an ordinary one again."""
    if mount_table.is_placeholder(folder):
        with contextlib.suppress(OSError):
            Path(folder).unlink()
            Path(folder).mkdir()
    _protect(folder, is_sealed=False, is_immutable=False)


@contextlib.contextmanager
def writable(bare: int) -> Iterator[None]:
    """Give the owner the write permission for a moment: fusermount refuses a folder without it."""
    mode = stat.S_IMODE(os.fstat(bare).st_mode)
    with contextlib.ExitStack() as on_exit:
        if not mode & stat.S_IWUSR:
            with contextlib.suppress(OSError):
                os.fchmod(bare, mode | stat.S_IWUSR)
                on_exit.callback(os.fchmod, bare, mode)
        yield


def _protect(folder: str, *, is_sealed: bool, is_immutable: bool) -> bool:
    """Set the protection of a folder as far as possible; return whether it is empty and was to be sealed."""
    if any(Path(folder).is_relative_to(mount.folder) for mount in mount_table.mounts()):
        return False  # it is a folder of a cluster, and the mount around it has the seal
    with contextlib.suppress(OSError), opened(folder) as bare:
        is_sealed = is_sealed and not any(Path(folder).iterdir())
        mode = stat.S_IMODE(os.fstat(bare).st_mode)
        _set_immutable(bare, is_immutable=False)  # the flag also fixes the mode
        with contextlib.suppress(OSError):
            os.fchmod(bare, mode & ~_WRITE_BITS if is_sealed else mode | stat.S_IWUSR)
        _set_immutable(bare, is_immutable=is_sealed and is_immutable)
        os.fsync(bare)
        return is_sealed
    return False


def _set_immutable(bare: int, *, is_immutable: bool) -> None:
    with contextlib.suppress(OSError):
        (flags,) = _FLAGS.unpack(fcntl.ioctl(bare, _GET_FLAGS, _FLAGS.pack(0)))
        if bool(flags & _IMMUTABLE) != is_immutable:
            fcntl.ioctl(bare, _SET_FLAGS, _FLAGS.pack(flags ^ _IMMUTABLE))
