"""The clients' operations that change the namespace, by request: how each is planned and run."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from msgspec import Struct

from pyalluxio.master.ops import create_directory, create_file, rename, set_acl, set_attribute
from pyalluxio.master.ops.context import OpContext, ReadContext, run_at_once
from pyalluxio.master.ops.create_directory import CreateDirectoryRequest
from pyalluxio.master.ops.create_file import CreateFileRequest
from pyalluxio.master.ops.delete import DeleteRequest
from pyalluxio.master.ops.rename import RenameRequest
from pyalluxio.master.ops.set_acl import SetAclRequest
from pyalluxio.master.ops.set_attribute import SetAttributeRequest
from pyalluxio.master.ops.ufs_steps import NO_RESULTS, UfsResults
from pyalluxio.master.state.inode import NO_TTL

ChangeRequest = (
    CreateFileRequest | CreateDirectoryRequest | DeleteRequest | RenameRequest | SetAttributeRequest | SetAclRequest
)


class Operation(Struct, frozen=True):
    """plan(context, request) returns steps, at once or in parts; run(context, request, results) changes the state.

    is_long    `run` is a generator of chunks
    has_steps  nearly always, so it is planned under its lock only
    """

    plan: Callable[..., Any]
    run: Callable[..., Any]
    is_long: bool = False
    has_steps: bool = False


class Planned(Struct, frozen=True):
    """One call of an operation that may need the under storage.

    user      None for the master's own work
    paths     those that it changes
    is_whole  the request is a `ChangeRequest`, which the next leader completes if this one dies
    """

    user: str | None
    paths: tuple[str, ...]
    operation: Operation
    request: Any
    is_whole: bool = False

    def plan(self, context: ReadContext) -> Any:
        return self.operation.plan(context, self.request)

    def run(self, context: OpContext, results: UfsResults = NO_RESULTS) -> Any:
        return self.operation.run(context, self.request, results)


def _set_acl_at_once(context: OpContext, request: SetAclRequest, results: UfsResults) -> None:
    run_at_once(set_acl.run(context, request), context)


_RENAME_OF_TREES = Operation(rename.plan_in_parts, rename.run_in_chunks, True)
# A long operation keeps its path locked until it is committed, so changes of one inode would need a batch each: 180 per
# second, instead of several thousand that share batches.
_SET_ATTRIBUTE_OF_ONE = Operation(set_attribute.plan, set_attribute.run_on_one, False)
_SET_ACL_OF_ONE = Operation(lambda context, request: (), _set_acl_at_once, False)
_OPERATIONS: dict[type[Any], Operation] = {
    CreateFileRequest: Operation(create_file.plan, create_file.run, False),
    CreateDirectoryRequest: Operation(create_directory.plan, create_directory.run, False),
    RenameRequest: Operation(rename.plan, rename.run, False),
    SetAttributeRequest: Operation(set_attribute.plan_in_pages, set_attribute.run, True),
    SetAclRequest: Operation(
        lambda context, request: (), lambda context, request, _: set_acl.run(context, request), True
    ),
}


def operation_of(request: ChangeRequest, *, is_secure: bool = False) -> Operation:
    """Return the operation of a request, except for deletions, which list their storage before they are planned.

    Changes of a single inode are not long.
    """
    if isinstance(request, RenameRequest) and rename.may_walk_trees(request):
        return _RENAME_OF_TREES
    if isinstance(request, SetAttributeRequest) and not _may_reach_below(request, is_secure=is_secure):
        return _SET_ATTRIBUTE_OF_ONE
    if isinstance(request, SetAclRequest) and not request.recursive:
        return _SET_ACL_OF_ONE
    return _OPERATIONS[type(request)]


def may_need_storage(request: ChangeRequest) -> bool:
    """Return whether the plan of an operation may have steps; False: it has none in any state."""
    if isinstance(request, CreateFileRequest):
        return request.write_type.is_through or request.overwrite
    if isinstance(request, CreateDirectoryRequest):
        return request.write_type.is_through
    if isinstance(request, SetAttributeRequest):
        return request.changes_permissions
    return not isinstance(request, SetAclRequest)


def paths_of(request: ChangeRequest) -> tuple[str, ...]:
    """Return the paths that a request changes."""
    return (request.path, request.new_path) if isinstance(request, RenameRequest) else (request.path,)


def _may_reach_below(request: SetAttributeRequest, *, is_secure: bool) -> bool:
    """Return whether a change of attributes affects more than one inode if its path is a directory."""
    if is_secure and request.ttl_ms != NO_TTL and (request.ttl_ms is not None or request.ttl_action is not None):
        return True  # the permissions of the whole tree are checked
    return request.recursive or request.replicates or request.pinned is not None
