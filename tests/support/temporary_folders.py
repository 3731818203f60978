"""Empties the temporary folders of a file's tests once they have all passed.

Pytest keeps them until later runs, and a cluster leaves some 100 MB, so the gate would need tens of gigabytes. Pytest's
own remedy deletes a test's folder while the cluster of its file may still use it, and never those of a file's fixtures.
"""

from __future__ import annotations

import shutil
from collections.abc import Generator
from pathlib import Path

import pytest


class Emptying:
    """A plugin. The folders themselves stay, so that no path is used twice in a process."""

    def __init__(self, factory: pytest.TempPathFactory) -> None:
        self._factory = factory
        self._settled: set[Path] = set()  # emptied, or to be kept
        self._has_failed = False

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(self, fixturedef: pytest.FixtureDef[object]) -> Generator[None, object, object]:
        if fixturedef.scope != "session":
            return (yield)
        before = self._folders()
        try:
            return (yield)
        finally:
            self._settled |= self._folders() - before

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        self._has_failed |= report.failed
        return report

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(
        self, item: pytest.Item, nextitem: pytest.Item | None
    ) -> Generator[None, object, object]:
        result = yield
        if nextitem is not None and nextitem.path != item.path:  # the file's fixtures have ended
            new = self._folders() - self._settled
            self._settled |= new
            if not self._has_failed:
                mounts = Path("/proc/self/mountinfo").read_text() if new else ""
                for folder in new:
                    # What is mounted in a folder is not the test's to delete.
                    if not folder.is_symlink() and folder.is_dir() and str(folder) not in mounts:
                        _empty(folder)
            self._has_failed = False
        return result

    def _folders(self) -> set[Path]:
        return set(self._factory.getbasetemp().iterdir())


def _empty(folder: Path) -> None:
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(mode=0o700, exist_ok=True)
