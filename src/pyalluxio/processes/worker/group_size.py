"""Decides how many workers run in place of the one that a host's configuration describes; see `setup/group_layout.py`.

Directories that were used keep their number. For an empty cache, the machine sets it, and the leader may lower it.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import ExitStack
from typing import Final, NamedTuple

from pyalluxio.conf import Configuration
from pyalluxio.conf.addresses import worker_host
from pyalluxio.conf.host import resolve
from pyalluxio.errors import ConfigurationError, FailedPrecondition, Unimplemented
from pyalluxio.processes.local import proc
from pyalluxio.processes.local.worker_shares import SIZE_MAX
from pyalluxio.processes.setup import group_layout
from pyalluxio.processes.setup.group_layout import Content, Directory
from pyalluxio.wire.gen.worker_group_pb2 import GroupRequest
from pyalluxio.wire.methods import method
from pyalluxio.wire.server.http2.listening import listening_socket
from pyalluxio.worker.disk.disk import in_own_thread
from pyalluxio.worker.masters.master_link import CALL_TIMEOUT_S, MasterLink

log = logging.getLogger(__name__)

DISK_TIMEOUT_S: Final = 10.0
BACKLOG: Final = 8


class GroupSize(NamedTuple):
    """is_new  the directories have no record of it yet"""

    worker_count: int
    is_new: bool = False


async def decide(conf: Configuration, link: MasterLink) -> GroupSize:
    """Return the size of this host's group. Raises ConfigurationError, and the errors of a call to the leader."""
    directories = group_layout.directories(conf)
    contents = await asyncio.gather(*map(_examined, directories))
    if (kept := group_layout.kept_size(contents)) is not None:
        return GroupSize(kept)
    fitting = group_layout.fitting_size(conf, contents)
    if fitting == 1:
        return GroupSize(1)
    if failed := [str(each.path) for each, content in zip(directories, contents, strict=True) if content.is_unreadable]:
        raise ConfigurationError(
            f"{', '.join(failed)} cannot be read, and no other directory says among how many workers this host's cache "
            f"is divided. Repair the disk or remove it from `dirs.path`, or set {SIZE_MAX}=1 to start one worker."
        )
    try:
        granted = await _granted(conf, link, fitting)
    except FailedPrecondition as error:
        log.warning(
            "This host runs one worker instead of %d, since %s. To change that later, empty its cache with `process "
            "remove-worker` and `cache format`. %s=1 ends this warning",
            fitting,
            error,
            SIZE_MAX,
        )
        return GroupSize(1)
    if granted < fitting:
        log.info("This host runs %d worker(s) instead of %d, since the cluster has many already", granted, fitting)
    return GroupSize(granted, is_new=granted > 1)


async def _examined(directory: Directory) -> Content:
    try:
        return await in_own_thread(group_layout.examine, directory, timeout_s=DISK_TIMEOUT_S)
    except TimeoutError:
        return group_layout.UNREADABLE


async def _granted(conf: Configuration, link: MasterLink, count: int) -> int:
    """Return how many of `count` workers the leader allows. Raises FailedPrecondition: their ports are not usable."""
    host = worker_host(conf)
    # The leader tries the address from which it is called. That proves nothing for a name that leads through NAT.
    if await asyncio.to_thread(lambda: bool(resolve(host)) and not conf.machine.is_itself(host)):
        raise FailedPrecondition(f"its name {host} is not an address of its own, and may forward only one port")
    request = GroupRequest(host=host)
    with ExitStack() as listeners:
        for number in range(2, count + 1):
            rpc_port, web_port = group_layout.ports_of(conf, number)
            for key, port in (("alluxio.worker.bind.host", rpc_port), ("alluxio.worker.web.bind.host", web_port)):
                try:
                    listeners.enter_context(listening_socket(conf.text(key), port, BACKLOG))
                except OSError:
                    raise FailedPrecondition(f"port {port} is in use by {proc.holder_of(port)}") from None
            request.ports.append(rpc_port)
        try:
            reply = await link.once(method("pyalluxio.block.GroupService", "SizeGroup"), request, CALL_TIMEOUT_S)
        except Unimplemented:
            raise FailedPrecondition("the leading master is older than pyalluxio 0.7") from None
    return int(reply.workerCount)


async def record(conf: Configuration, count: int) -> None:
    """Record the size of a new group in all directories. Raises ConfigurationError."""
    for directory in group_layout.directories(conf):
        try:
            await in_own_thread(group_layout.record, directory.path, count, timeout_s=DISK_TIMEOUT_S)
        except OSError as error:
            raise ConfigurationError(
                f"Cannot create the folders of {count} workers in {directory.path}: {error.strerror or 'no answer'}. "
                f"Correct that, or set {SIZE_MAX}=1."
            ) from error
