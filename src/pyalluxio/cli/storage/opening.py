"""Opens an under storage for a command that uses it without a cluster, and makes a temporary folder in it."""

from __future__ import annotations

import asyncio
import contextlib
import secrets
from collections.abc import AsyncIterator, Mapping
from typing import TYPE_CHECKING

import click

from pyalluxio.cli.forms import printable
from pyalluxio.errors import AlluxioError
from pyalluxio.passwords import without_passwords

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.conf import Configuration
    from pyalluxio.ufs.interface import Ufs

CLEANUP_TIMEOUT_S = 60.0
# Properties of the installation that say how to reach a storage.
OF_STORAGES = ("alluxio.underfs.", "s3a.", "aws.", "fs.")

option_option = click.option(
    "--option", "properties", multiple=True, metavar="KEY=VALUE", help="A property for this storage, as for `fs mount`."
)


@contextlib.asynccontextmanager
async def opened(invocation: Invocation, uri: str, properties: Mapping[str, str]) -> AsyncIterator[Ufs]:
    """Open a storage as a master of this installation would."""
    from pyalluxio.ufs import registry
    from pyalluxio.ufs.patience import briefly

    conf = invocation.configuration("master")
    store = registry.open(uri, options_for(conf, uri, properties), conf)
    try:
        with briefly():
            yield store
    finally:
        await store.close()


def options_for(conf: Configuration, uri: str, properties: Mapping[str, str]) -> dict[str, str]:
    """Return the options of a storage: the given ones, over those of the root mount if that is in the same service."""
    from pyalluxio.master.namespace.operations import root_mount

    root = root_mount(conf)
    return {**(dict(root.properties) if _service(root.ufs_uri) == _service(uri) else {}), **properties}


def options_for_other_cluster(conf: Configuration, uri: str, properties: Mapping[str, str]) -> dict[str, str]:
    """Return `options_for`, over the installation's own properties for storages, which another cluster lacks."""
    names = (name for name in conf.settings() if name.startswith(OF_STORAGES))
    return {name: conf.text(name) for name in names} | options_for(conf, uri, properties)


def _service(uri: str) -> str:
    """Return the scheme and the authority, such as `s3://bucket`; "" for a local folder."""
    scheme, separator, rest = uri.partition("://")
    return f"{scheme}://{rest.partition('/')[0]}" if separator else ""


@contextlib.asynccontextmanager
async def new_folder(store: Ufs, uri: str) -> AsyncIterator[str]:
    """Make a folder for tests; delete it at the end, also after Ctrl-C."""
    was_there = await store.status(uri) is not None
    folder = f"{uri.rstrip('/')}/alluxio-test-{secrets.token_hex(6)}"
    await store.make_directory(folder)
    try:
        yield folder
    finally:
        try:
            async with asyncio.timeout(CLEANUP_TIMEOUT_S):
                await store.delete_directory(folder, recursive=True)
                if not was_there:
                    await store.delete_directory(uri)
        except (AlluxioError, TimeoutError) as error:
            why = str(error) or f"it took longer than {CLEANUP_TIMEOUT_S:.0f} s"
            click.echo(
                f"{printable(without_passwords(folder))} could not be deleted ({why}). Delete it yourself.", err=True
            )
