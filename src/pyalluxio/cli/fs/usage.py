"""`alluxio fs du`, `count`, `getCapacityBytes`, `getUsedBytes`: how much files take, and how much workers hold."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import click

from pyalluxio.cli.forms import TEXT, form_options, listing, show
from pyalluxio.cli.fs.support import each, fs_command, paths_argument, run
from pyalluxio.cli.ignored_options import warn_if_given
from pyalluxio.cli.master_calls import ask

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.file_system import AsyncFileSystem


@fs_command(
    "du",
    """alluxio fs du /data
    alluxio fs du -s -h /data
    alluxio fs du -d 1 -h /data
    alluxio fs du -g /data""",
    short_help_option=False,
)
@click.option("-h", "--human-readable", is_flag=True, help="Print sizes such as 12.50MB.")
@click.option("-s", "--summarize", is_flag=True, help="One line for all files below the path.")
@click.option(
    "-d",
    "--max-depth",
    type=click.IntRange(0),
    metavar="N",
    help="One line for the path, and one for each folder up to N levels below it.",
)
@click.option("-g", "--by-worker", is_flag=True, help="Show how much the workers of each host hold; each copy counts.")
@click.option("-m", "--memory", is_flag=True, help="Show how much is in the top tier.")
@form_options()
@paths_argument("PATH")
@click.pass_obj
def du(
    invocation: Invocation,
    words: tuple[str, ...],
    human_readable: bool,
    summarize: bool,
    max_depth: int | None,
    by_worker: bool,
    memory: bool,
    form: str,
) -> int:
    """Show the sizes of files below a path, and how many of the bytes are cached."""
    if summarize and max_depth:
        raise click.UsageError(f"-s and --max-depth {max_depth} cannot be combined: give one of them.")
    depth = 0 if summarize else max_depth
    if form != TEXT:
        warn_if_given("-h", because="it applies only to text")

    async def work(fs: AsyncFileSystem) -> None:
        from pyalluxio.cli.fs import format as fs_format

        def show(path: str, sums: Usage) -> None:
            output(
                lambda: {
                    "path": path,
                    "length": sums.length,
                    "inAlluxioBytes": sums.cached,
                    "inMemoryBytes": sums.in_memory,
                    "bytesByWorker": sums.by_worker,
                },
                lambda: fs_format.du_lines(
                    path,
                    sums.length,
                    sums.cached,
                    sums.in_memory,
                    memory=memory,
                    by_worker=sums.by_worker if by_worker else None,
                    human_readable=human_readable,
                ),
            )

        async def one(path: str) -> None:
            pages = fs._status_pages(
                path, recursive=True, exclude_mount_info=True, with_ids=False, with_locations=by_worker or form != TEXT
            )
            entries = (entry async for page in pages for entry in page)
            if depth is None:
                async for entry in entries:
                    if not entry.is_directory:
                        show(entry.path, usage_of(entry))
            else:
                for folder, total in await folder_totals(path, entries, depth):
                    show(folder, total)

        if form == TEXT:
            click.echo(fs_format.du_header(memory=memory, by_worker=by_worker))
        with listing(form) as output:
            await each(fs, words, one)

    return run(invocation, words, work, cluster_defaults=False)


@dataclass(slots=True)
class Usage:
    """Bytes of one or more files, and where they are."""

    length: int = 0
    cached: int = 0
    in_memory: int = 0
    by_worker: dict[str, int] = field(default_factory=dict)

    def add(self, other: Usage) -> None:
        self.length += other.length
        self.cached += other.cached
        self.in_memory += other.in_memory
        for host, count in other.by_worker.items():
            self.by_worker[host] = self.by_worker.get(host, 0) + count


def usage_of(file: FileInfo) -> Usage:
    """Return the usage of one file; the shares in Alluxio and in memory are percentages of its length.

    As in 2.9, `by_worker` is the space that the file takes on each host. So it exceeds the file's length where two
    workers of a host have a copy, as they do after `up --workers` has given the file to another one.
    """
    by_worker: dict[str, int] = {}
    for block in file.blocks:
        for location in block.locations:
            by_worker[location.address.host] = by_worker.get(location.address.host, 0) + block.length
    cached = file.length * file.in_alluxio_percentage // 100
    return Usage(file.length, cached, file.length * file.in_memory_percentage // 100, by_worker)


async def folder_totals(top: str, entries: AsyncIterable[FileInfo], depth: int) -> list[tuple[str, Usage]]:
    """Return the usage of `top` and of each folder up to `depth` levels below it, by name and parents first.

    entries  a recursive listing of `top`, in any order
    Cost:    one addition for each file, and memory only for the folders that are returned.
    """
    totals: defaultdict[tuple[str, ...], Usage] = defaultdict(Usage, {(): Usage()})
    prefix = top.rstrip("/") + "/"
    async for entry in entries:
        names = entry.path[len(prefix) :].split("/") if entry.path != top else []
        if entry.is_directory:
            totals.setdefault(tuple(names[:depth]), Usage())
        else:
            totals[tuple(names[:-1][:depth])].add(usage_of(entry))
    for level in range(max(map(len, totals)), 0, -1):
        for folder in [names for names in totals if len(names) == level]:
            totals[folder[:-1]].add(totals[folder])
    return [(prefix + "/".join(folder) if folder else top, totals[folder]) for folder in sorted(totals)]


@fs_command("count", "alluxio fs count -h /data", short_help_option=False)
@click.option("-h", "--human-readable", is_flag=True, help="Print the bytes as 12.50MB.")
@form_options()
@paths_argument("PATH")
@click.pass_obj
def count(invocation: Invocation, words: tuple[str, ...], human_readable: bool, form: str) -> int:
    """Count the files, the folders and the bytes below a path, which is not counted itself."""
    if form != TEXT:
        warn_if_given("-h", because="it applies only to text")

    async def work(fs: AsyncFileSystem) -> None:
        from pyalluxio.cli.fs import format as fs_format

        async def one(path: str) -> None:
            files, folders, total_bytes = 0, 0, 0
            async for file in fs.iterate_status(
                path, recursive=True, exclude_mount_info=True, with_ids=False, with_percentages=False
            ):
                if file.is_directory:
                    folders += 1
                else:
                    files += 1
                    total_bytes += file.length
            output(
                lambda: {"path": path, "files": files, "folders": folders, "bytes": total_bytes},
                lambda: fs_format.count_lines(files, folders, total_bytes, human_readable=human_readable),
            )

        with listing(form) as output:
            await each(fs, words, one)

    return run(invocation, words, work, cluster_defaults=False)


SERVICE = "alluxio.grpc.block.BlockMasterClientService"


@fs_command("getCapacityBytes", "alluxio fs getCapacityBytes")
@form_options()
@click.pass_obj
def capacity(invocation: Invocation, form: str) -> None:
    """Print how many bytes the live workers can hold."""
    from pyalluxio.wire.gen.block_master_pb2 import GetCapacityBytesPOptions
    from pyalluxio.wire.methods import method

    rpc = method(SERVICE, "GetCapacityBytes")
    count: int = ask(invocation, lambda client: client.call(rpc, GetCapacityBytesPOptions())).bytes
    show(form, {"capacityBytes": count}, lambda: [f"Capacity Bytes: {count}"])


@fs_command("getUsedBytes", "alluxio fs getUsedBytes")
@form_options()
@click.pass_obj
def used(invocation: Invocation, form: str) -> None:
    """Print how many bytes the live workers hold."""
    from pyalluxio.wire.gen.block_master_pb2 import GetUsedBytesPOptions
    from pyalluxio.wire.methods import method

    rpc = method(SERVICE, "GetUsedBytes")
    count: int = ask(invocation, lambda client: client.call(rpc, GetUsedBytesPOptions())).bytes
    show(form, {"usedBytes": count}, lambda: [f"Used Bytes: {count}"])
