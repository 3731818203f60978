"""The pages of files and folders, the beginning of a file as text, and its download.

Rule 1: visitors are anonymous, and see what the permission bits for others allow; see `visitor`.
Rule 2: the content of a file never reaches a browser as a document: it is escaped text on a page, or an attachment.
Rule 3: folders and files are read from this master's own state, so they are available without a leader. Only the
        content of files, and folders of an under storage that are not loaded, need the leader.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import AsyncExitStack, aclosing, contextmanager
from typing import Any
from urllib.parse import quote

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from pyalluxio import path as paths
from pyalluxio.client.file_info import FileInfo
from pyalluxio.conf import Configuration
from pyalluxio.errors import AlluxioError, Internal, InvalidPath, NotFound, PermissionDenied, ResourceExhausted
from pyalluxio.master.ops import checks
from pyalluxio.master.state.acl import EXECUTE
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.web.auth.visitor import VISITOR, VisitorView, files, is_readable, user_of
from pyalluxio.web.pages.site import FILES, Site, closed, page_number
from pyalluxio.web.sources.contents import Contents
from pyalluxio.web.sources.master_facts import MasterFacts
from pyalluxio.web.sources.master_sources import MasterSources
from pyalluxio.web.views.excerpt import EXCERPT_BYTES, excerpt
from pyalluxio.web.views.file import FileView, file
from pyalluxio.web.views.folder import ROWS_MAX, FolderView, folder
from pyalluxio.web.views.jobs import load_of, progress
from pyalluxio.web.views.master import quorum_of

log = logging.getLogger(__name__)

# A visitor who receives nothing for this long has disconnected.
SEND_TIMEOUT_S = 60.0


def routes(
    site: Site, conf: Configuration, shown: Callable[[], Awaitable[MasterFacts]], sources: MasterSources
) -> list[Route]:
    """Return the routes; `shown` gives the facts of this master, unless its pages are closed."""

    async def asked(request: Request) -> tuple[MasterFacts, str]:
        facts = await shown()
        if not conf.boolean(FILES):
            raise closed(FILES)
        with http_errors(request.query_params.get("path", "")):
            return facts, paths.parse(request.query_params.get("path") or paths.ROOT)

    async def browse(request: Request) -> Response:
        facts, path = await asked(request)
        view, waits = look(sources.view, path, request), ""
        if view is None or (isinstance(view, FolderView) and view.is_unread):
            listed, waits = await _load(sources.contents, path, request)
            view = look(sources.view, path, request, listed)
        if view is None:
            raise HTTPException(503 if waits else 404, waits or f"There is no “{path}” in the namespace.")
        template = "folder.html" if isinstance(view, FolderView) else "file.html"
        # A long list must not refresh while it is read; one that is being loaded must grow by itself.
        leader = None if facts.is_serving else quorum_of(facts).leader
        load = load_of(sources.loads(), path)
        return await site.page(
            request,
            template,
            view,
            name=facts.address,
            renews=bool(waits or load),
            waits=waits,
            load=None if load is None else (load.number, progress(load).percent),
            leads=facts.is_serving,
            leader=leader,
        )

    async def beginning(request: Request) -> Response:
        facts, path = await asked(request)
        from_end = request.query_params.get("end") == "true"
        with http_errors(path, user_of(request)):
            data = await sources.contents.excerpt(path, 0, EXCERPT_BYTES, from_end=from_end, user=user_of(request))
        view = excerpt(path, data, from_end=from_end)
        return await site.page(request, "excerpt.html", view, name=facts.address, renews=False)

    async def download(request: Request) -> Response:
        _, path = await asked(request)
        return Download(sources.contents, path, user_of(request))

    return [Route("/browse", browse), Route("/excerpt", beginning), Route("/download", download)]


def look(
    view: VisitorView, path: str, request: Request, listed: Sequence[FileInfo] = ()
) -> FolderView | FileView | None:
    """Return what the user sees at a path; None if this master knows nothing there.

    Raises:   HTTPException: access is denied.
    """
    query, user = request.query_params, user_of(request)
    with files(view, user) as context, http_errors(path, user):
        checks.check_reach(context, path)
        found = lookup(context.tx, path)
        inode, readable = found.inode, is_readable(context, found)
        if inode is None:
            return None
        if not inode.is_directory:
            return file(context, path, inode, readable=readable, page=page_number(request))
        checks.check_listing(context, found)  # it also admits the folders above the limits of a token
        if not checks.may(context, inode, EXECUTE):
            raise PermissionDenied(path)
        after, before, begin = (query.get(name, "") for name in ("after", "before", "begin"))
        return folder(context, path, inode, after=after, before=before, begin=begin, listed=listed)


@contextmanager
def http_errors(path: str, user: str = VISITOR) -> Iterator[None]:
    """Turn errors in the block into readable answers, which do not reveal whether a hidden path exists."""
    try:
        yield
    except PermissionDenied:
        if user != VISITOR:
            raise HTTPException(403, f"“{path}” is not readable by {user}.") from None
        raise HTTPException(
            403,
            f"“{path}” is not readable by everyone. These pages show what the permission bits for others allow, on "
            "the path and on each folder above it. To see what your user may see, use a shell: alluxio fs ls.",
        ) from None
    except NotFound:
        raise HTTPException(404, f"There is no “{path}” in the namespace.") from None
    except (InvalidPath, Internal) as error:
        raise HTTPException(400, str(error)) from None
    except ResourceExhausted as error:
        raise HTTPException(503, str(error), {"retry-after": "5"}) from None
    except (AlluxioError, TimeoutError) as error:
        raise HTTPException(503, unanswered(path, error), {"retry-after": "5"}) from None


def unanswered(path: str, error: Exception) -> str:
    """Return why the content of a file is not available, and what to do."""
    reason = str(error) or "Neither the leading master nor a worker answered in time."
    return (
        f"“{path}” cannot be read right now. {reason} During a fail-over this takes a second or two: try again. The "
        "overview shows whether a master leads, and which workers are lost."
    )


async def _load(contents: Contents, path: str, request: Request) -> tuple[list[FileInfo], str]:
    """Return the leader's entries for a page of a folder, or why there are none."""
    after, begin = (request.query_params.get(name, "") for name in ("after", "begin"))
    try:
        return await contents.load(path, user_of(request), after=after, begin=begin, count=ROWS_MAX + 1), ""
    except TimeoutError:
        return [], "The listing of the under storage is not complete yet. Reload the page in a few seconds."
    except NotFound:
        return [], ""
    except AlluxioError as error:
        return [], f"The under storage could not be listed: {error}"


class Download(Response):
    """Sends a file as an attachment, piece by piece, as fast as it is taken."""

    def __init__(self, contents: Contents, path: str, user: str) -> None:
        super().__init__()
        self._user = user
        self._contents = contents
        self._path = path

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        async with AsyncExitStack() as reading:
            with http_errors(self._path, self._user):
                reader = await reading.enter_async_context(self._contents.opened(self._path, self._user))
                pieces = await reading.enter_async_context(aclosing(self._contents.pieces(reader)))
                first = await anext(pieces, b"")  # report an unavailable file while the headers can still change
            headers = attachment(self._path, reader.length)
            await send({"type": "http.response.start", "status": 200, "headers": headers})
            try:
                await self._send(first, pieces, Request(scope, receive), send)
            except (AlluxioError, TimeoutError) as error:
                # Too late for a sentence: the server hangs up, and the browser knows from the length that it failed.
                reason = str(error) or "the next piece was not sent or received in time"
                log.warning("The download of %s ended early: %s", self._path, reason)

    async def _send(self, first: bytes, others: AsyncIterator[bytes], request: Request, send: Any) -> None:
        piece = first
        while piece:
            async with asyncio.timeout(SEND_TIMEOUT_S):
                await send({"type": "http.response.body", "body": piece, "more_body": True})
            if await request.is_disconnected():
                return
            piece = await anext(others, b"")
        await send({"type": "http.response.body", "body": b""})


def attachment(path: str, size_bytes: int) -> list[tuple[bytes, bytes]]:
    """Return the headers with which a browser stores a file, whatever it holds and however it is called."""
    name = quote(path.rpartition("/")[2], safe="")
    return [
        (b"content-type", b"application/octet-stream"),
        (b"content-length", str(size_bytes).encode()),
        (b"content-disposition", f"attachment; filename*=UTF-8''{name}".encode()),
        (b"cache-control", b"no-store"),
    ]
