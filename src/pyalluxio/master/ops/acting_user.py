"""The user for whom the master acts on an inode after that user's call has ended.

For a folder it is who set its TTL, and for a hidden file its writer. The record includes the groups of the credential,
which the master could not look up later.
"""

from __future__ import annotations

from pyalluxio.journal.entries import UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.ops.context import OpContext
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.intents import ACTING_USER
from pyalluxio.wire.auth import users


def record(context: OpContext, inode_id: int) -> None:
    """Record the caller."""
    user = users.with_terms(context.user, users.Terms(context.terms.groups))
    xattr = {ACTING_USER: users.text_of(user).encode()}
    context.emit(UpdateInodeEntry(id=inode_id, xattr=xattr, xattr_update_strategy=XAttrStrategy.UNION_REPLACE))


def of(inode: Inode) -> str | None:
    """Return the recorded user, if there is one."""
    text = (inode.xattr or {}).get(ACTING_USER)
    return users.from_text(text.decode()) if text else None
