"""The properties that a shared cache gives all its hosts.

They are an internal attribute of the root directory. So they are journaled, part of every backup and hidden from
clients, and masters of older versions keep them.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Final

from pyalluxio.errors import ResourceExhausted
from pyalluxio.ids import ROOT_INODE_ID
from pyalluxio.journal.entries import UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import OpContext
from pyalluxio.master.state.intents import CACHE_SETTINGS
from pyalluxio.master.state.tx import INODES, ReadTx

BYTES_MAX: Final = 32 << 10


def read(tx: ReadTx) -> dict[str, str]:
    root = tx.get(INODES, ROOT_INODE_ID)
    return dict(json.loads(root.xattr.get(CACHE_SETTINGS, b"{}"))) if root is not None and root.xattr else {}


def change(context: OpContext, changed: Mapping[str, str]) -> None:
    """Set properties. An empty value stays, since it tells hosts to unset theirs."""
    checks.check_superuser(context)
    settings = read(context.tx) | dict(changed)
    if len(value := json.dumps(settings, sort_keys=True).encode()) > BYTES_MAX:
        raise ResourceExhausted(f"The cache's settings would have {len(value)} bytes, over {BYTES_MAX}: shorten some.")
    xattr = {CACHE_SETTINGS: value}
    context.emit(UpdateInodeEntry(ROOT_INODE_ID, xattr=xattr, xattr_update_strategy=XAttrStrategy.UNION_REPLACE))
