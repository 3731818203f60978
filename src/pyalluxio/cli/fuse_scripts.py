"""The commands behind bin/alluxio-fuse, which has the spelling of 2.9, and bin/mount.fuse.alluxio, for mount(8)."""

from __future__ import annotations

import contextlib
import io

import click

from pyalluxio.cli import fuse
from pyalluxio.cli.ignored_options import accepted, warn, warn_if_given
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES, LazyGroup, Place
from pyalluxio.fuse.kernel import options

of_2_9 = LazyGroup(
    "alluxio-fuse",
    "Mount and unmount folders with the commands of Alluxio 2.9; see also `alluxio fuse`.",
    {
        "mount": Place("pyalluxio.cli.fuse_scripts:mount_of_2_9", "Mount a path of the cluster at a local folder"),
        "stat": Place("pyalluxio.cli.fuse:list_mounts", "List the mounted folders of this host"),
        "umount": Place("pyalluxio.cli.fuse:unmount", "Unmount a folder"),
        "unmount": Place("pyalluxio.cli.fuse:unmount", "The same as umount", hidden=True),
    },
)


@click.command("mount", context_settings=HELP_NAMES)
@click.argument("mount_point", required=False)
@click.argument("path", required=False)
@click.option("-o", "words", multiple=True, metavar="OPTION,...", help="See `alluxio fuse mount --help`.")
@click.option("-n", "foreground", is_flag=True, help="Run until the folder is unmounted.")
@click.pass_context
def mount_of_2_9(
    context: click.Context, mount_point: str | None, path: str | None, words: tuple[str, ...], foreground: bool
) -> None:
    """Mount PATH, by default /, at the local folder MOUNT_POINT. Without arguments, list the mounts.

    \b
    Example:
      alluxio-fuse mount -o allow_other /mnt/data /data
    """
    if mount_point is None:
        warn_if_given("-o", "-n", because="without MOUNT_POINT, the mounts are only listed")
        context.invoke(fuse.list_mounts)
    else:
        fuse.start(context.obj, path or "/", mount_point, words, foreground=foreground)


@click.command("mount.fuse.alluxio", context_settings=HELP_NAMES)
@click.argument("path")
@click.argument("folder", metavar="DIR")
@click.option("-o", "words", multiple=True, metavar="OPTION,...", help="See `alluxio fuse mount --help`.")
@click.option("-f", "is_fake", is_flag=True, help="Only check the options.")
@click.option("-v", "is_verbose", is_flag=True, help="Print what was mounted.")
@accepted("-n", is_flag=True, because="/etc/mtab is never written")
@accepted("-s", is_flag=True, because="unknown mount options are always refused")
@accepted("-t", because="the type is always fuse.alluxio")
@click.pass_obj
def for_mount(
    invocation: Invocation, path: str, folder: str, words: tuple[str, ...], is_fake: bool, is_verbose: bool
) -> None:
    """Mount a line of /etc/fstab; mount(8) calls this for the type fuse.alluxio.

    \b
    Example:
      mount -t fuse.alluxio -o allow_other alluxio:///data /mnt/data
    """
    if is_fake:
        options.parse(words)
        for sentence in options.without_effect(words):
            warn(sentence)
        return
    with contextlib.nullcontext() if is_verbose else contextlib.redirect_stdout(io.StringIO()):
        fuse.start(invocation, path, folder, words, foreground=False)
