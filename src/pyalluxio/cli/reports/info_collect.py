"""`alluxio info collect`: one archive with everything needed for troubleshooting."""

from __future__ import annotations

import asyncio
import contextlib
import io
import os
import tarfile
import tempfile
import time
from collections.abc import AsyncIterable, AsyncIterator, Sequence
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any

import click

from pyalluxio.cli.ignored_options import accepted, warn_if_given
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.errors import AlluxioError

if TYPE_CHECKING:
    from pyalluxio.cli.cluster.running import Running
    from pyalluxio.processes.troubleshooting_data import Wanted
    from pyalluxio.wire.client.channel import Channel

CHOICES = ("all", "cluster", "conf", "env", "jvm", "log", "metrics")
NAMES_OF_2_9 = {
    "collectAlluxioInfo": "cluster",
    "collectConfig": "conf",
    "collectEnv": "env",
    "collectJvmInfo": "jvm",
    "collectLog": "log",
    "collectMetrics": "metrics",
}
# Time for a slow host to send its logs.
COLLECT_TIMEOUT_S = 600.0
REPORTS: dict[str, tuple[str, ...]] = {
    "summary": ("info", "report"),
    "nodes": ("info", "nodes"),
    "capacity": ("info", "cache"),
    "ufs": ("info", "report", "ufs"),
    "metrics": ("info", "report", "metrics"),
    "jobservice": ("info", "report", "jobservice"),
    "doctor": ("info", "doctor"),
    "quorum": ("quorum", "info"),
    "version": ("info", "version"),
}
# The other reports need the leader, and each would wait for one.
WITHOUT_LEADER = {"quorum", "version"}


@click.command(context_settings=HELP_NAMES)
@click.argument("what", type=click.Choice([*CHOICES, *NAMES_OF_2_9]), default="all", metavar=f"[{'|'.join(CHOICES)}]")
@click.argument("folder", required=False, type=click.Path(file_okay=False, path_type=Path))
@click.option("--output-dir", type=click.Path(file_okay=False, path_type=Path), help="Folder for the archive.")
@click.option("--local", is_flag=True, help="The files of this host only, running processes or not.")
@click.option("--start-time", metavar="TIME", help="Log lines from this time on, such as 2026-01-31T12:00:00.")
@click.option("--end-time", metavar="TIME", help="Log lines up to this time.")
@click.option("--include-logs", metavar="NAME,...", help="Only log files with these prefixes.")
@click.option("--exclude-logs", metavar="NAME,...", help="No log files with these prefixes.")
@click.option(
    "--additional-logs", metavar="NAME,...", help="Also files with these prefixes that do not end in .log or .out."
)
@click.option("--exclude-worker-metrics", is_flag=True, help="No metrics of workers.")
@accepted("--max-threads", hidden=True, because="the processes are asked one after the other")
@click.pass_obj
def collect(
    invocation: Invocation,
    what: str,
    folder: Path | None,
    output_dir: Path | None,
    local: bool,
    start_time: str | None,
    end_time: str | None,
    include_logs: str | None,
    exclude_logs: str | None,
    additional_logs: str | None,
    exclude_worker_metrics: bool,
) -> int:
    """Put logs, configuration, environment, stacks and metrics of all processes, and all reports, into one archive.

    For a support ticket, or for later. The data comes from the processes themselves, without ssh, and only superusers
    get it. Processes that do not answer are listed; --local collects their logs on their hosts. Credentials are masked;
    paths and user names are not: check the archive before you share it.

    \b
    Examples:
      alluxio info collect --output-dir /tmp
      alluxio info collect log --start-time 2026-01-31T12:00:00 --output-dir /tmp
      alluxio info collect --local --output-dir /tmp
    """
    from pyalluxio.cli.cluster.running import all_running
    from pyalluxio.processes.troubleshooting_data import PARTS, Wanted

    what = NAMES_OF_2_9.get(what, what)
    if include_logs and (exclude_logs or additional_logs):
        other = "--exclude-logs" if exclude_logs else "--additional-logs"
        raise click.UsageError(f"--include-logs and {other} cannot be combined: give one of them.")
    if what not in ("all", "log"):
        of_logs = ("--start-time", "--end-time", "--include-logs", "--exclude-logs", "--additional-logs")
        warn_if_given(*of_logs, because="no logs are collected")
    if local or what not in ("all", "metrics"):
        warn_if_given("--exclude-worker-metrics", because="no metrics of workers are collected")
    if output_dir and folder and output_dir != folder:
        raise click.UsageError("FOLDER and --output-dir cannot be combined: give one of them.")
    target = output_dir or folder
    if target is None:
        raise click.UsageError("--output-dir is missing: name the folder for the archive.")
    wanted = Wanted(
        PARTS if what == "all" else (what,),
        _parse_time(start_time),
        _parse_time(end_time),
        _names(include_logs),
        _names(exclude_logs),
        _names(additional_logs),
    )
    target.mkdir(parents=True, exist_ok=True)
    name = f"alluxio-info-{time.strftime('%Y%m%d-%H%M%S')}"
    path = target / f"{name}.tar.gz"
    with _private(path) as file, tarfile.open(fileobj=file, mode="w:gz") as tar:
        archive = Archive(tar, name)
        if local:
            asyncio.run(_local(invocation, archive, wanted))
        else:
            processes = asyncio.run(all_running(invocation.configuration()))
            if what != "cluster":
                asyncio.run(_remote(invocation, archive, processes, wanted, not exclude_worker_metrics))
            if what in ("all", "cluster"):
                _reports(invocation, archive, has_leader=any(process.leads for process in processes))
        if archive.failures:
            archive.add("not-collected.txt", "\n".join([*archive.failures, ""]).encode())
    for failure in archive.failures:
        click.echo(failure, err=True)
    if not archive.file_count:
        path.unlink()
        return 1
    click.echo(f"{archive.file_count} files are in {path}")
    return 0


class Archive:
    """A growing tar file; missing parts are noted."""

    def __init__(self, tar: tarfile.TarFile, name: str) -> None:
        self._tar = tar
        self._name = name
        self.file_count = 0
        self.failures: list[str] = []

    def add(self, name: str, data: bytes) -> None:
        self.add_file(name, io.BytesIO(data), len(data))

    def add_file(self, name: str, file: IO[bytes], size_bytes: int) -> None:
        member = tarfile.TarInfo(f"{self._name}/{name}")
        member.size, member.mtime, member.mode = size_bytes, int(time.time()), 0o600
        self._tar.addfile(member, file)
        self.file_count += 1

    async def add_all(self, folder: str, pieces: AsyncIterable[tuple[str, bytes]]) -> None:
        """Add files that arrive in pieces, one after the other; an interrupted file is kept as far as it arrived."""
        name, current = "", tempfile.TemporaryFile()  # noqa: SIM115 - it changes with every file
        try:
            async for next_name, data in pieces:
                if next_name != name:
                    self._finish(folder, name, current)
                    name = next_name
                current.write(data)
        finally:
            self._finish(folder, name, current)
            current.close()

    def _finish(self, folder: str, name: str, current: IO[bytes]) -> None:
        if name:
            size_bytes = current.tell()
            current.seek(0)
            # A name comes from another host: it must stay below its folder.
            self.add_file(f"{folder}/{name.replace('..', '_').lstrip('/')}", current, size_bytes)
        current.seek(0)
        current.truncate()


async def _local(invocation: Invocation, archive: Archive, wanted: Wanted) -> None:
    from pyalluxio.conf import load
    from pyalluxio.processes import troubleshooting_data

    if (cache := invocation.meant().cache) is None:
        conf = invocation.configuration("master")
        await archive.add_all("this-host", troubleshooting_data.collect(conf, wanted, None))
        return
    for process in cache.processes():
        conf = load(process.role, overrides=process.overrides, environ=process.environ)
        await archive.add_all(f"this-host/{process.role}", troubleshooting_data.collect(conf, wanted, None))


async def _remote(
    invocation: Invocation, archive: Archive, processes: Sequence[Running], wanted: Wanted, with_worker_metrics: bool
) -> None:
    from pyalluxio.cli.cluster.running import ask_each
    from pyalluxio.wire.gen.process_pb2 import CollectRequest
    from pyalluxio.wire.methods import method

    rpc = method("pyalluxio.process.ProcessService", "Collect")
    conf = invocation.configuration()

    async def question(process: Running, channel: Channel) -> None:
        parts = [part for part in wanted.parts if part != "metrics" or process.role == "master" or with_worker_metrics]
        request = CollectRequest(
            parts=parts,
            since=wanted.since,
            until=wanted.until,
            includedLogs=wanted.included_logs,
            excludedLogs=wanted.excluded_logs,
            additionalLogs=wanted.additional_logs,
        )

        async def pieces() -> AsyncIterator[tuple[str, bytes]]:
            async for piece in channel.server_stream(rpc, request, COLLECT_TIMEOUT_S):
                yield piece.name, piece.data

        if parts:
            await archive.add_all(f"{process.role}-{process.address.replace(':', '-')}", pieces())

    if not any(process.leads for process in processes):
        workers = ", ".join(process.address for process in processes if process.role == "worker") or "none"
        archive.failures.append(
            f"No master leads, so only the workers of conf/workers were asked: {workers}. For others run `alluxio "
            "info collect --local` on their hosts."
        )
    # One after the other: the archive is one file.
    for process in processes:
        answers = await ask_each(conf, [process], question)
        for _, error in answers.refused:
            archive.failures.append(
                f"The data of {process} is incomplete: {error} `alluxio info collect --local` on its host has the rest."
            )


def _reports(invocation: Invocation, archive: Archive, *, has_leader: bool) -> None:
    """Add the reports as text."""
    from pyalluxio.cli.main import run_words

    if not has_leader:
        archive.failures.append("No master leads: most reports of the cluster are missing.")
    for name, words in REPORTS.items():
        if not has_leader and name not in WITHOUT_LEADER:
            continue
        said = io.StringIO()
        try:
            with contextlib.redirect_stdout(said), contextlib.redirect_stderr(said):
                run_words(list(words), invocation)
        except (AlluxioError, click.ClickException) as error:
            said.write(f"{error}\n")
            archive.failures.append(f"`alluxio {' '.join(words)}` failed: {error}")
        archive.add(f"cluster/{name}.txt", said.getvalue().encode())


def _private(path: Path) -> Any:
    """Open a new file that only its owner reads."""
    return os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb")


def _parse_time(text: str | None) -> str:
    """Return a time as the lines of logs have it."""
    if not text:
        return ""
    try:
        return time.strftime("%Y-%m-%d %H:%M:%S", time.strptime(text.replace(" ", "T"), "%Y-%m-%dT%H:%M:%S"))
    except ValueError:
        raise click.UsageError(f'"{text}" is not a time: write 2026-01-31T12:00:00.') from None


def _names(text: str | None) -> list[str]:
    return [name.strip() for name in (text or "").split(",") if name.strip()]
