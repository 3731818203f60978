"""What end-to-end tests share: one JVM with the official shells, a browser, and files to write."""

from __future__ import annotations

import os
import random
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.peer.shells import OfficialShells, official_shells
from tests.support import browser
from tests.support.browser import DESKTOP, PHONE, Window
from tests.support.e2e.patient import sitecustomize
from tests.support.scale import IS_FULL

_STARTED_SHELLS: list[OfficialShells] = []


@pytest.fixture(scope="session")
def shells(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OfficialShells]:
    """The official shells; only for tests marked `java`."""
    with official_shells(tmp_path_factory.mktemp("shells")) as running:
        _STARTED_SHELLS.append(running)
        yield running


@pytest.fixture(scope="module", autouse=True)
def _without_idle_shells(request: pytest.FixtureRequest) -> None:
    """End the JVM after the files that need Java, which come first. It never rests, and a command would restart it."""
    tests = (item for item in request.session.items if item.path == request.path)
    if _STARTED_SHELLS and not any(item.get_closest_marker("java") for item in tests):
        _STARTED_SHELLS.pop().close()


@pytest.fixture(scope="module")
def patient() -> Iterator[None]:
    """Reads wait for a slow worker or leader, here and in new processes. Name it in `pytestmark`, so it comes first."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PYTHONPATH", str(Path(sitecustomize.__file__).parent), prepend=os.pathsep)
        for module, waits in sitecustomize.OF_CLIENTS.items():
            for name, wait_s in waits.items():
                patch.setattr(f"{module}.{name}", wait_s)
        yield


@pytest.fixture(scope="session")
def driver() -> Iterator[str]:
    with browser.browser() as running:
        yield running


@pytest.fixture(params=[DESKTOP, pytest.param(PHONE, marks=pytest.mark.full)], ids=["desktop", "phone"])
def window(request: pytest.FixtureRequest, driver: str) -> Iterator[Window]:
    opened = Window(driver, request.param)
    yield opened
    opened.close()


@pytest.fixture(scope="session")
def local_files(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    """Local files of the sizes at which something changes: nothing, one byte, one block and a byte, many chunks.

    With `make full` the last one has four blocks.
    """
    folder = tmp_path_factory.mktemp("files")
    sizes = {"empty": 0, "byte": 1, "block": (64 << 20) + 1, "large": (200 if IS_FULL else 10) << 20}
    content = random.Random(7).randbytes(1 << 20)
    files = {}
    for name, size in sizes.items():
        files[name] = folder / name
        with files[name].open("wb") as file:
            # No two megabytes are equal, so that a block in a wrong place cannot go unseen.
            for number in range(0, size, len(content)):
                part = number.to_bytes(8, "big") + content[8:]
                file.write(part[: size - number])
            assert file.tell() == size
    return files
