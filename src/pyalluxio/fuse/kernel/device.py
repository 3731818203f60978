"""Mounting and unmounting: by system calls with the privilege for them, else by the setuid program fusermount3."""

from __future__ import annotations

import contextlib
import ctypes
import errno
import os
import shutil
import socket
import subprocess
from pathlib import Path

from pyalluxio.errors import FailedPrecondition
from pyalluxio.fuse.kernel import mount_point, mount_table
from pyalluxio.fuse.kernel.options import KERNEL_FLAGS, TIME_FLAGS, MountOptions

DEVICE = "/dev/fuse"
FUSERMOUNT_TIMEOUT_S = 30.0
FUSERMOUNT_ATTEMPTS = 5
DEFAULT_READ_AHEAD_BYTES = 128 << 10
_NOSUID_NODEV = 2 | 4
_BIND = 4096
_FORCE, _DETACH, _NO_FOLLOW = 1, 2, 8


def require_fuse() -> None:
    """Raise FailedPrecondition if this host has no FUSE device."""
    if not Path(DEVICE).is_char_device():
        raise FailedPrecondition(
            f"{DEVICE} does not exist. Run `modprobe fuse` as root; start a container with "
            f"`--device {DEVICE} --cap-add SYS_ADMIN`."
        )


def mount(source: str, folder: str, options: MountOptions) -> int:
    """Mount, and return the descriptor on which the kernel sends requests. Raises FailedPrecondition."""
    with contextlib.ExitStack() as on_exit, contextlib.ExitStack() as on_failure:
        try:
            bare = on_exit.enter_context(mount_point.opened(folder))
        except OSError as error:
            raise FailedPrecondition(f"Cannot mount at {folder}: {error.strerror}.") from None
        if options.nonempty:
            return _mount(source, folder, bare, options)
        mount_point.require_empty(folder, bare)
        descriptor = _mount(source, folder, bare, options)
        on_failure.callback(unmount, folder, lazily=True)
        on_failure.callback(os.close, descriptor)
        mount_point.require_empty(folder, bare)  # a job may have written in between
        on_failure.pop_all()
        return descriptor


def _mount(source: str, folder: str, bare: int, options: MountOptions) -> int:
    source, is_shared = options.fsname or source, options.allow_other or options.allow_root
    words = ["allow_other"] * is_shared + ["default_permissions"] * options.kernel_checks_permissions
    try:
        descriptor = os.open(DEVICE, os.O_RDWR | os.O_CLOEXEC)
    except OSError as error:
        raise FailedPrecondition(
            f"Cannot open {DEVICE}: {error.strerror}. It needs mode 0666, and a container needs `--device {DEVICE}`."
        ) from None
    own = [f"fd={descriptor}", "rootmode=40000", f"user_id={os.geteuid()}", f"group_id={os.getegid()}"]
    flags = _NOSUID_NODEV | sum(KERNEL_FLAGS[name] for name in options.kernel_flags)
    names = os.fsencode(source), os.fsencode(folder), mount_table.TYPE.encode()
    number = _call("mount", *names, ctypes.c_ulong(flags), ",".join(own + words).encode())
    if not number:
        return descriptor
    os.close(descriptor)
    if number != errno.EPERM:
        raise FailedPrecondition(f"Cannot mount at {folder}: {os.strerror(number)}.")
    name = source.replace("\\", "\\\\").replace(",", "\\,")
    words += [
        *(options.kernel_flags - TIME_FLAGS),
        f"fsname={name}",
        f"subtype={mount_table.TYPE.removeprefix('fuse.')}",
    ]
    for _ in range(FUSERMOUNT_ATTEMPTS - 1):
        with mount_point.writable(bare):
            was_writable = os.access(folder, os.W_OK)
            try:
                return _mount_without_privilege(folder, words)
            except FailedPrecondition:
                # Repeat it only if another host that shares the folder has sealed it meanwhile.
                if not was_writable or os.access(folder, os.W_OK):
                    raise
    with mount_point.writable(bare):
        return _mount_without_privilege(folder, words)


def _mount_without_privilege(folder: str, words: list[str]) -> int:
    ours, theirs = socket.socketpair()
    with ours:
        with theirs:
            _fusermount(f"mount at {folder}", ["-o", ",".join(words), "--", folder], theirs.fileno())
        ours.settimeout(FUSERMOUNT_TIMEOUT_S)
        return socket.recv_fds(ours, 1, 1)[1][0]


def bind(folder: str, target: str) -> None:
    """Show a mount at a second folder, with the same flags; only root may. Raises FailedPrecondition."""
    if number := _call("mount", os.fsencode(folder), os.fsencode(target), None, ctypes.c_ulong(_BIND), None):
        raise FailedPrecondition(f"Cannot mount at {target}: {os.strerror(number)}.")


def unmount(folder: str, *, lazily: bool = False, abort: bool = False) -> None:
    """Unmount a folder. Raises FailedPrecondition, for example if it is in use.

    lazily  also if it is in use; open files keep working
    abort   end the requests that wait for an answer; takes effect only with the privilege to unmount
    """
    number = _call("umount2", os.fsencode(folder), _NO_FOLLOW | _DETACH * lazily | _FORCE * abort)
    if number == errno.EPERM:
        _fusermount(f"unmount {folder}", ["-uz" if lazily else "-u", "--", folder])
    elif number == errno.EBUSY:
        raise FailedPrecondition(
            f"{folder} is in use; `fuser -vm {folder}` shows by which programs. End them, or use --force, which "
            "discards files that are still being written."
        )
    elif number:
        raise FailedPrecondition(f"Cannot unmount {folder}: {os.strerror(number)}.")


def set_read_ahead(mounted: mount_table.Mount, size_bytes: int) -> None:
    """Raise the kernel's read-ahead for a mount from its default of 128 kB, which only root may do."""
    with contextlib.suppress(OSError):
        _read_ahead_file(mounted.device).write_text(str(size_bytes >> 10))


def read_ahead_bytes(device: str) -> int:
    """Return the kernel's read-ahead for a mount, which root may change at any time."""
    try:
        return int(_read_ahead_file(device).read_bytes()) << 10
    except (OSError, ValueError):
        return DEFAULT_READ_AHEAD_BYTES


def read_ahead_command(device: str, size_bytes: int) -> str | None:
    """Return the shell's line for `set_read_ahead`; None if it is not needed, or /sys is read-only or hidden."""
    file = _read_ahead_file(device)
    with contextlib.suppress(OSError):
        if read_ahead_bytes(device) == DEFAULT_READ_AHEAD_BYTES and not os.statvfs(file).f_flag & os.ST_RDONLY:
            return f"echo {size_bytes >> 10} | sudo tee {file}"
    return None


def _read_ahead_file(device: str) -> Path:
    return Path(f"/sys/class/bdi/{device}/read_ahead_kb")


def _call(function: str, *arguments: object) -> int:
    """Call a function of the C library; return its errno, 0 for success."""
    return ctypes.get_errno() if getattr(ctypes.CDLL(None, use_errno=True), function)(*arguments) else 0


def _fusermount(purpose: str, words: list[str], channel: int | None = None) -> None:
    """Run fusermount; it returns the descriptor of a new mount through the socket `channel`."""
    program = shutil.which("fusermount3") or shutil.which("fusermount")
    if program is None:
        raise FailedPrecondition(
            f"Cannot {purpose}: that needs root (in a container: `--cap-add SYS_ADMIN`), or the program fusermount3. "
            "Install the package fuse3."
        )
    try:
        ended = subprocess.run(
            [program, *words],
            env=os.environ if channel is None else {**os.environ, "_FUSE_COMMFD": str(channel)},
            pass_fds=() if channel is None else (channel,),
            capture_output=True,
            text=True,
            errors="replace",
            timeout=FUSERMOUNT_TIMEOUT_S,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise FailedPrecondition(f"Cannot {purpose}: {program} took more than {FUSERMOUNT_TIMEOUT_S:g} s.") from None
    if ended.returncode:
        raise FailedPrecondition(f"Cannot {purpose}: {ended.stderr.strip().rstrip('.')}.")
