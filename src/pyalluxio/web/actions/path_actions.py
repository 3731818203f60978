"""The actions for a file or folder on its page: free, pin, unpin, persist, delete.

Each makes the same call as the shell, as the logged-in user, whose permissions apply.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

from pyalluxio import path as paths
from pyalluxio.master.rpc.files.file_service import SERVICE
from pyalluxio.web.actions.own_calls import OwnCalls
from pyalluxio.wire.gen import file_system_master_pb2 as pb
from pyalluxio.wire.gen.common_pb2 import Bits
from pyalluxio.wire.methods import method
from pyalluxio.wire.server.handlers import Call

# Files of a folder that one click sends to the under storage; the next click sends the rest.
PERSISTED_AT_ONCE_MAX = 10_000
PERSISTED_TOGETHER = 100

PathAction = Callable[[OwnCalls, str, Call], Awaitable[str]]


async def free(calls: OwnCalls, path: str, call: Call) -> str:
    """Drop the cached copies of all files at or below a path. Returns a message, like every action."""
    options = pb.FreePOptions(recursive=True)
    await calls.unary(method(SERVICE, "Free"), pb.FreePRequest(path=path, options=options), call)
    return f"“{path}” was freed: workers drop their copies, and the data stays in the under storage."


async def pin(calls: OwnCalls, path: str, call: Call) -> str:
    await _set_pinned(calls, path, call, pinned=True)
    return f"“{path}” is pinned: its cached blocks are not evicted."


async def unpin(calls: OwnCalls, path: str, call: Call) -> str:
    await _set_pinned(calls, path, call, pinned=False)
    return f"“{path}” is no longer pinned."


async def _set_pinned(calls: OwnCalls, path: str, call: Call, *, pinned: bool) -> None:
    options = pb.SetAttributePOptions(pinned=pinned)
    await calls.unary(method(SERVICE, "SetAttribute"), pb.SetAttributePRequest(path=path, options=options), call)


async def delete(calls: OwnCalls, path: str, call: Call) -> str:
    """Delete a path with all that is below it, also from the under storage."""
    options = pb.DeletePOptions(recursive=True)
    await calls.unary(method(SERVICE, "Remove"), pb.DeletePRequest(path=path, options=options), call)
    return f"“{path}” was deleted."


async def persist(calls: OwnCalls, path: str, call: Call) -> str:
    """Start to persist the files at or below a path that are not in the under storage yet."""
    options = pb.ListStatusPOptions(recursive=True, loadMetadataType=pb.LoadMetadataPType.NEVER, skipsForgotten=True)
    waiting: list[str] = []

    def take(response: pb.ListStatusPResponse) -> bool:
        waiting.extend(info.path for info in response.fileInfos if _is_missing(info))
        return len(waiting) < PERSISTED_AT_ONCE_MAX

    await calls.streaming(method(SERVICE, "ListStatus"), pb.ListStatusPRequest(path=path, options=options), call, take)
    chosen = waiting[:PERSISTED_AT_ONCE_MAX]
    for begin in range(0, len(chosen), PERSISTED_TOGETHER):
        await asyncio.gather(*(_persist(calls, each, call) for each in chosen[begin : begin + PERSISTED_TOGETHER]))
    if not chosen:
        return f"The under storage already has all files of “{path}”."
    if len(chosen) < len(waiting):
        return f"{len(chosen):,} files of “{path}” are being persisted. Repeat this for the rest."
    return f"{_files(len(chosen))} of “{path}” {'is' if len(chosen) == 1 else 'are'} being persisted."


def _is_missing(info: Any) -> bool:
    return not info.folder and info.completed and info.persistenceState not in ("PERSISTED", "TO_BE_PERSISTED", "LOST")


async def _persist(calls: OwnCalls, path: str, call: Call) -> None:
    # The call itself does not check permissions; on pages it requires write permission.
    access = pb.CheckAccessPOptions(bits=Bits.WRITE)
    await calls.unary(method(SERVICE, "CheckAccess"), pb.CheckAccessPRequest(path=path, options=access), call)
    request = pb.ScheduleAsyncPersistencePRequest(path=path)
    await calls.unary(method(SERVICE, "ScheduleAsyncPersistence"), request, call)


def _files(count: int) -> str:
    return "1 file" if count == 1 else f"{count:,} files"


PATH_ACTIONS: dict[str, PathAction] = {
    "free": free,
    "pin": pin,
    "unpin": unpin,
    "persist": persist,
    "delete": delete,
}


def place_after(action: str, path: str) -> str:
    """Return the path whose page is shown after an action on `path`."""
    return paths.parent(path) if action == "delete" and path != paths.ROOT else path
