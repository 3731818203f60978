"""The page with the log of a process, the same for masters and workers: its end, searched, from a level on."""

from __future__ import annotations

import asyncio
from typing import Any
from urllib.parse import urlencode

from msgspec import Struct
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import JSONResponse, RedirectResponse, Response
from starlette.routing import Route

from pyalluxio.conf import Configuration
from pyalluxio.errors import AlluxioError
from pyalluxio.web.actions.own_calls import OwnCalls, call_of
from pyalluxio.web.auth.forms import person_of
from pyalluxio.web.pages.site import FILES, Site, closed, requested_part
from pyalluxio.web.sources.log_files import LogFiles, LogRecord
from pyalluxio.web.views.plain_text import plain
from pyalluxio.wire.gen.process_pb2 import LogLevelRequest
from pyalluxio.wire.methods import method

PROCESS = "pyalluxio.process.ProcessService"
EXCERPT_BYTES = 5 << 10
LEVELS = (("", "Everything"), ("WARNING", "Warnings and errors"), ("ERROR", "Errors only"))


class LogView(Struct, frozen=True):
    """`files` are ((name, link, is shown), …), `levels` ((value, words), …) to choose from.

    is_whole   entries that name files are shown, too
    """

    file: str
    files: tuple[tuple[str, str, bool], ...]
    records: tuple[LogRecord, ...]
    searched: str
    level: str
    is_whole: bool
    levels: tuple[tuple[str, str], ...] = LEVELS
    own_levels: tuple[str, ...] = ("DEBUG", "INFO", "WARN", "ERROR")


async def may_see_all(request: Request, conf: Configuration, calls: OwnCalls) -> bool:
    """Return whether the caller may see records with names of private files: only superusers, as in `info collect`."""
    if not conf.boolean("alluxio.security.authorization.permission.enabled"):
        return True
    person = person_of(request)
    if person is None:
        return False
    try:
        await calls.unary(method(PROCESS, "LogLevel"), LogLevelRequest(), call_of(request, person))
    except AlluxioError:
        return False
    return True


async def log_page(
    site: Site, request: Request, conf: Configuration, logs: LogFiles, calls: OwnCalls, *, name: str
) -> Response:
    """Return the page; `name` is the process whose log it is."""
    if not conf.boolean(FILES):  # the log may contain some that visitors may not see
        raise closed(FILES)
    names = await asyncio.to_thread(logs.names)
    query = request.query_params
    file = query.get("file") or (names[0] if names else "")
    searched, level = query.get("q", ""), query.get("level", "")
    found: list[LogRecord] = []
    is_whole = await may_see_all(request, conf, calls)
    if file:
        try:
            found = await asyncio.to_thread(logs.last, file, searched=searched, level=level, has_paths=is_whole)
        except OSError:
            raise HTTPException(404, f"This process has no log file “{file}”.") from None
    kept = {"q": searched, "level": level}
    view = LogView(
        file=file,
        files=tuple((each, "?" + urlencode({"file": each, **kept}), each == file) for each in names),
        # The latest record comes first, so that it is easy to find.
        records=tuple(LogRecord(record.level, plain(record.text.encode())) for record in reversed(found)),
        searched=searched,
        level=level,
        is_whole=is_whole,
    )
    return await site.page(request, "log.html", view, name=name)


def level_routes(site: Site, calls: OwnCalls) -> list[Route]:
    """Return the route of the form that changes the log level of a process; none if logins are disabled."""
    login = site.login
    if login is None:
        return []

    async def change(request: Request) -> Response:
        session, fields = await login.acting(request)
        wanted = LogLevelRequest(logger=fields.get("logger", ""), level=fields.get("level", ""))
        try:
            answer = await calls.unary(method(PROCESS, "LogLevel"), wanted, call_of(request, session.person))
            session.add_notice(f"{answer.logger or 'root'} logs {answer.level} and above until this process ends.")
        except AlluxioError as error:
            session.add_notice(str(error), is_failure=True)
        return RedirectResponse("/logs", 303)

    return [Route("/logs/level", change, methods=["POST"])]


def log_route(conf: Configuration, api: str, logs: LogFiles, calls: OwnCalls) -> Route:
    """Return the route of `webui_logs`, the same for masters and workers."""

    async def answer(request: Request) -> Response:
        if not conf.boolean(FILES):
            raise closed(FILES)
        names = await asyncio.to_thread(logs.names)
        offset, limit = requested_part(request)
        asked = request.query_params.get("path", "").lstrip("/")
        body: dict[str, Any] = {"debug": False, "currentPath": asked, "viewingOffset": offset, "fileInfos": []}
        if not asked:
            shown = [{"name": name, "absolutePath": name, "isDirectory": False} for name in names]
            return JSONResponse({**body, "fileInfos": shown[offset : offset + limit], "ntotalFile": len(names)})
        if asked in names and not await may_see_all(request, conf, calls):
            raise HTTPException(
                403, "The log contains file names. Log in as a superuser, or use /logs, which leaves them out."
            )
        is_from_end = bool(request.query_params.get("end"))
        try:
            _, data = await asyncio.to_thread(logs.bytes_of, asked, offset, EXCERPT_BYTES, from_end=is_from_end)
        except OSError:
            return JSONResponse({**body, "invalidPathError": f"Error: This process has no log file {asked}."})
        return JSONResponse({**body, "fileData": data.decode(errors="replace")})

    return Route(f"{api}/webui_logs", answer)
