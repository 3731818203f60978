"""Three users make the same random calls in a secure cluster and in a local folder, where the kernel decides.

Each call must succeed in both or in neither, and leave the same names, owners, groups, modes and ACLs. The differences
that docs/operate/access.md lists are marked "listed" here; there are no others.
"""

from __future__ import annotations

import errno
import os
import stat
import struct
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from random import Random
from typing import NamedTuple

import pytest
from tests.support.client.users import UserFiles
from tests.support.master.master_harness import OWNER, Disk
from tests.support.scale import sample

from pyalluxio.client.acl import bits_of
from pyalluxio.client.file_info import AclEntry, mode_bits
from pyalluxio.errors import AlreadyExists, FailedPrecondition, InvalidArgument, NotFound, PermissionDenied
from pyalluxio.wire.auth.tls import SECURE
from pyalluxio.wire.auth.users import Terms, with_terms

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can act as other users")

GROUPS = {"ann": ("staff",), "bob": ("staff", "lab"), "eve": ("guests", "lab")}
GROUP_NAMES = ("staff", "lab", "guests")
IDS = {"root": 0, **{name: number for number, name in enumerate((*GROUPS, *GROUP_NAMES), 54321)}}
NAMES = {number: name for name, number in IDS.items()}
TOP = Path("top")

# The kernel's format of an ACL: a version, then entries in the order of their tags.
ACL_ATTRIBUTES = {False: "system.posix_acl_access", True: "system.posix_acl_default"}
VERSION, ENTRY = struct.pack("<I", 2), struct.Struct("<HHi")
TAGS = {"user": 1, "group": 4, "mask": 16, "other": 32}  # twice as much for a named user or group
KINDS = {2: "user", 8: "group", **{tag: kind for kind, tag in TAGS.items()}}


class Facts(NamedTuple):
    is_directory: bool
    owner: str
    group: str
    is_sticky: bool
    entries: frozenset[AclEntry]


class Call(NamedTuple):
    arguments: object
    local: Callable[[], object]
    cluster: Callable[[], Awaitable[object]]


# --- the local folder ----------------------------------------------------------------------------------------------


@contextmanager
def acting_as(user: str, umask: int) -> Iterator[None]:
    groups, group, umask_before = os.getgroups(), os.getegid(), os.umask(umask)
    try:
        os.setgroups([IDS[name] for name in GROUPS[user]])
        os.setegid(IDS[GROUPS[user][0]])
        os.seteuid(IDS[user])
        yield
    finally:
        os.seteuid(0)
        os.setegid(group)
        os.setgroups(groups)
        os.umask(umask_before)


def base_entries(mode: int, *, is_default: bool = False) -> list[AclEntry]:
    shifts = {"user": 6, "group": 3, "other": 0}
    return [AclEntry(kind, "", mode_bits(mode >> shift), is_default) for kind, shift in shifts.items()]


def read_acl(path: Path, *, is_default: bool = False) -> list[AclEntry]:
    if ACL_ATTRIBUTES[is_default] not in os.listxattr(path):
        return []
    rows = ENTRY.iter_unpack(os.getxattr(path, ACL_ATTRIBUTES[is_default])[len(VERSION) :])
    return [AclEntry(KINDS[tag], NAMES.get(number, ""), mode_bits(bits), is_default) for tag, bits, number in rows]


def write_acl(path: Path, entries: list[AclEntry]) -> None:
    rows = sorted((TAGS[each.kind] << bool(each.name), IDS.get(each.name, -1), bits_of(each.bits)) for each in entries)
    packed = b"".join(ENTRY.pack(tag, bits, number) for tag, number, bits in rows)
    os.setxattr(path, ACL_ATTRIBUTES[entries[0].is_default], VERSION + packed)


def local_tree() -> dict[Path, Facts]:
    tree = {}
    for path in sorted(TOP.rglob("*")):
        found = path.stat()
        entries = frozenset((read_acl(path) or base_entries(found.st_mode)) + read_acl(path, is_default=True))
        is_sticky = path.is_dir() and bool(found.st_mode & stat.S_ISVTX)
        tree[path] = Facts(path.is_dir(), NAMES[found.st_uid], NAMES[found.st_gid], is_sticky, entries)
    return tree


def require(path: Path, bits: int) -> None:
    if not os.access(path, bits, effective_ids=True):
        raise PermissionError(errno.EACCES, "access(2)")


def remove_tree(path: Path) -> None:
    """Delete what can be deleted, as `rm -rf` does. Listed: but nothing in a folder that itself has to stay."""
    try:
        path.rmdir() if path.is_dir() else path.unlink()
    except OSError as error:
        if error.errno != errno.ENOTEMPTY:
            raise
        for child in list(path.iterdir()):
            with suppress(OSError):
                remove_tree(child)
        path.rmdir()


# --- the calls -----------------------------------------------------------------------------------------------------


class Calls:
    """Draws one call of one user; each public method is a kind of call."""

    def __init__(self, random: Random, tree: dict[Path, Facts], user: str, fs: UserFiles) -> None:
        self._random, self._tree, self._user, self._fs = random, tree, user, fs
        self.umask = 0o022  # the client's default

    def _name(self) -> Path:
        folders = [TOP, *(path for path, facts in self._tree.items() if facts.is_directory)]
        return self._random.choice(folders) / self._random.choice("abcde")

    def _existing(self, *, is_directory: bool | None = None) -> Path:
        found = [path for path, facts in self._tree.items() if is_directory in (None, facts.is_directory)]
        return self._random.choice(found or [TOP / "no" / "such"])

    def _bits(self) -> int:
        return self._random.choice((7, 7, 7, 7, 7, 5, 5, 6, 4, 3, 2, 1, 0, 0))

    def _group_bits(self) -> int:
        """Listed: the permissions of several groups add up. That shows only if one may write and not enter."""
        bits = self._bits()
        return bits | bool(bits & os.W_OK)

    def _mode(self) -> int:
        """Listed: Linux ignores an ACL with an empty mask. That shows only if others may do more than the mask."""
        group = self._bits()
        return (self._bits() | self._bits()) << 6 | group << 3 | group & self._bits()

    def _sticky(self) -> int:
        return self._random.choice((0, 0, stat.S_ISVTX))

    def _acl(self, *, is_default: bool) -> list[AclEntry]:
        mode = self._mode()
        subjects = [*(("user", name) for name in GROUPS), *(("group", name) for name in GROUP_NAMES)]
        named = self._random.sample(subjects, self._random.randrange(4))
        if not named:
            return base_entries(mode, is_default=is_default)
        return [
            *base_entries(mode & 0o707 | self._group_bits() << 3, is_default=is_default),
            *(AclEntry(kind, name, mode_bits(self._group_bits()), is_default) for kind, name in named),
            AclEntry("mask", "", mode_bits(mode >> 3), is_default),
        ]

    def mkdir(self) -> Call:
        path, mode = self._name(), self._mode() | self._sticky()
        self.umask = self._random.choice((0, 0, 0, 0o022, 0o077))
        return Call(
            (path, oct(mode), oct(self.umask)),
            lambda: path.mkdir(mode),
            lambda: self._fs.create_directory(f"/{path}", mode=mode, umask=self.umask),
        )

    def mkdir_without_mode(self) -> Call:
        path = self._name()
        return Call(path, path.mkdir, lambda: self._fs.create_directory(f"/{path}"))

    def create(self) -> Call:
        path, mode = self._name(), self._mode()
        self.umask = self._random.choice((0, 0, 0o022, 0o077))
        return Call(
            (path, oct(mode), oct(self.umask)),
            lambda: path.touch(mode, exist_ok=False),
            lambda: self._fs.write_empty(f"/{path}", mode=mode, umask=self.umask),
        )

    def write(self) -> Call:
        path = self._random.choice((self._name(), self._existing(is_directory=False)))
        old = self._tree.get(path)

        def local() -> None:
            require(path.parent, os.W_OK | os.X_OK)  # listed
            if old is None:
                path.touch(exist_ok=False)
            elif old.is_directory or old.owner != self._user:  # listed
                os.close(os.open(path, os.O_WRONLY | os.O_TRUNC))

        return Call(path, local, lambda: self._fs.write_empty(f"/{path}", overwrite=True))

    def status(self) -> Call:
        path = self._name()
        return Call(path, path.stat, lambda: self._fs.get_status(f"/{path}"))

    def access(self) -> Call:
        path, bit = self._existing(), self._random.choice((os.R_OK, os.W_OK, os.X_OK))
        return Call((path, bit), lambda: require(path, bit), lambda: self._fs.check_access(f"/{path}", mode_bits(bit)))

    def listing(self) -> Call:
        path = self._existing(is_directory=True)

        def local() -> None:
            require(path, os.X_OK)  # as for `ls -l`: a listing has the statuses
            list(path.iterdir())

        return Call(path, local, lambda: self._fs.list_status(f"/{path}"))

    def delete(self) -> Call:
        path = self._existing()
        return Call(path, path.rmdir if path.is_dir() else path.unlink, lambda: self._fs.delete(f"/{path}"))

    def delete_tree(self) -> Call:
        path = self._existing(is_directory=True)
        return Call(path, lambda: remove_tree(path), lambda: self._fs.delete(f"/{path}", recursive=True))

    def rename(self) -> Call:
        path, target = self._existing(), self._name()
        while target in self._tree:
            target = target.with_name(f"{target.name}x")
        return Call((path, target), lambda: path.rename(target), lambda: self._fs.rename(f"/{path}", f"/{target}"))

    def replace(self) -> Call:
        path, target = self._existing(is_directory=False), self._existing(is_directory=False)
        if path == target:
            return self.rename()
        return Call((path, target), lambda: path.replace(target), lambda: self._fs.replace(f"/{path}", f"/{target}"))

    def chmod(self) -> Call:
        path, mode = self._existing(), self._mode() | self._sticky()
        if path in self._tree and not read_acl(path):
            mode |= self._bits()

        def local() -> None:
            path.chmod(mode)
            if extended := [each for each in read_acl(path) if each.name or each.kind == "mask"]:
                write_acl(path, base_entries(mode) + extended)  # listed

        return Call((path, oct(mode)), local, lambda: self._fs.set_attribute(f"/{path}", mode=mode))

    def chgrp(self) -> Call:
        path, group = self._existing(), self._random.choice(GROUP_NAMES)
        return Call(
            (path, group),
            lambda: os.chown(path, -1, IDS[group]),
            lambda: self._fs.set_attribute(f"/{path}", group=group),
        )

    def chown(self) -> Call:
        path, owner = self._existing(), self._random.choice(list(GROUPS))
        return Call(
            (path, owner),
            lambda: os.chown(path, IDS[owner], -1),
            lambda: self._fs.set_attribute(f"/{path}", owner=owner),
        )

    def set_xattr(self) -> Call:
        path = self._existing()
        return Call(
            path,
            lambda: os.setxattr(path, "user.note", b"1"),
            lambda: self._fs.set_attribute(f"/{path}", xattr={"user.note": b"1"}),
        )

    def set_acl(self) -> Call:
        is_default = self._random.random() < 0.5
        path, entries = self._existing(is_directory=is_default or None), self._acl(is_default=is_default)
        return Call(
            (path, ",".join(map(str, entries))),
            lambda: write_acl(path, entries),
            lambda: self._fs.set_acl(f"/{path}", "REPLACE", entries),
        )


KINDS_OF_CALLS = [name for name in vars(Calls) if not name.startswith("_")]
DRAWN = [*KINDS_OF_CALLS, "mkdir", "mkdir", "create", "write", "chmod", "set_acl", "set_acl", "set_acl"]


async def cluster_tree(root: UserFiles) -> dict[Path, Facts]:
    return {
        Path(each.path[1:]): Facts(
            each.is_directory, each.owner, each.group, each.is_sticky, frozenset(each.acl + each.default_acl)
        )
        for each in await root.list_status(f"/{TOP}", recursive=True)
    }


@pytest.fixture(autouse=True)
def local_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Paths are relative, since other users cannot enter the folders above."""
    tmp_path.chmod(0o755)
    monkeypatch.chdir(tmp_path)
    TOP.mkdir()
    try:
        write_acl(TOP, base_entries(0o777))
    except OSError as error:
        pytest.skip(f"the file system of {tmp_path} has no ACLs: {error}")


@pytest.mark.parametrize("seed", sample(range(40), 0, 1))
async def test_random_calls_of_three_users_agree_with_linux(seed: int) -> None:
    """A call that only the cluster permits is a breach, and one that only Linux permits fails a user's program."""
    random, tree, outcomes = Random(seed), dict[Path, Facts](), Counter[bool]()
    disk = Disk(**{SECURE: "true"})
    async with disk.master() as site:
        root = UserFiles(site, OWNER)
        clients = {user: UserFiles(site, with_terms(user, Terms(groups[1:]))) for user, groups in GROUPS.items()}
        await root.create_directory(f"/{TOP}", mode=0o777)
        for step in range(600):
            user, kind = random.choice(list(GROUPS)), random.choice(DRAWN)
            calls = Calls(random, tree, user, clients[user])
            call: Call = getattr(calls, kind)()
            expected = found = None
            try:
                with acting_as(user, calls.umask):
                    call.local()
            except OSError as error:
                expected = error
            try:
                await call.cluster()
            except (PermissionDenied, NotFound, AlreadyExists, FailedPrecondition, InvalidArgument) as error:
                found = error
            what = f"seed {seed}, step {step}: {user} {kind} {call.arguments}: Linux {expected!r}, cluster {found!r}"
            assert (found is None) == (expected is None), what
            if kind == "status":  # the error must not show whether a name exists in a closed folder
                assert isinstance(found, PermissionError) == isinstance(expected, PermissionError), what
            tree = local_tree()
            assert await cluster_tree(root) == tree, what
            outcomes[found is None] += 1
    disk.check()
    assert min(outcomes[True], outcomes[False]) >= 50
