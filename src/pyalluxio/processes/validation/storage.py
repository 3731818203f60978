"""Checks whether this host can use the root under storage, and whether it is the same one as on the other hosts."""

from __future__ import annotations

import asyncio
import secrets
from typing import TYPE_CHECKING

from pyalluxio.conf.masked import masked
from pyalluxio.errors import AlluxioError
from pyalluxio.master.namespace.operations import root_mount
from pyalluxio.master.state.mount_table import is_local, join_uri
from pyalluxio.processes.validation.separate_process import SeparateProcess
from pyalluxio.ufs.patience import briefly
from pyalluxio.ufs.registry import open as open_ufs

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration
    from pyalluxio.ufs.interface import Ufs

KEY = "alluxio.master.mount.table.root.ufs"
TIMEOUT_S = 15.0
# A network file system may remember for some seconds that a file was not there.
SEEN_WITHIN_S = 4.0
LOOK_S = 0.25
CONTENT = b"alluxio init validate\n"


def new_mark() -> str:
    """Return an unused name for a file, of the kind that a metadata sync ignores."""
    return f"validate.alluxio.0x{secrets.token_hex(8).upper()}.tmp"


def put_mark(conf: Configuration, name: str) -> bool:
    """Write a file into the root under storage; return whether that was possible."""

    async def put() -> str:
        ufs, root = _opened(conf)
        if ufs.is_object_store or await ufs.status(root) is not None:
            await _write(ufs, join_uri(root, name))
            return "done"
        return ""

    return SeparateProcess(lambda: asyncio.run(put())).answer(TIMEOUT_S) == "done"


def remove_mark(conf: Configuration, name: str) -> None:
    """Delete that file."""

    async def remove() -> str:
        ufs, root = _opened(conf)
        return str(await ufs.delete_file(join_uri(root, name)))

    SeparateProcess(lambda: asyncio.run(remove())).answer(TIMEOUT_S)


class StorageCheck:
    """Checks the root under storage from this host, in parallel to the other checks."""

    def __init__(self, conf: Configuration, mark: str, *, is_alone: bool) -> None:
        """mark      a file that another host has written there, "" for none
        is_alone  the cluster has this host only
        """
        self._root = masked(conf.text(KEY))
        self._check = SeparateProcess(lambda: asyncio.run(_finding(conf, self._root, mark, is_alone)))

    def finding(self) -> str:
        """Return the problem, one sentence with the fix; "" if there is none."""
        answer = self._check.answer(TIMEOUT_S)
        if answer is not None:
            return answer
        return (
            f"{self._root} ({KEY}) has not answered for {TIMEOUT_S:.0f} s: check whether its server runs, and mount "
            "it again."
        )


async def _finding(conf: Configuration, root: str, mark: str, is_alone: bool) -> str:
    try:
        with briefly():
            return await _look(conf, root, mark, is_alone)
    except (AlluxioError, OSError) as error:
        return f"{root} ({KEY}) cannot be used from here: {masked(str(error))}"


async def _look(conf: Configuration, root: str, mark: str, is_alone: bool) -> str:
    ufs, uri = _opened(conf)
    try:
        status = await ufs.status(uri)
        if status is None and not ufs.is_object_store:  # a folder of a bucket comes with its first object
            if is_alone and not conf.is_set_by_user(KEY):
                return ""  # the master makes its default folder
            fix = "mount it, or create it" if is_local(uri) else "create it"
            return f"{root} ({KEY}) does not exist: {fix}, or set {KEY} to a folder that exists on every host."
        if status is not None and not status.is_directory:
            return f"{root} ({KEY}) is a file: set {KEY} to a folder."
        own = join_uri(uri, new_mark())
        await _write(ufs, own)
        try:
            if await ufs.read(own, 0, len(CONTENT)) != CONTENT:
                return f"{root} ({KEY}) returns different data than was written: check the storage before using it."
        finally:
            await ufs.delete_file(own)
        if mark and not await _is_seen(ufs, join_uri(uri, mark)):
            return (
                f"{root} ({KEY}) is not the same storage as on the other hosts: files written by one host would be "
                "missing on other hosts. Mount shared storage there on every host, or set the property to a shared "
                "URI."
            )
        return ""
    finally:
        await ufs.close()


async def _is_seen(ufs: Ufs, path: str) -> bool:
    ends_s = asyncio.get_running_loop().time() + SEEN_WITHIN_S
    while await ufs.status(path) is None:
        if asyncio.get_running_loop().time() >= ends_s:
            return False
        await asyncio.sleep(LOOK_S)
    return True


async def _write(ufs: Ufs, path: str) -> None:
    writer = await ufs.create(path)
    try:
        await writer.write(CONTENT)
        await writer.close()
    except BaseException:
        await writer.abort()
        raise


def _opened(conf: Configuration) -> tuple[Ufs, str]:
    mount = root_mount(conf)
    return open_ufs(mount.ufs_uri, dict(mount.properties), conf), mount.ufs_uri
