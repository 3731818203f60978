"""A digest that is equal for equal states, in any store.

It covers every journaled table, so two members that applied the same entries have the same digest, and so has a replay
of the log into an empty store.
"""

from __future__ import annotations

import hashlib
from typing import Any

from msgspec import Struct

from pyalluxio.master.state.mount_table import MountTable
from pyalluxio.master.state.tx import TABLES, ReadTx


def digest(tx: ReadTx) -> str:
    """Return the digest of the state in hexadecimal. Cost: reads every row; about 20 us each."""
    total = hashlib.sha256()
    for table in TABLES:
        if not table.journaled:
            continue
        total.update(f"\n[{table.name}]\n".encode())
        for key, value in tx.scan(table):
            total.update(f"{key!r}={_canonical(value)!r}\n".encode())
    return total.hexdigest()


def differences(left: ReadTx, right: ReadTx, count_max: int = 20) -> list[str]:
    """Return the first rows in which two states differ, for debugging."""
    found: list[str] = []
    for table in TABLES:
        if not table.journaled:
            continue
        ours, theirs = dict(left.scan(table)), dict(right.scan(table))
        for key in sorted(ours.keys() | theirs.keys()):
            if _canonical(ours.get(key)) != _canonical(theirs.get(key)):
                found.append(f"{table.name}[{key!r}]: {ours.get(key)!r} != {theirs.get(key)!r}")
                if len(found) >= count_max:
                    return found
    return found


def _canonical(value: Any) -> Any:
    """Return a value whose repr only depends on its content, not on the order of dicts or the names of enums."""
    if isinstance(value, dict):
        return sorted((key, _canonical(item)) for key, item in value.items())
    if isinstance(value, MountTable):
        return [(path, _canonical(value.mounts[path])) for path in sorted(value.mounts)]
    if isinstance(value, Struct):
        return tuple(_canonical(getattr(value, name)) for name in value.__struct_fields__)
    if isinstance(value, tuple):
        return tuple(_canonical(item) for item in value)
    if isinstance(value, int):
        return int(value)
    return value
