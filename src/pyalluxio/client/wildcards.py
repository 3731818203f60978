"""Paths with `*`: each component is matched by itself, and nothing else is special."""

from __future__ import annotations

import fnmatch
import re
from collections.abc import AsyncIterator
from typing import TYPE_CHECKING

from pyalluxio import path as paths
from pyalluxio.errors import FileDoesNotExist, NotFound

if TYPE_CHECKING:
    from pyalluxio.client.path_calls import PathCalls

WILDCARD = "*"


async def expand(fs: PathCalls, path: str) -> AsyncIterator[str]:
    """Yield the paths that a path with `*` matches.

    Raises:   FileDoesNotExist: nothing matches.
    """
    found = [paths.ROOT]
    for component in paths.components(path):
        if WILDCARD not in component:
            found = [paths.join(base, component) for base in found]
            continue
        pattern = component_pattern(component)
        matching = []
        for base in found:
            try:
                async for child in fs.iterate_status(
                    base, with_ids=False, with_percentages=False, prefix=component.partition(WILDCARD)[0]
                ):
                    if child.path != base and pattern.match(child.name):
                        matching.append(child.path)
            except NotFound:
                continue
        found = sorted(matching)
    if not paths.components(path)[-1].count(WILDCARD):
        found = [one for one in found if await fs.exists(one)]
    if not found:
        raise FileDoesNotExist(f"{path} does not exist.")
    for one in found:
        yield one


def component_pattern(component: str) -> re.Pattern[str]:
    """Return the pattern for one component of a path."""
    return re.compile(fnmatch.translate(re.sub(r"([?\[])", r"[\1]", component)))
