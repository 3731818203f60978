"""`alluxio fs setTtl`, `unsetTtl`: when a path expires."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from pyalluxio.cli.fs.support import fs_command, paths_argument, run_each
from pyalluxio.errors import InvalidArgument

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_system import AsyncFileSystem


@fs_command(
    "setTtl",
    """alluxio fs setTtl /tmp/report 10m
    alluxio fs setTtl --action free /data/2025 7d""",
)
@click.option(
    "--action",
    type=click.Choice(["delete", "free"], case_sensitive=False),
    default="delete",
    show_default=True,
    help="On expiry, delete the path, or free only its cached copies.",
)
@paths_argument("PATH TIME")
@click.pass_obj
def set_ttl(invocation: Invocation, words: tuple[str, ...], action: str) -> int:
    """Set the TTL of a path: PATH TIME, the time with a unit (ms, s, m, h, d) or in milliseconds."""
    ttl_ms = parse_time_ms(words[1])

    async def change(fs: AsyncFileSystem, path: str) -> None:
        await fs.set_attribute(path, ttl_ms=ttl_ms, ttl_action=action.upper(), recursive=True)
        click.echo(
            f"TTL of path '{path}' was successfully set to {ttl_ms} milliseconds, "
            f"with expiry action set to {action.upper()}"
        )

    return run_each(invocation, words[:1], change)


def parse_time_ms(text: str) -> int:
    """Return a time in milliseconds. InvalidArgument: not a time."""
    from pyalluxio.conf.values import parse_duration_ms

    try:
        return parse_duration_ms(text)
    except ValueError:
        raise InvalidArgument(f"{text} is not valid time") from None


@fs_command("unsetTtl", "alluxio fs unsetTtl /tmp/report")
@paths_argument("PATH")
@click.pass_obj
def unset_ttl(invocation: Invocation, words: tuple[str, ...]) -> int:
    """Remove the TTL of a path."""

    async def change(fs: AsyncFileSystem, path: str) -> None:
        await fs.set_attribute(path, ttl_ms=-1, recursive=True)
        click.echo(f"TTL of file '{path}' was successfully removed.")

    return run_each(invocation, words, change)
