"""The options of a mount: the words of `-o`, and of the fourth column of /etc/fstab."""

from __future__ import annotations

import math
import os
import stat
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from difflib import get_close_matches

from pyalluxio.conf.values import parse_size_bytes
from pyalluxio.errors import InvalidArgument
from pyalluxio.fuse.kernel.routing import PROCESSES_MAX

# Options of mount(8) that the kernel applies, with their bits in <sys/mount.h>; and the words that undo them.
KERNEL_FLAGS = {
    "ro": 1, "noexec": 8, "sync": 16, "dirsync": 128, "nosymfollow": 256, "noatime": 1 << 10, "nodiratime": 1 << 11,
    "relatime": 1 << 21, "strictatime": 1 << 24, "lazytime": 1 << 25,
}  # fmt: skip
# They say when reads update access times, which the cluster decides here. Older versions of fusermount3 refuse them.
TIME_FLAGS = frozenset(name for name in KERNEL_FLAGS if name.endswith("time"))
_UNDOING = {
    "rw": "ro", "exec": "noexec", "async": "sync", "symfollow": "nosymfollow", "atime": "noatime",
    "diratime": "nodiratime", "norelatime": "relatime", "nostrictatime": "strictatime", "nolazytime": "lazytime",
}  # fmt: skip
_SWITCHES = (
    "all_squash", "allow_other", "allow_root", "cluster_permissions", "default_permissions", "direct_io", "impersonate",
    "local_locks", "nonempty", "passthrough", "whole_appends",
)  # fmt: skip
_CACHES = ("attr_timeout", "entry_timeout", "negative_timeout", "open_timeout")
# mount(8) and systemd apply these, or they are always in force.
_NOTHING_TO_DO = frozenset({
    "defaults", "auto", "noauto", "nofail", "_netdev", "user", "nouser", "users", "nousers", "owner", "noowner",
    "group", "nogroup", "comment", "nodev", "nosuid", "nomand", "noiversion", "silent", "loud", "user_id", "group_id",
})  # fmt: skip
# Options that other FUSE programs have, and that are accepted for their scripts.
_WITHOUT_EFFECT = frozenset({
    "dev", "suid", "iversion", "kernel_cache", "auto_cache", "big_writes", "use_ino", "hard_remove",
    "intr", "async_read", "atomic_o_trunc", "max_read", "max_write", "max_background", "congestion_threshold",
    "max_threads", "max_idle_threads", "dirsync", "strictatime", "lazytime",
})  # fmt: skip
# Options that have no effect when all those on the left are in force.
_OVERRULED = {
    ("ro",): ("sync", "write_type", "logs", "whole_appends", "staging", "staging_size"),
    ("allow_root",): ("allow_other",),
    ("default_permissions",): ("cluster_permissions",),
    ("fmask", "dmask"): ("umask",),
}
_FSNAME_BYTES_MAX = 1024
_WRITE_TYPE = "alluxio.user.file.writetype.default"


@dataclass(slots=True)
class MountOptions:
    """The fields have the names of the options; times are seconds. `properties` configure the client.

    temporary  not an option: the host's folder for temporary files, where files are staged by default
    """

    all_squash: bool = False
    allow_other: bool = False
    allow_root: bool = False
    cluster_permissions: bool = False
    default_permissions: bool = False
    direct_io: bool = False
    impersonate: bool = False
    local_locks: bool = False
    nonempty: bool = False
    passthrough: bool = False
    whole_appends: bool = False
    attr_timeout: float = 1.0
    entry_timeout: float = 1.0
    negative_timeout: float = 0.0
    open_timeout: float = 0.0
    connect_timeout: float = 20.0
    stop_timeout: float = 30.0
    hang_timeout: float = 60.0
    max_readahead: int = 4 << 20
    processes: int | None = None
    uid: int | None = None
    gid: int | None = None
    umask: int | None = None
    fmask: int | None = None
    dmask: int | None = None
    fsname: str | None = None
    staging: str | None = None
    staging_size: int | None = None
    conf: str | None = None
    log: str | None = None
    logs: str = ""
    temporary: str | None = None
    kernel_flags: set[str] = field(default_factory=set)
    properties: dict[str, str] = field(default_factory=dict)

    @property
    def kernel_checks_permissions(self) -> bool:
        """Whether the kernel checks modes. By default it does if other users have access: the cluster sees only one."""
        return self.default_permissions or (self.allow_other and not self.cluster_permissions)

    @property
    def only_kernel_checks(self) -> bool:
        """Whether the kernel alone keeps users apart, since the cluster takes them all for the mount's user."""
        return self.kernel_checks_permissions and not self.impersonate

    @property
    def separates_users(self) -> bool:
        """Whether a program may have fewer rights than the mount."""
        return self.kernel_checks_permissions or self.impersonate

    def check_for_secure_cluster(self, user: str) -> None:
        """Raise InvalidArgument if other local users would get the rights of `user` without an option that says so."""
        if self.allow_other and not (self.all_squash or self.impersonate):
            raise InvalidArgument(
                f"This cluster verifies its users, and with allow_other every local user would act as {user}. Add "
                "-o impersonate to let each act as themselves, or -o all_squash if you mean to share these rights."
            )

    def shown_mode(self, mode: int) -> int:
        """Return a mode, with the bits of its type, as programs see it. A mask replaces the permissions."""
        own = self.dmask if stat.S_ISDIR(mode) else self.fmask
        mask = self.umask if own is None else own
        return mode if mask is None or stat.S_ISLNK(mode) else mode & ~0o777 | 0o777 & ~mask


def parse(texts: Iterable[str]) -> MountOptions:
    """Return the options of texts such as `ro,attr_timeout=60`; the last word wins.

    Raises:   InvalidArgument: an unknown option, or an invalid value.
    """
    options, given = MountOptions(), set()
    for word in _words(texts):
        name, has_value, value = word.partition("=")
        given.add(name)
        if name in _VALUES:
            read, expected = _VALUES[name]
            try:
                setattr(options, name, read(value))
            except ValueError:
                raise InvalidArgument(f'Invalid mount option "{word}": {name} takes {expected}.') from None
        elif name == "write_type" or name.startswith("alluxio."):
            options.properties[_WRITE_TYPE if name == "write_type" else name] = value
        elif word == "subtype=alluxio" or name in _NOTHING_TO_DO or name.lower().startswith("x-"):
            continue
        elif name not in (*_SWITCHES, *KERNEL_FLAGS, *_UNDOING):
            if name in _WITHOUT_EFFECT:
                continue
            close = get_close_matches(name, [*_VALUES, *_SWITCHES, *KERNEL_FLAGS, "write_type"], n=1)
            hint = f"Did you mean {close[0]}?" if close else "`alluxio fuse mount --help` lists the options."
            raise InvalidArgument(f'Unknown mount option "{name}". {hint}')
        elif has_value:
            raise InvalidArgument(f'Invalid mount option "{word}": {name} takes no value.')
        elif name in _SWITCHES:
            setattr(options, name, True)
        elif name in KERNEL_FLAGS:
            options.kernel_flags.add(name)
        else:
            options.kernel_flags.discard(_UNDOING[name])
    options.allow_other |= options.all_squash or options.impersonate
    for name in {"attr_timeout", "entry_timeout"} - given:  # or each open would begin with a lookup
        setattr(options, name, max(getattr(options, name), options.open_timeout))
    if options.passthrough and "ro" not in options.kernel_flags:
        raise InvalidArgument("With passthrough, a file that is being read cannot be opened for writing. Add -o ro.")
    if options.whole_appends and options.logs:
        raise InvalidArgument("The mount options whole_appends and logs contradict each other. Choose one.")
    if options.impersonate:
        _prepare_impersonation(options, given)
    return options


def without_effect(texts: Iterable[str]) -> Iterator[str]:
    """Yield a sentence for each of the valid options that the mount ignores, or that another one overrules."""
    in_force: dict[str, str] = {}  # the last word about each subject, such as `rw` about `ro`
    for word in _words(texts):
        name = word.partition("=")[0]
        subject = "write_type" if name == _WRITE_TYPE else _UNDOING.get(name, name)
        if name in _WITHOUT_EFFECT:
            yield f"The mount option {name} has no effect in this program."
        elif in_force.get(subject, word) != word and name not in _NOTHING_TO_DO and not name.lower().startswith("x-"):
            yield f"The mount option {in_force[subject].partition('=')[0]} has no effect: a later {name} replaces it."
        in_force[subject] = word
    names = {word.partition("=")[0] for word in in_force.values()}
    for stronger, weaker in _OVERRULED.items():
        for name in sorted(names.intersection(weaker)) if names.issuperset(stronger) else ():
            yield f"The mount option {name} has no effect beside {' and '.join(stronger)}."
    if "processes" in names and "ro" not in names:
        yield "The mount option processes has no effect without ro."


def properties_in(texts: Iterable[str]) -> list[str]:
    """Return the names of the properties among options."""
    return [word.partition("=")[0] for word in _words(texts) if word.startswith("alluxio.")]


def for_reading(texts: Iterable[str]) -> str:
    """Return the options of a read-only mount that is like one with these. Properties are left out: some are secret."""
    left_out = ("ro", "rw", "processes", *_OVERRULED["ro",])
    kept = (
        word for word in _words(texts) if word.partition("=")[0] not in left_out and not word.startswith("alluxio.")
    )
    return ",".join(["ro", *kept])


def _words(texts: Iterable[str]) -> Iterator[str]:
    return filter(None, (word.strip() for text in texts for word in text.split(",")))


def _prepare_impersonation(options: MountOptions, given: set[str]) -> None:
    """Switch off the caches of names and attributes, which all users would share."""
    if options.all_squash:
        raise InvalidArgument("The mount options impersonate and all_squash contradict each other. Choose one.")
    if options.cluster_permissions:
        raise InvalidArgument("cluster_permissions is for one user's programs. With impersonate, use umask=000.")
    for name in _CACHES:
        if name in given and getattr(options, name):
            raise InvalidArgument(
                f"The mount option {name} cannot be used with impersonate: the mount would show one user what the "
                "master has shown another. Leave it out."
            )
        setattr(options, name, 0.0)


def _seconds(text: str) -> float:
    if not (math.isfinite(seconds := float(text)) and 0 <= seconds < 1 << 32):
        raise ValueError(text)
    return seconds


def _zero_or_a_second_at_least(text: str) -> float:
    if 0 < (seconds := _seconds(text)) < 1:
        raise ValueError(text)
    return seconds


def _number(text: str) -> int:
    if not 0 <= (number := int(text)) < (1 << 32) - 1:
        raise ValueError(text)
    return number


def _process_count(text: str) -> int:
    if not 1 <= (count := int(text)) <= PROCESSES_MAX:
        raise ValueError(text)
    return count


def _size(text: str) -> int:
    if text.startswith("-"):
        raise ValueError(text)
    return parse_size_bytes(text)


def _mask(text: str) -> int:
    if not 0 <= (mask := int(text, 8)) <= 0o777:
        raise ValueError(text)
    return mask


def _name(text: str) -> str:
    if not 0 < len(os.fsencode(text)) <= _FSNAME_BYTES_MAX:
        raise ValueError(text)
    return text


def _patterns(text: str) -> str:
    if not all(text.split(":")):
        raise ValueError(text)
    return text


def _absolute(text: str) -> str:
    if not text.startswith("/"):
        raise ValueError(text)
    return text


_VALUES: dict[str, tuple[Callable[[str], object], str]] = {
    **dict.fromkeys(
        (*_CACHES, "connect_timeout", "stop_timeout"),
        (_seconds, "seconds, such as 0.5 or 60"),
    ),
    **dict.fromkeys(("uid", "gid"), (_number, "a numeric id, such as 1000")),
    **dict.fromkeys(("staging", "conf", "log"), (_absolute, "the absolute path of a local folder")),
    **dict.fromkeys(("umask", "fmask", "dmask"), (_mask, "an octal number up to 777, such as 022")),
    "hang_timeout": (_zero_or_a_second_at_least, "at least 1 second, or 0 for no limit"),
    "processes": (_process_count, f"a number from 1 to {PROCESSES_MAX}"),
    "fsname": (_name, f"a name of 1 to {_FSNAME_BYTES_MAX} bytes"),
    "logs": (_patterns, "patterns with colons between them, such as *.log:*.out"),
    "staging_size": (_size, "a size, such as 100GB"),
    "max_readahead": (_number, "a number of bytes below 4 GB"),
}
