"""The page with the configuration of a process, the same for masters and workers: searched, filtered, in parts."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from typing import Any

from starlette.requests import Request
from starlette.responses import Response

from pyalluxio.conf import Configuration, Entry
from pyalluxio.web.pages.site import Site, page_number
from pyalluxio.web.views.configuration import configuration, visible


async def configuration_page(
    site: Site, request: Request, visible: VisibleConfiguration, conf: Configuration, *, name: str
) -> Response:
    """Return the page; `name` is the process whose configuration it is."""
    asked = request.query_params
    view = configuration(
        await visible.entries(conf),
        conf.warnings,
        show=asked.get("show", ""),
        searched=asked.get("q", ""),
        page=page_number(request),
    )
    return await site.page(request, "configuration.html", view, name=name, renews=False)


def official_configuration(entries: Iterable[Entry]) -> dict[str, Any]:
    """Return the answer of 2.9's `webui_config`: the properties that have a value."""
    rows = [{"left": entry.name, "middle": entry.raw, "right": entry.source} for entry in entries]
    return {"configuration": rows, "whitelist": ["/"]}


class VisibleConfiguration:
    """Caches the last requested listing of the configuration, which takes some 50 ms; credentials are masked."""

    def __init__(self) -> None:
        self._conf: Configuration | None = None
        self._entries: list[Entry] = []

    async def entries(self, conf: Configuration) -> list[Entry]:
        """Return the properties that have a value."""
        if conf is not self._conf:
            entries = await asyncio.to_thread(visible, conf)
            self._conf, self._entries = conf, entries
        return self._entries
