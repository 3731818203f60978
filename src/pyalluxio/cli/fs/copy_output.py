"""What the copying commands print: a line for each file, and a progress bar on a terminal."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

import click

from pyalluxio.cli.forms import TEXT, printable, show
from pyalluxio.cli.progress_bar import Amount, progress_bar
from pyalluxio.client.copy.local_names import readable
from pyalluxio.errors import AlluxioError

if TYPE_CHECKING:
    from pyalluxio.client.copy.copy_items import Items
    from pyalluxio.client.copy.copy_plan import Plan


def report(line: str) -> None:
    """Print a line with local names: unchanged for a program, without control characters for a terminal."""
    click.echo(printable(readable(line)) if sys.stdout.isatty() else os.fsencode(line))


def report_of(form: str) -> Callable[[str], object]:
    """Return the function for the lines of a copy: they are left out if the result is printed as data."""
    return report if form == TEXT else str


@contextmanager
def copied(form: str, source: str, target: str, plan: Plan) -> Iterator[None]:
    """Print the result of a copy as data, also if it fails; nothing for text."""
    error = ""
    try:
        yield
    except AlluxioError as failure:
        error = str(failure)
        raise
    finally:
        if form != TEXT:
            items = plan.items
            content = {"source": source, "target": target, "fileCount": len(items), "byteCount": items.total_bytes}
            show(form, {**content, "error": error}, list)


@contextmanager
def progress(items: Items) -> Iterator[Callable[[float], None]]:
    """Show the progress of a copy on a terminal; provide the function that counts bytes."""
    if not items:
        yield _no_progress
        return
    what = f"{len(items)} files" if len(items) > 1 else next(iter(items)).source.rpartition("/")[2]
    with progress_bar(what) as show:
        done = 0.0

        def advance(count: float) -> None:
            nonlocal done
            done += count
            show(Amount(done, items.total_bytes))

        show(Amount(done, items.total_bytes))
        yield advance


def _no_progress(_: float) -> None:
    return
