"""The answers of 2.9's `webui_browse`, `webui_data` and `webui_logs`, with the permissions of the pages.

As in 2.9, the answer for a path that cannot be shown contains an error text, with HTTP 200. Offsets count entries, so
earlier entries have to be skipped: in steps, so that the loop can serve the cluster in between.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from itertools import islice
from typing import Any

from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from pyalluxio import path as paths
from pyalluxio.conf import Configuration
from pyalluxio.errors import AccessDenied, AlluxioError, FileDoesNotExist
from pyalluxio.ids import file_id_of_block
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.file_info import block_statuses, partly_cached
from pyalluxio.master.state.acl import READ
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import children, lookup
from pyalluxio.master.state.tx import INODES
from pyalluxio.obs.official_words import size, time_text
from pyalluxio.web.auth.visitor import VISITOR, Listed, VisitorView, has_namespace, is_readable, verified_user_of
from pyalluxio.web.pages.log_page import log_route
from pyalluxio.web.pages.site import FILES, closed, requested_part
from pyalluxio.web.sources.master_facts import MasterFacts
from pyalluxio.web.sources.master_sources import MasterSources
from pyalluxio.web.views.cached import is_whole
from pyalluxio.web.views.entries import mode_text
from pyalluxio.web.views.excerpt import EXCERPT_BYTES
from pyalluxio.web.views.words import percent

# Of blocks in one answer.
ROWS_MAX = 1_000
STEP = 5_000
# `webui_data` scans at most this many blocks, and counts their files.
BLOCKS_MAX = 100_000
_ERRORS = {FileDoesNotExist: "fileDoesNotExistException", AccessDenied: "accessControlException"}


def routes(
    conf: Configuration, api: str, read: Callable[[], Awaitable[MasterFacts]], sources: MasterSources
) -> list[Route]:
    """Return the routes below the address `api`."""

    async def common() -> dict[str, Any]:
        if not conf.boolean(FILES):
            raise closed(FILES)
        shows = conf.boolean("alluxio.security.authorization.permission.enabled")
        return {"debug": False, "masterNodeAddress": (await read()).address, "showPermissions": shows}

    async def browse(request: Request) -> Response:
        body = {**await common(), "currentPath": request.query_params.get("path") or paths.ROOT}
        try:
            body |= await _browsed(request, body["currentPath"], sources)
        except AlluxioError as error:
            name = next((name for kind, name in _ERRORS.items() if isinstance(error, kind)), "invalidPathException")
            readers = "everyone" if (user := verified_user_of(request)) == VISITOR else user
            text = f"It is not readable by {readers}." if isinstance(error, AccessDenied) else str(error)
            body |= {"invalidPathError": f"Error: Invalid Path {text}", name: text, "fileInfos": []}
        return JSONResponse(body)

    async def data(request: Request) -> Response:
        body, (offset, limit) = await common(), requested_part(request)
        infos, count, begin = [], 0, 0
        while begin < BLOCKS_MAX:
            found = sources.blocks.some(begin, STEP)
            begin += STEP
            with sources.view(verified_user_of(request)) as context:
                listed = Listed(context)
                for block_id in found if has_namespace(context) else ():
                    inode = context.tx.get(INODES, file_id_of_block(block_id))
                    if inode is None or inode.block_ids[:1] != (block_id,) or not is_whole(context, inode):
                        continue
                    path = listed.path_of(inode)
                    if path is None:
                        continue
                    if offset <= count < offset + limit:
                        infos.append(file_info(context, inode, path))
                    count += 1
            if len(found) < STEP:
                break
            await asyncio.sleep(0)
        owned = await sources.owned(user := verified_user_of(request), "", BLOCKS_MAX)
        with sources.view(user) as context:
            for path, inode in islice(owned.files.items(), max(0, offset - count), max(0, offset + limit - count)):
                infos.append({**file_info(context, inode, path), "inAlluxio": True, "inAlluxioPercentage": 100})
        count += len(owned.files)
        return JSONResponse({**body, "fileInfos": infos, "inAlluxioFileNum": count})

    return [
        Route(f"{api}/webui_browse", browse),
        Route(f"{api}/webui_data", data),
        log_route(conf, api, sources.logs, sources.own_calls),
    ]


async def _browsed(request: Request, text: str, sources: MasterSources) -> dict[str, Any]:
    path = paths.parse(text)
    user, (offset, limit) = verified_user_of(request), requested_part(request)
    with sources.view(user) as context:
        if not has_namespace(context):
            raise FileDoesNotExist.at(path)
        found, inode = checks.existing(context, path)
        if inode.is_directory and not is_readable(context, found):
            checks.check_permission(context, found, READ)
            raise AccessDenied(path)
        info = file_info(context, inode, path)
        above = [file_info(context, each, found.path_of(depth)) for depth, each in enumerate(found.inodes[:-1])]
        answer: dict[str, Any] = {"currentDirectory": info, "pathInfos": above, "viewingOffset": offset}
        if not inode.is_directory:
            answer |= {
                "blockSizeBytes": info["blockSizeBytes"],
                "highestTierAlias": "MEM",
                "fileBlocks": _blocks(context, inode),
            }
    if inode.is_directory:
        infos = await _children(sources.view, user, path, offset, limit)
        return {**answer, "fileInfos": infos, "ntotalFile": inode.child_count}
    is_from_end = bool(request.query_params.get("end"))
    try:
        data = await sources.contents.excerpt(path, offset, EXCERPT_BYTES, from_end=is_from_end, user=user)
    except TimeoutError:
        return {**answer, "fileInfos": [], "fatalError": "Neither the leading master nor a worker answers in time."}
    return {**answer, "fileInfos": [], "ntotalFile": 0, "fileData": data.decode(errors="replace")}


async def _children(view: VisitorView, user: str, path: str, offset: int, limit: int) -> list[dict[str, Any]]:
    """Return the statuses of some children; each step reads the folder anew, from the name at which the last ended."""
    after = ""
    while True:
        with view(user) as context:
            inode = lookup(context.tx, path).inode
            if inode is None:
                return []
            rows = (row for row in children(context.tx, inode.id, after) if row[0] != after)
            if offset < STEP:
                named = islice(rows, offset, offset + limit)
                found = [(name, context.tx.get(INODES, child_id)) for name, child_id in named]
                return [file_info(context, child, paths.join(path, name)) for name, child in found if child is not None]
            skipped = [name for name, _ in islice(rows, STEP)]
        if len(skipped) < STEP:
            return []
        offset, after = offset - STEP, skipped[-1]
        await asyncio.sleep(0)


def file_info(context: ReadContext, inode: Inode, path: str) -> dict[str, Any]:
    """Return the status of a file or folder in the words of 2.9."""
    on_tiers, hosts, held = {"MEM": 0, "SSD": 0, "HDD": 0}, [], 0
    for block in block_statuses(context, inode, "") if len(inode.block_ids) <= STEP else ():
        held += block.length_bytes if block.locations else partly_cached(context, block.block_id, block.length_bytes)[0]
        for location in block.locations:
            on_tiers[location.tier_alias] = on_tiers.get(location.tier_alias, 0) + block.length_bytes
            hosts.append(location.address.host)  # type: ignore[attr-defined]
    whole = inode.length_bytes
    return {
        "id": inode.id,
        "name": inode.name or paths.ROOT,
        "absolutePath": path,
        "isDirectory": inode.is_directory,
        "size": "" if inode.is_directory else size(max(0, whole)),
        "blockSizeBytes": "" if inode.is_directory else size(inode.block_size_bytes),
        "blockIds": list(inode.block_ids),
        "inAlluxio": not inode.is_directory and held >= whole,
        "inAlluxioPercentage": percent(held, whole),
        "onTierPercentages": {alias: percent(count, whole) for alias, count in on_tiers.items()},
        "blocksOnTier": {},  # as on every master of 2.9
        "fileLocations": list(dict.fromkeys(hosts)),
        "persistenceState": inode.persistence_state,
        "pinned": inode.pinned,
        "mode": mode_text(inode).rstrip("+"),
        "owner": inode.owner,
        "group": inode.group,
        "creationTime": time_text(inode.creation_time_ms),
        "modificationTime": time_text(inode.last_modified_ms),
    }


def _blocks(context: ReadContext, inode: Inode) -> list[dict[str, Any]]:
    shown = inode.copy()
    shown.block_ids = inode.block_ids[:ROWS_MAX]
    return [
        {
            "id": block.block_id,
            "blockLength": block.length_bytes,
            "lastAccessTimeMs": -1,  # as on every master of 2.9
            "isInHighestTier": any(location.tier_ordinal == 0 for location in block.locations),
            "locations": [location.address.host for location in block.locations],  # type: ignore[attr-defined]
        }
        for block in block_statuses(context, shown, "")
    ]
