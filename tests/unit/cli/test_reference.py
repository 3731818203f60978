"""The pages about commands are made from them, and so are the answers for commands that are not there yet."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from pyalluxio.cli import main
from pyalluxio.cli.unsupported import UNSUPPORTED
from tests.support.cli.commands import commands_of
from tests.unit.cli.conftest import Run

ROOT = Path(__file__).resolve().parents[3]


@pytest.mark.parametrize(
    "page", ["fs_reference", "command_reference", "metric_reference", "rpc_reference", "rest_reference", "dashboard"]
)
def test_the_page_is_up_to_date(page: str) -> None:
    """Users cannot find a flag or a command that is missing on the page."""
    check = [sys.executable, str(ROOT / "tools" / f"generate_{page}.py"), "--check"]
    done = subprocess.run(check, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("words", UNSUPPORTED, ids=" ".join)
def test_what_is_not_there_says_so_in_a_sentence(alluxio: Run, words: tuple[str, ...]) -> None:
    """ "Unknown command" lets people look for a typing error; a script has to see a failure."""
    for more in ((), ("--some-option", "/path")):
        code, out, err = alluxio(*words, *more)
        assert (code, out) == (1, "")
        assert err == f"`alluxio {' '.join(words)}` is not supported: {UNSUPPORTED[words]}.\n"


def test_what_is_there_is_not_called_missing() -> None:
    made = {*commands_of(main.program())} & {*UNSUPPORTED}
    assert not made, "remove these from cli/unsupported.py"


def test_the_calls_for_data_are_listed_as_supported() -> None:
    """A page that says that workers cannot read blocks sends its readers to another product."""
    page = (ROOT / "docs/reference/rpcs.md").read_text()
    (worker,) = [line for line in page.splitlines() if "`alluxio.grpc.block.BlockWorker`" in line]
    supported, missing = worker.split("|")[3:5]
    assert "`ReadBlock`" in supported
    assert not missing.strip()
