"""`alluxio fs check-cached`: how much of a directory's files is cached, judged by a sample."""

from __future__ import annotations

import random
from collections.abc import AsyncIterator, Iterator, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

import click

from pyalluxio.cli.forms import form_options, listing
from pyalluxio.cli.fs.support import each, fs_command, paths_argument, run
from pyalluxio.errors import AlluxioError, NotDirectory

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.file_system import AsyncFileSystem

LIMIT_MAX = 100_000
NAMES_MAX = 100
FULL, PARTIAL, NONE, FAILED = "fullyCached", "partiallyCached", "notCached", "failed"
TITLES = {FULL: "Fully cached", PARTIAL: "Partially cached", NONE: "Not cached", FAILED: "Failed"}


@fs_command(
    "check-cached",
    """alluxio fs check-cached /data/2026
    alluxio fs check-cached --sample 10 --limit 500 /data/2026""",
)
@click.option(
    "--limit",
    type=click.IntRange(1, LIMIT_MAX),
    default=1000,
    show_default=True,
    help="Maximum number of files to check.",
)
@click.option("--sample", type=click.IntRange(1), default=1, show_default=True, help="Check only one in N files.")
@form_options(has_format=False)
@paths_argument("PATH")
@click.pass_obj
def command(invocation: Invocation, words: tuple[str, ...], limit: int, sample: int, form: str) -> int:
    """Check how many of the files in a directory are cached; those in directories below are not counted.

    Files that are neither cached completely nor in the under storage cannot be read. They count as failed.
    """

    async def work(fs: AsyncFileSystem) -> None:
        async def one(path: str) -> None:
            if not (await fs.get_status(path)).is_directory:
                raise NotDirectory(f"{path} must be a directory.")
            files = fs.iterate_status(path, exclude_mount_info=True, with_ids=False)
            checked = Checked(await chosen(files, sample, limit, random.Random()))
            output(lambda: {"path": path, **checked.data()}, lambda: checked.text())
            failed = checked.counts[FAILED]
            if failed:
                raise AlluxioError(
                    f"{failed:,} files cannot be read: they are neither cached completely nor in the under storage."
                )

        with listing(form) as output:
            await each(fs, words, one)

    return run(invocation, words, work, cluster_defaults=False)


class Sampled(NamedTuple):
    """What counts of a file."""

    path: str
    length: int
    cached_percentage: int
    is_stored: bool

    @property
    def state(self) -> str:
        if self.length == 0 or self.cached_percentage == 100:
            return FULL
        if not self.is_stored:
            return FAILED
        return PARTIAL if self.cached_percentage else NONE


async def chosen(files: AsyncIterator[FileInfo], ratio: int, limit: int, chance: random.Random) -> list[Sampled]:
    """Return one of `ratio` complete files, at most `limit`, each with equal probability; holds no more than that."""
    kept: list[Sampled] = []
    count = 0
    async for file in files:
        if file.is_directory or not file.is_completed:
            continue
        count += 1
        place = len(kept) if len(kept) < limit else chance.randrange(count)
        if place >= limit:
            continue
        # A file that waits to be persisted may have blocks in the under storage that no worker has.
        is_stored = file.persistence_state in ("PERSISTED", "TO_BE_PERSISTED")
        sampled = Sampled(file.path, file.length, file.in_alluxio_percentage, is_stored)
        if place == len(kept):
            kept.append(sampled)
        else:
            kept[place] = sampled
    return sorted(chance.sample(kept, min(count // ratio, len(kept))))


class Checked:
    """The counts of a sample, and some names of each kind."""

    def __init__(self, files: Sequence[Sampled]) -> None:
        self.counts = dict.fromkeys(TITLES, 0)
        self.names: dict[str, list[str]] = {state: [] for state in TITLES}
        self.total_bytes = sum(file.length for file in files)
        self.cached_bytes = sum(file.length * file.cached_percentage // 100 for file in files)
        for file in files:
            self.counts[file.state] += 1
            if len(self.names[file.state]) < NAMES_MAX:
                self.names[file.state].append(file.path)

    def data(self) -> dict[str, Any]:
        """Return everything under names for programs."""
        files = {state: {"count": self.counts[state], "samples": self.names[state]} for state in TITLES}
        sizes = {"bytes": self.total_bytes, "cachedBytes": self.cached_bytes}
        return {"checked": sum(self.counts.values()), **files, **sizes}

    def text(self) -> Iterator[str]:
        """Yield the lines of the newer command line."""
        from pyalluxio.obs.official_words import size

        yield f"Total files checked: {sum(self.counts.values())}"
        for state, title in TITLES.items():
            yield f"{title} files count: {self.counts[state]}"
        yield f"Total bytes checked: {size(self.total_bytes)}"
        yield f"Approximate bytes cached: {size(self.cached_bytes)}"
        for state, title in TITLES.items():
            yield f"--------------{title} files samples (up to {NAMES_MAX})------------------"
            yield from self.names[state]
            yield ""
