"""`alluxio exec ufsTest`, `ufsIOTest`, `hdfsMountTest`: test an under storage from this host, without a cluster."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

import click

from pyalluxio.cli.forms import TEXT, form_options, printable, show
from pyalluxio.cli.fs.mount import mount_options, properties_of
from pyalluxio.cli.fs.support import bytes_of
from pyalluxio.cli.ignored_options import warn_if_given
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.cli.storage.opening import new_folder, opened, option_option
from pyalluxio.errors import AlluxioError, InvalidArgument, NotDirectory, NotFound
from pyalluxio.passwords import without_passwords

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.ufs.interface import Ufs

TEST_TIMEOUT_S = 300.0
# A whole cluster that writes and reads 4 GB with a slow line.
SPEED_TIMEOUT_S = 6 * 3600.0
MOUNT_TESTS = ("createOpenTest", "createParentTest", "listStatusTest", "renameFileTest", "deleteFileTest")

path_option = click.option(
    "--path", "uri", metavar="URI", help="The folder of the storage, such as s3://bucket/folder."
)


class Result(NamedTuple):
    """How a test ended; problem is "" if it passed."""

    name: str
    meaning: str
    problem: str
    duration_s: float


@click.command("ufsTest", context_settings=HELP_NAMES)
@path_option
@click.option("--test", "names", multiple=True, metavar="NAME", help="Only this test; may be repeated.")
@option_option
@form_options()
@click.argument("argument", required=False, metavar="[URI]")
@click.pass_obj
def ufs_test(
    invocation: Invocation,
    uri: str | None,
    names: Sequence[str],
    properties: Sequence[str],
    form: str,
    argument: str | None,
) -> int:
    """Test whether an under storage does everything that Alluxio needs. The test uses a temporary folder.

    Exit code 1 if a test failed.

    \b
    Examples:
      alluxio exec ufsTest --path s3://bucket/folder
      alluxio exec ufsTest --path /mnt/nfs/data --test createAtomicTest --json
    """
    from pyalluxio.cli.storage.contract import TESTS

    unknown = [name for name in names if name not in TESTS]
    if unknown:
        raise InvalidArgument(f"Unknown test {unknown[0]}; choose from {', '.join(TESTS)}.")
    where = _one(uri, argument)
    return asyncio.run(_run_tests(invocation, where, properties_of(properties), names or tuple(TESTS), form))


@click.command("hdfsMountTest", context_settings=HELP_NAMES)
@path_option
@mount_options
@form_options()
@click.argument("argument", required=False, metavar="[URI]")
@click.pass_obj
def hdfs_mount_test(
    invocation: Invocation,
    uri: str | None,
    readonly: bool,
    shared: bool,
    properties: Sequence[str],
    form: str,
    argument: str | None,
) -> int:
    """Test whether a folder in HDFS or another storage can be mounted: list it, and write to a temporary folder.

    With --readonly, nothing is written. Exit code 1 if a test failed.

    \b
    Examples:
      alluxio exec hdfsMountTest --path hdfs://namenode:8020/data
      alluxio exec hdfsMountTest --readonly --option alluxio.security.login.username=hdfs hdfs://namenode:8020/data
    """
    if shared:
        warn_if_given("--shared", because="the test mounts nothing")
    names = () if readonly else MOUNT_TESTS
    return asyncio.run(
        _run_tests(invocation, _one(uri, argument), properties_of(properties), names, form, is_folder=True)
    )


@click.command("ufsIOTest", context_settings=HELP_NAMES)
@path_option
@click.option("--io-size", default="4G", show_default=True, help="The size of each file.")
@click.option("--threads", type=click.IntRange(1, 1024), default=4, show_default=True, help="Files at a time.")
@click.option("--cluster", "on_workers", is_flag=True, help="On all hosts of conf/workers at the same time.")
@click.option(
    "--cluster-limit",
    type=int,
    default=0,
    help="Only on the first hosts, or the last ones if negative.  [default: all]",
)
@option_option
@form_options()
@click.argument("argument", required=False, metavar="[URI]")
@click.pass_obj
def ufs_io_test(
    invocation: Invocation,
    uri: str | None,
    io_size: str,
    threads: int,
    on_workers: bool,
    cluster_limit: int,
    properties: Sequence[str],
    form: str,
    argument: str | None,
) -> int:
    """Measure how fast an under storage can be written and read. The test uses a temporary folder.

    \b
    Examples:
      alluxio exec ufsIOTest --path s3://bucket/folder --io-size 512MB --threads 8
      alluxio exec ufsIOTest --path hdfs://namenode:8020/data --cluster
    """
    where, file_bytes = _one(uri, argument), bytes_of(io_size)
    if file_bytes < 1:
        raise InvalidArgument(f"--io-size must be 1 byte or more, not {io_size}.")
    if on_workers:
        return _measure_on_workers(invocation, where, file_bytes, threads, cluster_limit, properties, form)
    warn_if_given("--cluster-limit", because="it belongs to --cluster")
    row = asyncio.run(_measure(invocation, where, file_bytes, threads, properties_of(properties)))
    show(form, row, lambda: _speed_lines([row]))
    return 0


def _one(named: str | None, argument: str | None) -> str:
    """Return the storage, which 2.9 takes as an argument in some commands, and the newer command line as --path."""
    if (named is None) == (argument is None):
        raise click.UsageError("Expected the URI of one folder, as in --path s3://bucket/folder.")
    return (named or argument or "").rstrip("/") or "/"


# --- tests ------------------------------------------------------------------------------------------------------------


async def _run_tests(
    invocation: Invocation,
    uri: str,
    properties: Mapping[str, str],
    names: Sequence[str],
    form: str,
    *,
    is_folder: bool = False,
) -> int:
    """Run tests one after the other, and print the result of each; return 1 if one failed."""
    from pyalluxio.cli.storage.contract import TESTS

    results: list[Result] = []

    async def one(name: str, meaning: str, test: Callable[[], Any]) -> None:
        began_s, problem = time.monotonic(), ""
        try:
            async with asyncio.timeout(TEST_TIMEOUT_S):
                await test()
        except TimeoutError:
            problem = f"It did not finish within {TEST_TIMEOUT_S:.0f} s."
        except (AlluxioError, OSError) as error:
            problem = str(error)
        result = Result(name, meaning, problem, time.monotonic() - began_s)
        results.append(result)
        if form == TEXT:
            click.echo(_line(result))

    async with opened(invocation, uri, properties) as store:
        if is_folder:
            await one("listRootTest", "The folder can be listed.", lambda: _look(store, uri))
        if names and not any(result.problem for result in results):
            async with new_folder(store, uri) as folder:
                for name in names:
                    meaning = (TESTS[name].__doc__ or "").splitlines()[0]
                    place = f"{folder}/{name}"

                    async def test(name: str = name, place: str = place) -> None:
                        await store.make_directory(place)
                        await TESTS[name](store, place)

                    await one(name, meaning, test)
    failed = [result for result in results if result.problem]
    if form == TEXT:
        click.echo(f"{len(results) - len(failed)} of {len(results)} tests passed.")
    else:
        show(form, [result._asdict() for result in results], list)
    return int(bool(failed))


def _line(result: Result) -> str:
    mark = click.style("[FAILED]", fg="red") if result.problem else click.style("[ OK ]", fg="green")
    return f"{mark} {result.name}: {printable(result.problem) or result.meaning}"


async def _look(store: Ufs, uri: str) -> None:
    status = await store.status(uri)
    if status is None:
        raise NotFound(f"{uri} does not exist.")
    if not status.is_directory:
        raise NotDirectory(f"{uri} is a file; only folders can be mounted.")
    await store.list(uri)


# --- speed ------------------------------------------------------------------------------------------------------------


async def _measure(
    invocation: Invocation, uri: str, file_bytes: int, threads: int, properties: Mapping[str, str]
) -> dict[str, Any]:
    from pyalluxio.cli.progress_bar import Amount, progress_bar
    from pyalluxio.cli.storage.speed import measure

    moved = 0
    with progress_bar(without_passwords(uri)) as shown:

        def advance(count: int) -> None:
            nonlocal moved
            moved += count
            shown(Amount(moved, 2 * threads * file_bytes))

        async with opened(invocation, uri, properties) as store, new_folder(store, uri) as folder:
            speed = await measure(store, folder, threads, file_bytes, advance)
    return {
        "host": invocation.configuration("master").machine.host_name,
        "threads": threads,
        "bytes": speed.total_bytes,
        "writeSeconds": round(speed.write_s, 3),
        "readSeconds": round(speed.read_s, 3),
        "writtenBytesPerSecond": speed.written_per_s,
        "readBytesPerSecond": speed.read_per_s,
    }


def _speed_lines(rows: Sequence[Mapping[str, Any]]) -> list[str]:
    from pyalluxio.obs.official_words import size

    lines = [
        f"{row['host']}: {size(row['bytes'])} in {row['threads']} files; "
        f"written at {size(row['writtenBytesPerSecond'])}/s, read at {size(row['readBytesPerSecond'])}/s"
        for row in rows
    ]
    if len(rows) > 1:
        written, read = (sum(row[key] for row in rows) for key in ("writtenBytesPerSecond", "readBytesPerSecond"))
        lines.append(f"All {len(rows)} hosts: written at {size(written)}/s, read at {size(read)}/s")
    return lines


def _measure_on_workers(
    invocation: Invocation,
    uri: str,
    file_bytes: int,
    threads: int,
    limit: int,
    properties: Sequence[str],
    form: str,
) -> int:
    import json

    from pyalluxio.cli.cluster import cluster_folder, process_hosts
    from pyalluxio.processes.hosts import host_files
    from pyalluxio.processes.hosts.many_hosts import ManyHosts

    cluster_folder.require_by_hand(invocation, "uses no ssh: run `alluxio exec ufsIOTest` on each host")
    if properties:
        raise InvalidArgument(
            "--option applies only to this host. For --cluster, set the properties in conf/ on all hosts."
        )
    hosts = host_files.read(invocation.configuration(), "workers")
    hosts = hosts[:limit] if limit > 0 else hosts[limit:] if limit < 0 else hosts
    there = ManyHosts.of(invocation.configuration(), invocation.overrides)
    words = ("exec", "ufsIOTest", "--path", uri, "--io-size", str(file_bytes), "--threads", str(threads), "--json")
    results = process_hosts.run(there, [there.alluxio(host, *words, name="worker") for host in hosts], SPEED_TIMEOUT_S)
    failed = process_hosts.failures(results)
    rows = [{**json.loads(result.output), "host": result.job.host.name} for result in results if not result.problem]
    show(form, rows, lambda: _speed_lines(rows))
    if failed:
        raise process_hosts.hosts_failed(invocation, failed, there)
    return 0
