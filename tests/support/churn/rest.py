"""At rest, cluster and under storage hold what was acknowledged, and nothing else."""

from __future__ import annotations

import asyncio
import hashlib
import time
from collections.abc import Sequence

from pyalluxio.client import AsyncFileSystem
from tests.support.churn import model
from tests.support.churn.content import content
from tests.support.churn.place import Place, together
from tests.support.e2e.stored import differences
from tests.support.waiting import pace

# Files on their way into the under storage get there, and unfinished ones are removed.
REST_S = 120.0
LOOK_INTERVAL_S = 0.5


async def check_at_rest(place: Place, clients: Sequence[AsyncFileSystem]) -> None:
    """Wait until a directory and its under storage are as they should be, and read all files with fresh clients.

    Raises:   AssertionError: they differ; it names the paths.
    """
    (state,) = place.states
    expected = {
        path.removeprefix(place.root): hashlib.sha256(content(version, place.versions[version].length)).hexdigest()
        for path, version in state
    }
    end_s = time.monotonic() + REST_S
    while True:
        listed = await clients[0].list_status(place.root, recursive=True, sync_interval_ms=0)
        infos = {info.path.removeprefix(place.root): info for info in listed}
        found = await asyncio.to_thread(differences, infos, place.ufs, expected)
        files = {path for path, info in infos.items() if not info.is_directory and info.is_completed}
        found += [f"{path} is missing" for path in expected.keys() - files]
        found += [f"{path} should not exist" for path in files - expected.keys()]
        if not found:
            break
        assert time.monotonic() < end_s, f"{place.root}, after {REST_S:g} s at rest: " + "; ".join(found)
        await pace(LOOK_INTERVAL_S)
    place.calls = []
    await together(*(place.look(fs, path) for path in place.files for fs in clients))
    model.following(place.states, place.calls)
