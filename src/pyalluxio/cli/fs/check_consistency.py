"""`alluxio fs checkConsistency`: find and repair differences between the cluster and its under storages."""

from __future__ import annotations

import json
import os
import sys
import tempfile
from collections.abc import Iterator
from typing import TYPE_CHECKING

import click

from pyalluxio.cli.forms import TEXT, form_options, listing, printable
from pyalluxio.cli.fs.progress_line import progress_line
from pyalluxio.cli.fs.support import each, fs_command, paths_argument, run
from pyalluxio.cli.ignored_options import warn_if_given
from pyalluxio.concurrency.parallel import for_each
from pyalluxio.errors import AlluxioError, raise_all

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.admin.consistency_walk import ConsistencyWalk
    from pyalluxio.client.file_system import AsyncFileSystem

# The paths to repair are kept in a file once there are more.
IN_MEMORY_BYTES = 1 << 20
FAILURES_MAX = 100


@fs_command(
    "checkConsistency",
    """alluxio fs checkConsistency /data
    alluxio fs checkConsistency -r /data/2026""",
)
@click.option("-r", "--repair", "repairs", is_flag=True, help="Update Alluxio to match the under storage.")
@click.option(
    "-t",
    "--threads",
    type=click.IntRange(1, 256),
    help="With -r: number of paths repaired at a time.  [default: 2 per CPU]",
)
@form_options(has_format=False)
@paths_argument("PATH...")
@click.pass_obj
def command(invocation: Invocation, words: tuple[str, ...], repairs: bool, threads: int | None, form: str) -> int:
    """List the files and directories that differ from the under storage, or repair them.

    A repair loads new and changed files and removes those that have vanished there. Files that exist only in Alluxio
    are kept; if the under storage has another file with the same name, an error is reported.
    """
    if not repairs:
        warn_if_given("--threads", because="nothing is repaired without -r")
    count = threads or 2 * len(os.sched_getaffinity(0))

    async def work(fs: AsyncFileSystem) -> None:
        from pyalluxio.client.admin.consistency_walk import ConsistencyWalk

        async def one(path: str) -> None:
            walk = ConsistencyWalk(fs)
            with PathList() as found:
                async with progress_line(lambda: f"{walk.directories:,} directories checked: {walk.at}"):
                    async for differing in walk.differing(path):
                        found.add(differing)
                failures = [*walk.failures]
                if form == TEXT:
                    _print(path, found, threads=count if repairs else 0, is_complete=not failures)
                if repairs:
                    failures += await _repair(walk, found, count, prints=form == TEXT)
                if form != TEXT:
                    output(lambda: {"path": path, "inconsistent": [*found], "failed": len(failures)}, list)
            raise_all(failures)

        with listing(form) as output:
            await each(fs, words, one)

    return run(invocation, words, work, cluster_defaults=False)


def _print(path: str, found: PathList, *, threads: int, is_complete: bool) -> None:
    """Print what was found; `threads` is not 0 if it is about to be repaired."""
    if found.count and threads:
        _echo(f"{path} has: {found.count} inconsistent files. Repairing with {threads} threads.")
    elif found.count:
        click.echo("The following files are inconsistent:")
        for each_path in found:
            _echo(each_path)
    elif is_complete:
        _echo(f"{path} is consistent with the under storage system.")


async def _repair(walk: ConsistencyWalk, found: PathList, threads: int, *, prints: bool) -> list[AlluxioError]:
    """Repair paths, `threads` at a time; return the failures."""
    failures: list[AlluxioError] = []
    failed = 0

    async def repair(path: str) -> None:
        nonlocal failed
        if prints:
            _echo(f"repairing path: {path}")
        try:
            await walk.repair(path)
        except AlluxioError as error:
            failed += 1
            if len(failures) < FAILURES_MAX:
                failures.append(error)
            return
        if prints:
            _echo(f"{path} repaired")

    await for_each(found, repair, threads)
    if failed > len(failures):
        failures.append(AlluxioError(f"{failed - len(failures)} more paths were not repaired."))
    return failures


def _echo(line: str) -> None:
    click.echo(printable(line) if sys.stdout.isatty() else line, color=True)


class PathList:
    """Any number of paths, in a temporary file once they take more than a megabyte."""

    def __init__(self) -> None:
        self.count = 0
        self._file = tempfile.SpooledTemporaryFile(IN_MEMORY_BYTES)  # noqa: SIM115 - closed by `__exit__`

    def add(self, path: str) -> None:
        self._file.write(json.dumps(path).encode() + b"\n")  # a name may contain a line break
        self.count += 1

    def __iter__(self) -> Iterator[str]:
        self._file.seek(0)
        for line in self._file:
            yield json.loads(line)

    def __enter__(self) -> PathList:
        return self

    def __exit__(self, *_: object) -> None:
        self._file.close()
