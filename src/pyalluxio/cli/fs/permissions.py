"""`alluxio fs chmod`, `chown`, `chgrp`: the permission bits, the owner and the group of a path."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import click

from pyalluxio.cli.fs.support import fs_command, paths_argument, recursive_option, run_each
from pyalluxio.errors import InvalidArgument

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_system import AsyncFileSystem

NAME = r"[\w][\w.-]*\$?"


@fs_command(
    "chmod",
    """alluxio fs chmod 640 /data/part-0
    alluxio fs chmod -R 755 /data
    alluxio fs chmod u=rw,g=r /data/part-0""",
)
@recursive_option
@paths_argument("MODE PATH")
@click.pass_obj
def chmod(invocation: Invocation, words: tuple[str, ...], recursive: bool) -> int:
    """Change permission bits: MODE PATH, the mode in octal digits or as u=rwx,g=rx,o=r."""
    mode = parse_mode(words[0])

    async def change(fs: AsyncFileSystem, path: str) -> None:
        await fs.set_attribute(path, mode=mode, recursive=recursive)
        click.echo(f"Changed permission of {path} to {mode:o}")

    return run_each(invocation, words[1:], change)


def parse_mode(text: str) -> int:
    """Return the permission bits of octal digits, or of `u=rwx,g=rx`; of further bits, only the sticky one is kept.

    Raises:  InvalidArgument: anything else, including `u+x`, which would depend on the current bits.
    """
    if re.fullmatch("[0-7]{1,5}", text):
        return int(text, 8) & 0o1777
    mode = 0
    for segment in text.split(","):
        parts = re.fullmatch("([ugoa]+)=([rwx]*)", segment)
        if parts is None:
            raise InvalidArgument(f"Invalid mode {text} - contains invalid segment {segment}")
        bits = sum({"r": 4, "w": 2, "x": 1}[permission] for permission in set(parts[2]))
        for target in parts[1]:
            mode |= bits * {"u": 0o100, "g": 0o10, "o": 1, "a": 0o111}[target]
    return mode


@fs_command(
    "chown",
    """alluxio fs chown alice /data/part-0
    alluxio fs chown -R alice:analysts /data""",
)
@recursive_option
@paths_argument("OWNER[:GROUP] PATH")
@click.pass_obj
def chown(invocation: Invocation, words: tuple[str, ...], recursive: bool) -> int:
    """Change the owner, and the group: OWNER[:GROUP] PATH."""
    match = re.fullmatch(f"({NAME})(?::({NAME}))?", words[0])
    if match is None:
        raise InvalidArgument(f'Failed to parse "{words[0]}" as user or user:group')
    owner, group = match.group(1), match.group(2)

    async def change(fs: AsyncFileSystem, path: str) -> None:
        await fs.set_attribute(path, owner=owner, group=group, recursive=recursive)
        if group is None:
            click.echo(f"Changed owner of {path} to {owner}")
        else:
            click.echo(f"Changed owner:group of {path} to {owner}:{group}.")

    return run_each(invocation, words[1:], change)


@fs_command("chgrp", "alluxio fs chgrp -R analysts /data")
@recursive_option
@paths_argument("GROUP PATH")
@click.pass_obj
def chgrp(invocation: Invocation, words: tuple[str, ...], recursive: bool) -> int:
    """Change the group: GROUP PATH."""
    group = words[0]

    async def change(fs: AsyncFileSystem, path: str) -> None:
        await fs.set_attribute(path, group=group, recursive=recursive)
        click.echo(f"Changed group of {path} to {group}")

    return run_each(invocation, words[1:], change)
