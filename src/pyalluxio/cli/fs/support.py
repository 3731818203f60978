"""Shared code of the `alluxio fs` commands: arguments, the connection, wildcards, errors of several paths.

An `fs` command connects, does its work on one event loop and disconnects. The cluster is found by the authority of a
path (`alluxio://host:port/…`), else by the configuration.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from functools import wraps
from itertools import takewhile
from typing import TYPE_CHECKING, Any

import click

from pyalluxio import path as paths
from pyalluxio.cli.fs import known_names
from pyalluxio.client import wildcards
from pyalluxio.client.wildcards import WILDCARD
from pyalluxio.errors import AlluxioError, InvalidArgument, raise_all

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem

    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_system import AsyncFileSystem

# A user waits: if no master answers, the command gives up early.
UNREACHABLE_MAX_MS = 5_000

# The default of commands; programs wait 5 minutes for a worker that restarts.
BLOCK_READ_RETRY = "alluxio.user.block.read.retry.max.duration"
BLOCK_READ_RETRY_MAX = "20s"

HELP_NAMES = {"help_option_names": ["-h", "--help"]}
LONG_HELP_ONLY = {"help_option_names": ["--help"]}  # where -h means human-readable, as in 2.9

_LITERAL = "pyalluxio.literal"


def fs_command(
    name: str, examples: str, *, short_help_option: bool = True
) -> Callable[[Callable[..., Any]], click.Command]:
    """Return the decorator that makes an `fs` command; `examples` is shown below the options, line by line."""
    epilog = "\b\nExamples:\n" + "\n".join(f"  {line.strip()}" for line in examples.strip().splitlines())
    settings = HELP_NAMES if short_help_option else LONG_HELP_ONLY
    return click.command(name, context_settings=settings, epilog=epilog)


def arity(words: Sequence[str], minimum: int, maximum: int | None) -> None:
    """Raise a usage error, in the words of 2.9, unless a command got as many arguments as it takes."""
    name = click.get_current_context().info_name
    count = len(words)
    if count < minimum:
        raise click.UsageError(f"Command {name} requires at least {arguments(minimum)} ({count} provided)")
    if maximum is not None and count > maximum:
        raise click.UsageError(f"Command {name} requires at most {arguments(maximum)} ({count} provided)")


def arguments(count: int) -> str:
    return f"{count} argument" if count == 1 else f"{count} arguments"


def run(
    invocation: Invocation,
    words: Sequence[str],
    work: Callable[[AsyncFileSystem], Awaitable[int | None]],
    *,
    cluster_defaults: bool = True,
) -> int:
    """Connect to the cluster that the paths name, do `work`, disconnect; return its exit code, 0 for None.

    `cluster_defaults` is False for commands that none of the cluster's 800 defaults affects. Defaults of paths always
    apply, such as how often a listing checks the under storage.
    """

    async def main() -> int:
        from pyalluxio.cli import master_calls
        from pyalluxio.client.file_system import AsyncFileSystem, authority_of
        from pyalluxio.client.masters.outage import Outage
        from pyalluxio.conf.addresses import master_rpc_addresses

        configuration = invocation.configuration("client")
        if not configuration.is_set_by_user(BLOCK_READ_RETRY):
            configuration = configuration.with_overrides({BLOCK_READ_RETRY: BLOCK_READ_RETRY_MAX})
        target, outage = target_of(words), Outage()

        async def connected() -> int:
            fs = await AsyncFileSystem.connect(
                target,
                configuration=configuration,
                cluster_defaults=cluster_defaults,
                may_fall_back=False,
                path_defaults=True,
                unreachable_max_ms=UNREACHABLE_MAX_MS,
                outage=outage,
            )
            try:
                return await work(fs) or 0
            finally:
                await fs.close()

        masters = master_rpc_addresses(configuration, authority_of(target))
        return await master_calls.patiently(
            connected(),
            outage,
            master_calls.masters_at(masters, configuration),
            gives_up_after_s=master_calls.gives_up_after_s(configuration),
            prints_wait=True,
        )

    return asyncio.run(main())


def run_each(
    invocation: Invocation, words: Sequence[str], action: Callable[[AsyncFileSystem, str], Awaitable[None]]
) -> int:
    """Connect, do `action` for every path that `words` match, and disconnect; see `run` and `each`."""

    async def work(fs: AsyncFileSystem) -> None:
        await each(fs, words, lambda path: action(fs, path))

    return run(invocation, words, work)


def own_names(words: Sequence[str]) -> tuple[str, ...]:
    """Return the words of the current command, with paths of the cluster in the place of `known_names`."""
    context = click.get_current_context()
    names = known_names.candidates(context.command.name or "", words)

    async def translate(fs: AsyncFileSystem) -> None:
        for word, candidate in names.items():
            names[word] = await known_names.translated(fs, word, candidate)

    if names:
        run(context.obj, words, translate, cluster_defaults=False)
    return tuple(names.get(word, word) for word in words)


def new_path(text: str) -> str:
    """Return the path to which a command is to copy data.

    Raises:   InvalidPath: the data would go to another one.
    """
    paths.require_name(text)
    return paths.parse_own(text)


def is_literal() -> bool:
    """Return whether the command was called with `--literal`."""
    context = click.get_current_context(silent=True)
    return context is not None and bool(context.meta.get(_LITERAL))


def is_pattern(path: str) -> bool:
    """Return whether a path contains a wildcard `*`."""
    return WILDCARD in path and not is_literal()


def target_of(words: Sequence[str]) -> str:
    """Return the cluster that paths name by `alluxio://authority/` or `//authority/`; empty when none does.

    Raises:   InvalidArgument: they name different ones.
    """
    found = sorted({paths.authority(word) for word in words} - {""})
    if len(found) > 1:
        from pyalluxio.conf.addresses import names_same_masters

        if not all(names_same_masters(found[0], each) for each in found):
            raise InvalidArgument(f"One command works on one cluster; the paths name {' and '.join(found)}.")
    return found[0] if found else ""


async def expand(fs: AsyncFileSystem, text: str) -> AsyncIterator[str]:
    """Yield the paths that a text with `*` matches, each component by itself; a text without `*` as it is.

    Raises:   FileDoesNotExist: nothing matches.
    """
    path = paths.parse_own(text)
    if not is_pattern(path):
        yield path
        return
    async for found in wildcards.expand(fs, path):
        yield found


async def each(fs: AsyncFileSystem, words: Sequence[str], action: Callable[[str], Awaitable[None]]) -> None:
    """Do `action` for every path; failures do not stop the rest and are raised together at the end."""
    failures: list[AlluxioError] = []
    for word in words:
        try:
            async for path in expand(fs, word):
                try:
                    await action(path)
                except AlluxioError as error:
                    failures.append(error)
        except AlluxioError as error:
            failures.append(error)
    raise_all(failures)


def bytes_of(text: str) -> int:
    """Return the bytes of a size such as 1KB. InvalidArgument: not a size."""
    from pyalluxio.conf.values import parse_size_bytes

    try:
        return parse_size_bytes(text)
    except ValueError as error:
        raise InvalidArgument(f'"{text}" is not a size: {error}') from None


recursive_option = click.option("-R", "-r", "--recursive", is_flag=True, help="Include everything below directories.")


def _complete(context: click.Context, parameter: click.Parameter, incomplete: str) -> list[CompletionItem]:
    from pyalluxio.cli import completion

    return completion.paths(context, parameter, incomplete)


def _remember_literal(context: click.Context, _: click.Parameter, is_given: bool) -> None:
    context.meta[_LITERAL] = is_given


def paths_argument(usage: str) -> Callable[[Callable[..., Any]], Callable[..., Any]]:
    """Return the decorator that adds the arguments of a command, and the option that takes its paths as they are.

    usage  such as `PATH [MEDIUM...]`. The help shows it, and it decides how many arguments the command accepts
    """
    names = usage.split()
    minimum = len([*takewhile(lambda name: not name.startswith("["), names)])
    maximum = None if "..." in usage else len(names)
    words = click.argument("words", nargs=-1, metavar=usage, shell_complete=_complete)
    literal = click.option(
        "--literal",
        is_flag=True,
        expose_value=False,
        callback=_remember_literal,
        help="Treat * in a path as a normal character.",
    )

    def decorate(function: Callable[..., Any]) -> Callable[..., Any]:
        @wraps(function)
        def with_own_names(*others: Any, words: Sequence[str], **options: Any) -> Any:
            arity(words, minimum, maximum)
            # `mount` names a storage as such. `test` translates by itself, since its errors have their own exit code.
            is_exempt = click.get_current_context().command.name in ("mount", "test")
            return function(*others, words=words if is_exempt else own_names(words), **options)

        return literal(words(with_own_names))

    return decorate
