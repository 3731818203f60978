"""`alluxio fs mount`, `updateMount`, `unmount`: folders of under storages in the namespace."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Mapping, Sequence
from itertools import chain
from typing import TYPE_CHECKING, Any

import click

from pyalluxio import path as paths
from pyalluxio.cli.forms import TEXT, form_options, printable, show
from pyalluxio.cli.fs.support import fs_command, paths_argument, run, run_each
from pyalluxio.cli.ignored_options import last_values, warn, warn_if_given
from pyalluxio.errors import InvalidArgument, Unknown
from pyalluxio.passwords import without_passwords
from pyalluxio.schemes import scheme_of

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_system import AsyncFileSystem

_BUCKETS = ("s3://", "s3a://", "gs://")
OPTION_HELP = "A property of the storage; or @FILE with a line for each, which keeps keys from other users' `ps`."
_PROFILE = "alluxio.underfs.s3.profile"
_OF_BUCKETS = ("alluxio.underfs.s3.", "alluxio.underfs.gcs.", "alluxio.underfs.object.store.", "s3a.", "aws.")


def mount_options(function: Callable[..., Any]) -> Callable[..., Any]:
    """Add the options of a mount point to a command."""
    for option in (
        click.option("--option", "properties", multiple=True, metavar="KEY=VALUE", help=OPTION_HELP),
        click.option("--shared", is_flag=True, help="Give all users the access of the mounting user."),
        click.option("--readonly", is_flag=True, help="Refuse changes below the mount point."),
    ):
        function = option(function)
    return function


def properties_of(texts: Sequence[str]) -> dict[str, str]:
    """Return the properties of `key=value` and `@file` texts, and warn of misspelled keys.

    Raises:   InvalidArgument: no key; a text may be secret and is not shown.
    """
    from pyalluxio.cli.storage.option_names import warning_for

    properties = []
    for text in chain.from_iterable(map(_lines_of, texts)):
        key, separator, value = text.partition("=")
        if not separator or not key:
            raise InvalidArgument("--option needs key=value, or @FILE with such lines.")
        if warning := warning_for(key):
            click.echo(f"Warning: {printable(warning)}", err=True)
        properties.append((key, value))
    return last_values(properties)


def _lines_of(text: str) -> list[str]:
    """Return a text itself, or for `@file` the lines of that file without comments. Raises ConfigurationError."""
    if not text.startswith("@"):
        return [text]
    from pyalluxio.conf import text_file

    lines = map(str.strip, text_file.read_lines(os.path.expanduser(text[1:])))  # noqa: PTH111 - pathlib loads slowly
    return [re.sub(r"\s*=\s*", "=", line, count=1) for line in lines if line and not line.startswith("#")]


def warn_of_options(uri: str, options: Mapping[str, str]) -> None:
    """Print a warning for each option that has no effect on this kind of storage, or on its encryption."""
    from pyalluxio.ufs.encryption_options import warnings_for

    for key, value in options.items():
        if value and key.startswith(_OF_BUCKETS) and scheme_of(uri) in ("", "file", "hdfs"):
            warn(f"{key} has no effect: {without_passwords(uri)} is not a bucket.")
    if options.get(_PROFILE) and (options.get("s3a.accessKeyId") or options.get("aws.accessKeyId")):
        warn(f"--profile, or {_PROFILE}, has no effect: the keys given with --option take precedence.")
    for warning in warnings_for(uri, options):
        click.echo(f"Warning: {warning}", err=True)


async def _warn_of_workers(fs: AsyncFileSystem, path: str) -> None:
    """The leader has checked a storage only with the credentials of its own host."""
    from pyalluxio.client.admin.storage_checks import warnings_of_workers

    for warning in await warnings_of_workers(fs.context, path):
        click.echo(f"Warning: {printable(warning)}", err=True)


def path_of_bucket(uri: str) -> str:
    """Return the directory that the S3 endpoint serves by the name of a bucket. Raises InvalidArgument."""
    bucket, _, folder = uri.partition("://")[2].rstrip("/").partition("/")
    if folder:
        raise InvalidArgument(
            f"{without_passwords(uri)} is a part of a bucket, and the S3 endpoint would store the other keys of that "
            "bucket elsewhere. Mount the whole bucket, or name a path: alluxio fs mount PATH URI."
        )
    if bucket == "api" or not re.fullmatch(r"\w[\w.-]*", bucket):
        raise InvalidArgument(
            f"The S3 endpoint cannot serve {without_passwords(uri)} by that name: name a path, as in "
            "alluxio fs mount PATH URI."
        )
    return f"/{bucket}"


@fs_command(
    "mount",
    """alluxio fs mount
    alluxio fs mount /mnt/logs /var/log
    alluxio fs mount --readonly --shared /mnt/models /srv/models
    alluxio fs mount --shared s3://my-bucket""",
)
@mount_options
@click.option("--remount", is_flag=True, help="Replace a mount point that is there already.")
@form_options()
@paths_argument("[[PATH] UFS-URI]")
@click.pass_obj
def mount(
    invocation: Invocation,
    words: tuple[str, ...],
    readonly: bool,
    shared: bool,
    properties: tuple[str, ...],
    remount: bool,
    form: str,
) -> int:
    """Mount a folder of an under storage: PATH UFS-URI. Without arguments, list all mount points.

    A bucket without PATH is mounted at /BUCKET, where the S3 endpoint serves it by its own name.
    """
    if len(words) == 1 and words[0].lower().startswith(_BUCKETS):
        words = (path_of_bucket(words[0]), words[0])
    if len(words) not in (0, 2):
        raise click.UsageError(f"Command mount takes 0 or 2 arguments, not {len(words)}")
    if words and form != TEXT:
        raise click.UsageError("--json, --yaml and --format only apply to the list of mounts.")
    if not words:
        warn_if_given(
            "--readonly", "--shared", "--option", "--remount", because="without a path, mounts are only listed"
        )
    wanted = properties_of(properties)

    async def list_mounts(fs: AsyncFileSystem) -> None:
        from pyalluxio.cli.fs import format as fs_format
        from pyalluxio.cli.reports import report_services

        mounts = list((await fs.mount_table()).values())
        show(form, report_services.under_storages(mounts), lambda: fs_format.mount_lines(mounts))

    async def add(fs: AsyncFileSystem) -> None:
        path, ufs_uri = paths.parse_own(words[0]), words[1]
        try:
            await fs.mount(path, ufs_uri, read_only=readonly, shared=shared, properties=wanted, remount=remount)
        except Unknown as error:
            # Masters put a report of the call before the reason, with every option: the reason is its last line.
            raise Unknown(str(error).rstrip().splitlines()[-1]) from error
        click.echo(f"Mounted {without_passwords(ufs_uri)} at {path}")
        warn_of_options(ufs_uri, wanted)
        await _warn_of_workers(fs, path)

    return run(invocation, words[:1], add if words else list_mounts)


@fs_command("updateMount", "alluxio fs updateMount --readonly /mnt/s3")
@mount_options
@paths_argument("PATH")
@click.pass_obj
def update_mount(
    invocation: Invocation, words: tuple[str, ...], readonly: bool, shared: bool, properties: tuple[str, ...]
) -> int:
    """Replace all options of a mount point; options that are not given are off."""
    wanted = properties_of(properties)

    async def change(fs: AsyncFileSystem, path: str) -> None:
        from pyalluxio.ufs.encryption_options import is_about_encryption

        await fs.update_mount(path, read_only=readonly, shared=shared, properties=wanted)
        click.echo(f"Updated mount point options at {path}")
        if any(map(is_about_encryption, wanted)) and (point := (await fs.mount_table()).get(path)):
            warn_of_options(point.ufs_uri, wanted)
        await _warn_of_workers(fs, path)

    return run_each(invocation, words, change)


@fs_command("unmount", "alluxio fs unmount /mnt/s3")
@paths_argument("PATH")
@click.pass_obj
def unmount(invocation: Invocation, words: tuple[str, ...]) -> int:
    """Unmount a path; the under storage keeps all data."""

    async def change(fs: AsyncFileSystem, path: str) -> None:
        await fs.unmount(path)
        click.echo(f"Unmounted {path}")

    return run_each(invocation, words, change)
