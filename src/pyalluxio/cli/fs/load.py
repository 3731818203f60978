"""`alluxio fs load`: load files into the cache, and wait for it or not."""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import AsyncIterator, Callable, Sequence
from typing import TYPE_CHECKING, Any

import click

from pyalluxio.cli.forms import printable
from pyalluxio.cli.fs.support import bytes_of, expand, fs_command, is_pattern, own_names, paths_argument, run
from pyalluxio.cli.ignored_options import accepted, warn_if_given
from pyalluxio.errors import AlluxioError, InvalidArgument, ResourceExhausted, Unknown, raise_all

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_system import AsyncFileSystem

POLL_S = 0.5
FAILURES_PRINTED_MAX = 20
SUBMIT, PROGRESS, STOP = "submit", "progress", "stop"
RUNNING = ("RUNNING", "VERIFYING")


def load_options(function: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options that both forms of the command have."""
    options = (
        click.option("--submit", "action", flag_value=SUBMIT, help="Load in the background."),
        click.option("--progress", "action", flag_value=PROGRESS, help="Show the progress of a load."),
        click.option("--stop", "action", flag_value=STOP, help="Stop a load; blocks that are loaded stay cached."),
        click.option("--bandwidth", help="Limit per second for all workers together, such as 100MB."),
        click.option(
            "--verify",
            is_flag=True,
            help="Compare cached blocks with their checksums and mend them; check afterwards for missing blocks.",
        ),
        click.option("--partial-listing", is_flag=True, help="Do not count the files first."),
        click.option("--metadata-only", is_flag=True, help="Load only metadata, not the content."),
        click.option(
            "--file-filter-regx",
            "--file-filter-regex",
            "name_pattern",
            metavar="PATTERN",
            help="Load only files whose full name matches this regular expression, such as '.*\\.parquet'.",
        ),
        accepted("--skip-if-exists", is_flag=True, because="cached files are always skipped"),
        click.option(
            "--format",
            "form",
            type=click.Choice(["TEXT", "JSON"], case_sensitive=False),
            metavar="[text|json]",
            help="Format of the progress report.",
        ),
        click.option("--verbose", is_flag=True, help="Also show the files that failed."),
        click.option("--json", "only_json", is_flag=True, help="Print only JSON, for programs."),
    )
    for option in reversed(options):
        function = option(function)
    return function


@fs_command(
    "load",
    """alluxio fs load /data/2026
    alluxio fs load s3://lake/images ~/lake/labels
    alluxio fs load /data --submit --bandwidth 100MB
    alluxio fs load /data --progress --verbose
    alluxio fs load /data --stop""",
)
@click.option("--local", is_flag=True, help="Load everything on the worker of this host.")
@load_options
@paths_argument("PATH...")
@click.pass_obj
def command(invocation: Invocation, /, words: tuple[str, ...], action: str | None, local: bool, **options: Any) -> int:
    """Load the files at and below paths into the cache, and wait until they are there.

    Fails if a file could not be loaded, and names it. The workers continue if the command is interrupted or the
    leading master fails.
    """
    if not local:
        return _load(invocation, words, action, **options)
    only_json = options.pop("only_json")
    if action is not None or any(options.values()):
        raise click.UsageError(
            "--local cannot be combined with other options, because the command itself loads the files."
        )
    return run(invocation, words, lambda fs: _load_here(fs, words, only_json), cluster_defaults=False)


async def _paths(fs: AsyncFileSystem, words: Sequence[str], failures: list[AlluxioError]) -> AsyncIterator[str]:
    """Yield the paths that the words match; one that matches nothing adds to `failures`."""
    for word in words:
        try:
            async for path in expand(fs, word):
                yield path
        except AlluxioError as error:
            failures.append(error)


async def _load_here(fs: AsyncFileSystem, words: Sequence[str], only_json: bool) -> None:
    """Load files one after the other, as 2.9 does, but go on after a failure."""
    failures: list[AlluxioError] = []
    loaded = []
    async for path in _paths(fs, words, failures):
        count = len(failures)
        try:
            async for file, error in fs.load_here(path):
                if error is not None:
                    failures.append(Unknown(f"{printable(file)} could not be loaded: {error}"))
        except ResourceExhausted as full:
            failures.append(full)
        if len(failures) == count:
            loaded.append(path)
            if not only_json:
                click.echo(printable(f"{path} loaded"))
    if only_json:
        click.echo(json.dumps({"paths": loaded, "errors": list(map(str, failures))}))
    raise_all(failures)


@click.command("load", context_settings={"help_option_names": ["-h", "--help"]})
@click.option("--path", required=True, help="Path to load.")
@load_options
@click.pass_obj
def job_load(invocation: Invocation, /, path: str, action: str | None, **options: Any) -> int:
    """Load the files at and below a path into the cache; the same as `fs load`.

    \b
    Example:
      alluxio job load --path /data --submit
    """
    return _load(invocation, own_names([path]), action, **options)


def _load(
    invocation: Invocation,
    words: Sequence[str],
    action: str | None,
    *,
    bandwidth: str | None,
    verify: bool,
    partial_listing: bool,
    metadata_only: bool,
    name_pattern: str | None,
    form: str | None,
    verbose: bool,
    only_json: bool,
) -> int:
    options: dict[str, Any] = {
        "bandwidth": None if bandwidth is None else bytes_of(bandwidth),
        "verify": verify,
        "partial_listing": partial_listing,
    }
    if metadata_only or name_pattern is not None:
        options |= {"metadata_only": metadata_only, "name_pattern": _checked(name_pattern or "")}
    if action in (PROGRESS, STOP) and any(options.values()):
        raise click.UsageError(f"--{action} cannot be combined with options for a new load.")
    if action != PROGRESS:
        warn_if_given("--format", "--verbose", because="it belongs to --progress")
    elif only_json and (form or "").upper() == "TEXT":
        warn_if_given("--format", because="--json takes precedence")
    if metadata_only:
        warn_if_given("--bandwidth", "--verify", because="--metadata-only loads no content")

    async def work(fs: AsyncFileSystem) -> int:
        if action is None:
            return await _load_and_wait(fs, words, options, only_json=only_json)
        return max([await act_on(fs, word) for word in words])

    async def act_on(fs: AsyncFileSystem, word: str) -> int:
        if is_pattern(word):
            raise InvalidArgument(f"--{action} takes paths without wildcards: {word}.")
        path = await anext(expand(fs, word))
        if action == SUBMIT:
            job_id = await _submit(fs, path, options)
            content = {"path": path, "jobId": job_id or None, "wasRunning": not job_id}
            click.echo(json.dumps(content) if only_json else _submitted(path, job_id, options))
            return 0
        if action == STOP:
            is_stopped = await fs.stop_load(path)
            text = (
                f"Load '{path}' is successfully stopped."
                if is_stopped
                else f"Cannot find load job for path {path}, it might have already been stopped or finished"
            )
            click.echo(json.dumps({"path": path, "stopped": is_stopped}) if only_json else text)
            return 0
        return await _show_progress(fs, path, form or "TEXT", verbose=verbose, only_json=only_json)

    return run(invocation, words, work, cluster_defaults=False)


def _checked(name_pattern: str) -> str:
    try:
        re.compile(name_pattern)
    except re.error as error:
        raise InvalidArgument(f"{name_pattern} is not a regular expression: {error}.") from None
    return name_pattern


async def _submit(fs: AsyncFileSystem, path: str, options: dict[str, Any]) -> str:
    """Begin a load; return its id, "" if that path is being loaded already."""
    # The request of 2.9 knows only three options.
    if "name_pattern" in options:
        return str(await fs.jobs.load(path, **options))
    return await fs.submit_load(path, **options)


def _submitted(path: str, job_id: str, options: dict[str, Any]) -> str:
    if job_id:
        return f"Load '{path}' is successfully submitted. JobId: {job_id}"
    limit = "unlimited" if options["bandwidth"] is None else options["bandwidth"]
    verifies = "true" if options["verify"] else "false"
    return f"Load already running for path '{path}', updated the job with new bandwidth: {limit}, verify: {verifies}"


async def _show_progress(fs: AsyncFileSystem, path: str, form: str, *, verbose: bool, only_json: bool) -> int:
    """Print a report; return 1 for a load that has failed, so that scripts notice it."""
    facts = await fs.load_progress(path, verbose=verbose)
    state = json.loads(facts)["mJobState"]
    if only_json:
        click.echo(facts)
    else:
        is_json = form.upper() == "JSON"
        click.echo(f"Progress for loading path '{path}':")
        click.echo(facts if is_json else await fs.load_progress(path, as_json=False, verbose=verbose))
    return int(state == "FAILED")


# --- waiting -------------------------------------------------------------------------------------------------------


async def _load_and_wait(fs: AsyncFileSystem, words: Sequence[str], options: dict[str, Any], *, only_json: bool) -> int:
    failures: list[AlluxioError] = []
    reports = []
    async for path in _paths(fs, words, failures):
        try:
            report = await _loaded(fs, path, options)
        except AlluxioError as error:
            failures.append(error)
            continue
        reports.append({"path": path, **report})
        if report.get("verifiedByteCount") and not only_json:
            verified, mended = report["verifiedByteCount"], report["mendedBlockCount"]
            click.echo(printable(f"{path}: {verified:,} cached bytes verified; blocks mended: {mended:,}"), err=True)
        if (failure := _failure(path, report)) is not None:
            failures.append(failure)
        elif not only_json:
            was_there = not report["mLoadedByteCount"] and report.get("cachedByteCount")
            click.echo(printable(f"{path} already in Alluxio fully" if was_there else f"{path} loaded"))
    if only_json:
        click.echo(json.dumps(reports[0] if len(reports) == 1 else reports))
    raise_all(failures)
    return 0


async def _loaded(fs: AsyncFileSystem, path: str, options: dict[str, Any]) -> dict[str, Any]:
    """Load a path; return the last report, with the files that failed."""
    from pyalluxio.cli.fs.load_output import progress

    is_new = bool(await _submit(fs, path, options))
    if not is_new:
        click.echo(f"{path} is already being loaded; waiting for that load to finish.", err=True)
    try:
        with progress(path) as show:
            wait = ""
            while True:
                report = json.loads(await fs.load_progress(path))
                show(report)
                if report["mJobState"] in RUNNING and (why := _problem(report)) != wait:
                    wait = why
                    click.echo(why or "A worker is registered.", err=True)
                if report["mJobState"] not in RUNNING:
                    break
                await asyncio.sleep(POLL_S)
    except asyncio.CancelledError:
        click.echo(
            f"The cluster continues to load {path}. `alluxio fs load {path} --progress` shows the progress, "
            f"`alluxio fs load {path} --stop` stops it.",
            err=True,
        )
        raise
    return json.loads(await fs.load_progress(path, verbose=True))  # type: ignore[no-any-return]


def _problem(report: dict[str, Any]) -> str:
    return str(report.get("mFailureReason", {}).get("message", ""))


def _failure(path: str, report: dict[str, Any]) -> AlluxioError | None:
    """Return why a path is not loaded completely, with the files that failed; None if it is."""
    state, count = report["mJobState"], report["mFailedFileCount"]
    problem = _problem(report)
    if state == "SUCCEEDED" and not count:
        return None
    if state == "STOPPED":
        return Unknown(f"The load of {path} was stopped before it finished.")
    # Official masters have only the paths in the under storage.
    failures = report.get("failures") or [
        {"path": where, "reason": why} for where, why in report.get("mFailedFilesWithReasons", {}).items()
    ]
    lines = [f"  {printable(each['path'])}: {printable(each['reason'])}" for each in failures[:FAILURES_PRINTED_MAX]]
    if count > len(lines):
        lines.append(
            f"  … and {count - len(lines):,} more; `alluxio fs load {path} --progress --verbose` shows up to 500."
        )
    title = f"{count:,} {'file' if count == 1 else 'files'} of {path} could not be loaded" if count else path
    return Unknown("\n".join([f"{title}{f'. {problem}' if problem else ':'}", *lines]))
