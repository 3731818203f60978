"""Handles the forms of a master's pages: carries out an action, and shows the result on the next page.

Rule 1: only forms of our own pages, sent by a logged-in user, change anything; see `forms`.
Rule 2: permissions are checked by the handlers of the calls, not here.
Rule 3: actions that cannot be undone, or affect all users, need a confirmation on a separate page.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

from msgspec import Struct
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.routing import Route

from pyalluxio import path as paths
from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.errors import AlluxioError, NotLeader
from pyalluxio.web.actions import job_actions
from pyalluxio.web.actions.cluster_actions import CLUSTER_ACTIONS
from pyalluxio.web.actions.job_actions import JOB_ACTIONS
from pyalluxio.web.actions.own_calls import call_of
from pyalluxio.web.actions.path_actions import PATH_ACTIONS, place_after
from pyalluxio.web.auth.sessions import Session
from pyalluxio.web.links import browse_link
from pyalluxio.web.pages.site import Site
from pyalluxio.web.sources.master_facts import MasterFacts
from pyalluxio.web.sources.master_sources import MasterSources
from pyalluxio.wire.server.handlers import Call

# Users do not wait much longer for a page; the work continues.
ANSWER_S = 10.0


class Question(Struct, frozen=True):
    """The confirmation of an action; `{0}` is its object."""

    title: str
    sentence: str
    button: str
    field: str = "address"


QUESTIONS = {
    "delete": Question(
        "Delete “{0}”?",
        "This deletes it and everything below it, in the under storage, too, and cannot be undone.",
        "Delete",
        "path",
    ),
    "elect": Question(
        "Make {0} the leader?",
        "This master hands over to it once its journal has caught up. Clients wait briefly, and no data is lost.",
        "Make it the leader",
    ),
    "remove-worker": Question(
        "Take {0} out of service?",
        "It gets no new blocks, and blocks that exist only there are copied to other workers; until then they are "
        "read from it. It serves again after a restart, or when it is put back into service.",
        "Take out of service",
    ),
}


class QuestionView(Struct, frozen=True):
    title: str
    sentence: str
    action: str
    field: str
    value: str
    button: str
    back: str


def routes(site: Site, shown: Callable[[], Awaitable[MasterFacts]], sources: MasterSources) -> list[Route]:
    """Return the routes; none if logins are disabled."""
    login = site.login
    if login is None:
        return []
    # Work that takes longer than its page waits.
    under_way = BackgroundTasks(expected=(AlluxioError, TimeoutError))

    async def ask(request: Request) -> Response:
        name = request.path_params["action"]
        question = QUESTIONS.get(name)
        if question is None:
            raise HTTPException(404)
        value = request.query_params.get(question.field, "")
        view = QuestionView(
            title=question.title.format(value),
            sentence=question.sentence,
            action=name,
            field=question.field,
            value=value,
            button=question.button,
            back=_place(name, {question.field: value}, is_done=False),
        )
        return await site.page(request, "question.html", view, name=(await shown()).address, renews=False)

    async def act(request: Request) -> Response:
        name = request.path_params["action"]
        if name not in {*PATH_ACTIONS, *CLUSTER_ACTIONS, *JOB_ACTIONS}:
            raise HTTPException(404)
        session, fields = await login.acting(request)
        call = call_of(request, session.person)
        work = under_way.start(_carried_out(sources, name, fields, call), f"page-{name}")
        is_done = await _show_result(work, name, session)
        return RedirectResponse(_place(name, fields, is_done=is_done), 303)

    return [Route("/ask/{action}", ask), Route("/do/{action}", act, methods=["POST"])]


async def _carried_out(sources: MasterSources, name: str, fields: dict[str, str], call: Call) -> str:
    calls = sources.own_calls
    if name in JOB_ACTIONS:
        return await job_actions.carry_out(name, sources.jobs(), sources.audit, fields, call)
    if name in PATH_ACTIONS:
        return await PATH_ACTIONS[name](calls, paths.parse(fields.get("path", "")), call)
    return str(await CLUSTER_ACTIONS[name](calls, fields, call))


async def _show_result(work: asyncio.Task[str], name: str, session: Session) -> bool:
    """Show the result of an action on the next page; return whether it is done."""
    await asyncio.wait([work], timeout=ANSWER_S)
    if not work.done():
        session.add_notice(
            "This takes longer and continues in the background. The page of calls shows what it waits for."
        )
        work.add_done_callback(lambda ended: _notify_result(ended, session))
        return False
    return _notify_result(work, session)


def _notify_result(work: asyncio.Task[str], session: Session) -> bool:
    try:
        session.add_notice(work.result())
    except NotLeader as error:
        session.add_notice(f"Nothing was done: only the leading master can do it. {error}", is_failure=True)
    except (AlluxioError, TimeoutError) as error:
        session.add_notice(str(error) or "There was no answer in time; the action may still complete.", is_failure=True)
    except asyncio.CancelledError:
        session.add_notice(
            "This master stops, or no longer leads. Check whether the action took effect.", is_failure=True
        )
    else:
        return True
    return False


def _place(name: str, fields: dict[str, Any], *, is_done: bool) -> str:
    """Return the page that shows the effect of an action."""
    if name in JOB_ACTIONS:
        return job_actions.place_after(name, fields, is_done=is_done)
    if name not in PATH_ACTIONS:
        return "/" if name == "elect" else "/workers"
    try:
        path = paths.parse(fields.get("path", ""))
    except AlluxioError:
        return "/browse"
    return browse_link(place_after(name, path) if is_done else path)
