"""The pages about the activity of a master: cached files, files to be persisted, calls that clients wait for."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from pyalluxio.conf import Configuration
from pyalluxio.web.auth.visitor import files, user_of
from pyalluxio.web.pages.site import FILES, Site, closed, number
from pyalluxio.web.sources.master_facts import MasterFacts
from pyalluxio.web.sources.master_sources import MasterSources
from pyalluxio.web.views.cached import ROWS_MAX as CACHED_ROWS_MAX
from pyalluxio.web.views.cached import CachedView, cached, with_owned
from pyalluxio.web.views.calls import ROWS_MAX, calls
from pyalluxio.web.views.persisting import persisting


def routes(
    site: Site, conf: Configuration, shown: Callable[[], Awaitable[MasterFacts]], sources: MasterSources
) -> list[Route]:
    """Return the routes; `shown` gives the facts of this master, unless its pages are closed."""

    async def of_files() -> MasterFacts:
        facts = await shown()
        if not conf.boolean(FILES):
            raise closed(FILES)
        return facts

    async def data(request: Request) -> Response:
        facts = await of_files()
        user, after = user_of(request), request.query_params.get("after", "")
        view = CachedView((), 0, "", "", is_first=False)
        if not after:
            with files(sources.view, user) as context:
                view = cached(context, sources.blocks.some, len(sources.blocks), number(request, "begin"))
        if not view.next:
            owned = await sources.owned(user, after, CACHED_ROWS_MAX)
            with files(sources.view, user) as context:
                view = with_owned(context, view, owned)
        return await site.page(request, "cached.html", view, name=facts.address, renews=False)

    async def waiting(request: Request) -> Response:
        facts = await of_files()
        with files(sources.view, user_of(request)) as context:
            view = persisting(context, sources.persists(), number(request, "after", -1))
        return await site.page(request, "persisting.html", view, name=facts.address)

    async def under_way(request: Request) -> Response:
        facts = await shown()
        known = sources.calls
        with files(sources.view, user_of(request)) as context:
            view = calls(context, known.longest(ROWS_MAX), known.slow, len(known.by_task), known.monotonic_s())
        return await site.page(request, "calls.html", view, name=facts.address, serves=facts.is_serving)

    return [Route("/data", data), Route("/persisting", waiting), Route("/calls", under_way)]
