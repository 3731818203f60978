"""The options of a storage as a backup has them: without its keys. Pure.

A backup usually lies in a bucket, whose readers must not get the keys of other storages. Encrypting them would need a
further key that outlives all masters, and Alluxio 2.9 could not read the result. So each key is replaced by `LEFT_OUT`.
It is not simply dropped, since the restored storage would then use the servers' own credentials, which may permit
more. With `LEFT_OUT` it is refused like any storage with wrong keys, until `fs updateMount` gives it the right ones.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Mapping
from typing import Protocol

from pyalluxio.conf.masked import masked, passed_on, shown_option
from pyalluxio.conf.table import TABLE, is_secret
from pyalluxio.schemes import scheme_of
from pyalluxio.ufs.encryption_options import algorithm_of, s3_arguments

LEFT_OUT = "LeftOutOfBackups"  # valid Base64, as the key of an Azure account has to be
# A switch, or a reference to a property of the servers.
_NO_KEY = re.compile(r"|true|false|\$\{[\w.-]+\}", re.IGNORECASE)


def without_keys(uri: str, options: Mapping[str, str]) -> dict[str, str]:
    """Return the options of a storage with `LEFT_OUT` for each value that may be a credential."""
    bucket = uri.partition("://")[2].partition("/")[0]
    # A KMS key is only named, and new objects need it.
    of_encryption = {algorithm_of(bucket, options), *map(str.upper, s3_arguments(bucket, options).values())}
    kept = {}
    for name, given in options.items():
        value = passed_on(name, given)
        if scheme_of(uri) == "hdfs" and TABLE.find(name) is None:  # its library needs many that are unknown here
            is_harmless = not is_secret(name) and masked(value) == value
        else:
            is_harmless = shown_option(name, value) == value
        is_kept = is_harmless or _NO_KEY.fullmatch(value) or value.strip().upper() in of_encryption
        kept[name] = value if is_kept else LEFT_OUT
    return kept


class Mounted(Protocol):
    """A mount point, or its entry in a backup."""

    @property
    def properties(self) -> Iterable[tuple[str, str]]: ...
    @property
    def read_only(self) -> bool: ...
    @property
    def shared(self) -> bool: ...


def advice_on_keys(path: str, mount: Mounted) -> str:
    """Return how a restored storage gets its keys again; "" if it lacks none."""
    options = dict(mount.properties)
    names = [name for name, value in options.items() if value == LEFT_OUT]
    if not names:
        return ""
    words = ["alluxio", "fs", "updateMount", path, *["--readonly"] * mount.read_only, *["--shared"] * mount.shared]
    for name, value in options.items():
        if name not in names:
            words += ["--option", f"{name}={value}"]
    return (
        f"A backup has no keys, so after a restore {path} lacks {', '.join(names)}. Write a line NAME=VALUE for each "
        f"into a private FILE, and run `{shlex.join(words)} --option @FILE`."
    )
