"""Changes that a process had begun when it ended. The next one does not know whether the master has applied them.

- A creation has an operation id made from the request, so the master answers its repetition as done.
- A deletion is done if the name no longer has the node's file. A file that has taken the name since then stays.
- A rename is done if the target has the node's file, and is only repeated if the source still has it.
- A change of attributes, an open, a part of a listing, a lock, an fsync and a close can simply run again.
- Any other change fails with EIO, rather than being applied twice.
"""

from __future__ import annotations

import errno
import hashlib
from functools import partial
from time import monotonic

from pyalluxio.client.options import first_operation_id
from pyalluxio.errors import AlluxioError
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel import protocol
from pyalluxio.fuse.kernel.connection import Handler
from pyalluxio.fuse.kernel.protocol import NUMBER, Op, Request
from pyalluxio.fuse.kernel.refusals import Refused, errno_of
from pyalluxio.fuse.ops.names import existing_name
from pyalluxio.fuse.write import rotation

CREATING = frozenset({Op.CREATE, Op.MKDIR})
_HARMLESS = CREATING | {Op.OPEN, Op.OPENDIR, Op.RELEASE, Op.RELEASEDIR, Op.FLUSH, Op.FSYNC, Op.SETATTR}
_HARMLESS |= {Op.READDIRPLUS, *protocol.LOCKING}
# A second run of these fails by itself, with an errno that would blame the program.
_FAILING = frozenset({Op.MKNOD, Op.SYMLINK, Op.SETXATTR, Op.REMOVEXATTR})
_UNKNOWN = "The mount's process has ended during this call, which may or may not have taken effect."


async def create_once(secret: int, usual: Handler, request: Request) -> bytes:
    """Run a creation with the operation id that it has in every process of the mount."""
    facts = secret, *map(int, request[:-1]), request.body
    with first_operation_id(hashlib.sha256(repr(facts).encode()).digest()[:16]):
        return await usual(request)


def handler(tree: Tree, request: Request, usual: Handler) -> Handler:
    """Return what answers a change that an earlier process had taken."""
    if request.op in _HARMLESS:
        return usual
    if request.op in (Op.UNLINK, Op.RMDIR):
        return partial(_delete, tree, usual)
    if request.op in (Op.RENAME, Op.RENAME2):
        return partial(_rename, tree, usual)
    return partial(_try_again, usual) if request.op in _FAILING else _refuse


async def _delete(tree: Tree, usual: Handler, request: Request) -> bytes:
    parent, name = tree.nodes[request.node_id], existing_name(*protocol.names(request.body, 1))
    node = parent.children.get(name)
    if node is None or node.is_dirty or await _has(tree, parent, name, node):
        try:
            return await usual(request)
        except (AlluxioError, OSError) as error:
            if errno_of(error) != errno.ENOENT:  # else the first call has reached the master only now
                raise
    await _note_deleted(tree, parent, name)
    parent.changed_s = monotonic()
    return b""


async def _rename(tree: Tree, usual: Handler, request: Request) -> bytes:
    arguments = NUMBER if request.op == Op.RENAME else protocol.RENAME2_IN
    old, new = map(existing_name, protocol.names(request.body[arguments.size :], 2))
    parent, new_parent = tree.nodes[request.node_id], tree.nodes[NUMBER.unpack_from(request.body)[0]]
    node = parent.children.get(old)
    if node is None:  # it had changes that are lost
        return await _refuse(request)
    failure: Exception = Refused(errno.EIO, _UNKNOWN)
    if node.is_dirty or await _has(tree, parent, old, node):  # a draft is only restored if its file is there
        try:
            return await usual(request)
        except (AlluxioError, OSError) as error:  # the first call may have reached the master only now
            failure = error
    if not await _has(tree, new_parent, new, node):
        raise failure
    await _note_deleted(tree, new_parent, new)
    tree.nodes.rename(node, new_parent, new)
    parent.changed_s = new_parent.changed_s = node.known_s = monotonic()
    return b""


async def _try_again(usual: Handler, request: Request) -> bytes:
    try:
        return await usual(request)
    except (AlluxioError, OSError) as error:
        if errno_of(error) in (errno.EEXIST, errno.ENODATA):
            raise Refused(errno.EIO, _UNKNOWN) from error
        raise


async def _refuse(request: Request) -> bytes:
    raise Refused(errno.EIO, _UNKNOWN)


async def _has(tree: Tree, parent: Node, name: str, node: Node) -> bool:
    """Return whether the master has a node's file at a name."""
    status = await tree.status(tree.path_in(parent, name))
    return status is not None and status.file_id == node.attributes.file_id


async def _note_deleted(tree: Tree, parent: Node, name: str) -> None:
    for node in parent.at(name):
        node.is_deleted = not (node.handles > node.readers and await rotation.has_escaped(tree, node))
        tree.nodes.detach(node)
