"""`alluxio fs getfacl`, `setfacl`: access control lists."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from pyalluxio.cli.forms import form_options, listing
from pyalluxio.cli.fs.support import each, fs_command, paths_argument, run, run_each
from pyalluxio.cli.ignored_options import warn_if_given

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_system import AsyncFileSystem


@fs_command("getfacl", "alluxio fs getfacl /data")
@form_options()
@paths_argument("PATH")
@click.pass_obj
def getfacl(invocation: Invocation, words: tuple[str, ...], form: str) -> int:
    """Print the access control list of a path, default entries last."""

    async def work(fs: AsyncFileSystem) -> None:
        from pyalluxio.cli.fs import data as fs_data
        from pyalluxio.cli.fs import format as fs_format

        async def one(path: str) -> None:
            file = await fs.get_status(path)
            keys = ("path", "owner", "group", "acl", "defaultAcl")
            output(
                lambda: {key: value for key, value in fs_data.of_file(file).items() if key in keys},
                lambda: fs_format.acl_lines(file),
            )

        with listing(form) as output:
            await each(fs, words, one)

    return run(invocation, words, work, cluster_defaults=False)


@fs_command(
    "setfacl",
    """alluxio fs setfacl -m user:alice:rwx,group:analysts:r-x /data
    alluxio fs setfacl -d -m user:alice:rwx /data
    alluxio fs setfacl -x user:alice /data
    alluxio fs setfacl --set user::rwx,group::r-x,other::--- /data
    alluxio fs setfacl -R -b /data""",
)
@click.option("-d", "--default", "is_default", is_flag=True, help="The entries are default ones: for new children.")
@click.option("-R", "--recursive", is_flag=True, help="Change everything below, too.")
@click.option("--set", "replace", metavar="ENTRIES", help="Replace the list by these entries.")
@click.option("-m", "modify", metavar="ENTRIES", help="Add or change entries.")
@click.option("-x", "remove", metavar="ENTRIES", help="Remove entries, named without bits.")
@click.option("-b", "remove_all", is_flag=True, help="Remove all entries but the base ones.")
@click.option("-k", "remove_default", is_flag=True, help="Remove the default entries.")
@paths_argument("PATH")
@click.pass_obj
def setfacl(
    invocation: Invocation,
    words: tuple[str, ...],
    is_default: bool,
    recursive: bool,
    replace: str | None,
    modify: str | None,
    remove: str | None,
    remove_all: bool,
    remove_default: bool,
) -> int:
    """Change an access control list by exactly one of --set, -m, -x, -b, -k.

    An entry is `[default:](user|group|mask|other):[name]:rwx`; several are separated by commas.
    """
    actions = {
        "REPLACE": replace,
        "MODIFY": modify,
        "REMOVE": remove,
        "REMOVE_ALL": remove_all or None,
        "REMOVE_DEFAULT": remove_default or None,
    }
    chosen = [(action, value) for action, value in actions.items() if value is not None]
    if len(chosen) != 1:
        raise click.UsageError("Choose exactly one of --set, -m, -x, -b, -k.")
    action, value = chosen[0]

    from pyalluxio.client.acl import parse_entries

    entries = parse_entries(value, with_bits=action != "REMOVE") if isinstance(value, str) else []
    if not entries:
        warn_if_given("-d", because="-b and -k take no entries")
    if is_default:
        entries = [entry._replace(is_default=True) for entry in entries]

    async def change(fs: AsyncFileSystem, path: str) -> None:
        await fs.set_acl(path, action, entries, recursive=recursive)

    return run_each(invocation, words, change)
