"""The process of a mounted folder: it connects, mounts, and serves until it is unmounted or gets a signal.

On SIGTERM, SIGINT or SIGHUP the folder is unmounted at once, and files that are open keep working for `stop_timeout`.

The first process of a mount mounts it. After a crash, and for an upgrade, the supervisor starts another one, which gets
the open device instead (`mount_supervisor`).

A read-only mount may run this in several processes (`mount_group`). The further ones get the device from the first,
which alone mounts, unmounts and hands over.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import logging
import os
import select
import socket
import time
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

import uvloop

from pyalluxio import __version__
from pyalluxio import path as paths
from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.masters.connection import impersonated_user
from pyalluxio.client.masters.session import client_name
from pyalluxio.client.read import fallback_rules
from pyalluxio.concurrency.shielding import wait_for
from pyalluxio.conf import Configuration
from pyalluxio.conf.addresses import master_rpc_addresses
from pyalluxio.errors import AlluxioError, InvalidArgument, NotFound, Unavailable
from pyalluxio.fuse.inodes.local_users import LocalUsers
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel import device, mount_table
from pyalluxio.fuse.kernel.channel import KernelChannel
from pyalluxio.fuse.kernel.connection import Connection
from pyalluxio.fuse.kernel.options import MountOptions
from pyalluxio.fuse.kernel.shared_memory import SharedMemory
from pyalluxio.fuse.read.shared_order import SharedOrders
from pyalluxio.fuse.requests import Requests
from pyalluxio.obs.waits import BUSY_MIN, report_loop_load
from pyalluxio.processes import mount_reports
from pyalluxio.processes import mount_supervisor as supervisor
from pyalluxio.processes.freed_memory import giving_back, keep_freed_memory
from pyalluxio.processes.mount_group import ALIVE_PER_TIMEOUT, Member, wait_for_predecessor
from pyalluxio.processes.mount_launch import Supervised
from pyalluxio.processes.share import live_settings
from pyalluxio.wire.auth import tls

log = logging.getLogger(__name__)

KERNEL_TIMEOUT_S = 30.0
# For each of the last steps: requests that still run, and deleting unfinished files.
CLOSE_TIMEOUT_S = 20.0
# For a hand-over, programs wait so long at most for the changes that are running. Then they are served for a while.
PAUSE_MAX_S, PAUSE_POLL_S, BETWEEN_PAUSES_S = 1.0, 0.005, 2.0
# For the supervisor to take a message.
SEND_TIMEOUT_S = 5.0
# Of `open_timeout`. A revoked credential ends within this time everywhere else, and no server sees cached pages.
SECURE_TIMEOUT_S = 10.0
NAMED_FILES_MAX = 3


class _Turn(NamedTuple):
    """What a process gets with which to continue a mount. The kernel's version comes only from the first process."""

    descriptor: int | None
    device_id: str | None
    copies: dict[int, int]
    kernel_minor: int


def run(
    conf: Configuration,
    source: str,
    folder: str,
    options: MountOptions,
    supervised: Supervised,
    member: Member,
    mounted: Callable[[], None] | None,
) -> None:
    """Serve `source`, a path or URI of the cluster, at a folder.

    mounted  is called once programs can use the new mount; None: continue the mount that the supervisor has
    """
    keep_freed_memory()
    gc.freeze()
    uvloop.run(giving_back(_run(conf, source, folder, options, supervised, member, mounted)))


async def _run(
    conf: Configuration,
    source: str,
    folder: str,
    options: MountOptions,
    supervised: Supervised,
    member: Member,
    mounted: Callable[[], None] | None,
) -> None:
    (fs, root, own_user), channel = await _connect(conf, source, options), supervised.channel
    siblings = member.siblings
    children = member.children
    is_first = siblings.number == 0

    async def connect_for(user: str) -> AsyncFileSystem:
        fs = await _connect_for(conf, source, user)
        fs.context.session.continue_as(memory.secret, client_name(folder))
        orders.attach(user, fs)
        return fs

    def note_load(share: float) -> None:
        requests.busy_readers.note_load(share)
        if share >= BUSY_MIN:
            fs.context.moved.busy_mount(share)

    local_users = LocalUsers(connect_for)
    orders: SharedOrders = SharedOrders(siblings, member.opens, root.path.removesuffix("/") + "/", local_users.named)
    async with fs, contextlib.aclosing(local_users), contextlib.aclosing(orders):
        channel.settimeout(SEND_TIMEOUT_S)
        await children.until_prepared()
        turn = _Turn(None, None, {}, 0) if mounted else await _turn_to_serve(channel)
        stop = asyncio.Event()
        if is_first:
            for number in supervisor.STOP_SIGNALS:
                asyncio.get_running_loop().add_signal_handler(number, stop.set)
        else:
            wait_for_predecessor(supervised.memory)
        memory = SharedMemory(supervised.memory)
        memory.kernel_minor = memory.kernel_minor or turn.kernel_minor
        fs.context.session.continue_as(memory.secret, client_name(folder))
        with contextlib.ExitStack() as on_failure:
            if (descriptor := turn.descriptor) is None:
                descriptor = device.mount(source, folder, options)
                on_failure.callback(device.unmount, folder, lazily=True)
            kernel = KernelChannel(descriptor, memory)
            tree = Tree(fs, root, options, kernel, partial(_send_copy, channel), source, own_user, siblings)
            tree.device = turn.device_id
            orders.attach(tree.own.name, fs)
            requests = Requests(tree, memory, local_users if options.impersonate else None)
            taken = memory.take_over()
            last_reply = await requests.continuation.restore((each.request for each in taken), turn.copies)
            await siblings.start()
            tree.folders.renew()
            on_failure.pop_all()
        for kept in turn.copies.values():
            os.close(kept)
        connection = Connection(
            kernel,
            requests,
            memory,
            options.max_readahead,
            wants_passthrough=options.passthrough,
            queue=member.queue,
            process_count=siblings.count,
        )
        connection.take_over(taken, last_reply)
        children.start_dispatcher(descriptor, connection.stop_receiving)
        own = mount_table.at(folder)
        if own is not None and tree.device not in (None, own.device):  # after `umount -l`, another mount is there
            own = None
        if options.hang_timeout:
            _report_alive(channel, options.hang_timeout)
        tasks = [
            asyncio.create_task(report_loop_load(note_load)),
            asyncio.create_task(live_settings.follow(conf, fs.context.override, is_started_by_user=True)),
        ]
        if is_first:
            tasks.append(asyncio.create_task(_hand_over_when_asked(channel, requests, connection)))
            tasks.append(asyncio.create_task(mount_reports.report_own(fs.context.master, folder)))
        else:
            tasks.append(asyncio.create_task(_end_when_asked(channel, connection)))
        try:
            # After a crash the supervisor has the deadline. An error here would unmount the folder.
            async with asyncio.timeout(KERNEL_TIMEOUT_S if mounted else None):
                await connection.started
                if mounted is not None and own is not None:
                    tree.device = own.device
                    device.set_read_ahead(own, options.max_readahead)
                await children.start_servers(descriptor, tree.device or "", memory.kernel_minor)
            several = f", as the first of {siblings.count} processes" if siblings.others else ""
            if mounted is not None:
                log.info("%s is mounted at %s (pid %d%s)", source, folder, os.getpid(), several)
                supervisor.send(channel, "ready", (descriptor,), device=tree.device or "")
                mounted()
            else:
                if is_first:
                    name = f"Process {os.getpid()} of pyalluxio {__version__}"
                    log.info("%s continues the mount at %s%s", name, folder, several)
                supervisor.send(channel, "ready")
            waits = [asyncio.create_task(event.wait()) for event in (stop, connection.ended)]
            await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for task in tasks:
                task.cancel()
            is_unused = False  # an unmount by others may have been forced
            unmounted_s = time.monotonic() if connection.ended.is_set() else None
            if is_first and not connection.ended.is_set():
                await _unmount(own, connection, options.stop_timeout)
                is_unused = connection.ended.is_set()
            children.stop()
            await connection.close(CLOSE_TIMEOUT_S)
            with contextlib.suppress(TimeoutError):
                await wait_for(requests.close(is_unused=is_unused, unmounted_s=unmounted_s), CLOSE_TIMEOUT_S)
            with contextlib.suppress(TimeoutError):
                await wait_for(children.until_ended(), CLOSE_TIMEOUT_S)
            siblings.close()
            if is_first:
                log.info("%s is unmounted", folder)


async def _connect(conf: Configuration, source: str, options: MountOptions) -> tuple[AsyncFileSystem, FileInfo, str]:
    """Return the mount's client, the status of its folder, and its user."""
    deadline = asyncio.timeout(options.connect_timeout)
    try:
        async with deadline, contextlib.AsyncExitStack() as on_failure:
            # Other local users would read with the mount's credentials, so only its own option can allow that.
            may_fall_back = not options.allow_other or fallback_rules.ENABLED in options.properties
            connecting = AsyncFileSystem.connect(source, configuration=conf, may_fall_back=may_fall_back, is_job=True)
            fs = await on_failure.enter_async_context(await connecting)
            try:
                root = await fs.get_status(source)
            except NotFound:
                raise NotFound(f"{source} does not exist. Create it first: alluxio fs mkdir {source}") from None
            if not root.is_directory:
                raise InvalidArgument(f"{source} is a file; only a directory can be mounted.")
            if user := await _verified_user(fs, root):
                options.check_for_secure_cluster(user)
                if options.open_timeout > SECURE_TIMEOUT_S:
                    log.info("open_timeout is limited to %g s, since this cluster verifies its users", SECURE_TIMEOUT_S)
                    options.open_timeout = SECURE_TIMEOUT_S
            on_failure.pop_all()
            return fs, root, user or impersonated_user(conf)
    except TimeoutError:
        if not deadline.expired():
            raise
        addresses = ", ".join(master_rpc_addresses(conf, paths.authority(source)))
        raise Unavailable(
            f"No leading master answered at {addresses} within {options.connect_timeout:g} s. Start the cluster, "
            "correct the address, or wait longer with -o connect_timeout=SECONDS."
        ) from None


async def _verified_user(fs: AsyncFileSystem, root: FileInfo) -> str:
    """Return the mount's user in a secure cluster; "" in any other."""
    if not fs.configuration.boolean(tls.ENABLED):
        return ""
    if root.is_direct and not fs.configuration.boolean(tls.SECURE):  # no master answers
        return ""
    return await fs.auth.verified_user()


async def _connect_for(conf: Configuration, source: str, user: str) -> AsyncFileSystem:
    """Return a client that acts for a local user. Raises Unauthenticated: no rule allows that."""
    async with contextlib.AsyncExitStack() as on_failure:
        fs = await AsyncFileSystem.connect(
            source, configuration=conf, may_fall_back=False, is_job=True, impersonated=user
        )
        on_failure.push_async_callback(fs.close)
        await fs.workers()  # logs in; the defaults of the cluster need no login
        on_failure.pop_all()
        return fs


async def _unmount(own: mount_table.Mount | None, connection: Connection, timeout_s: float) -> None:
    try:
        if own is not None and mount_table.at(own.folder) == own:  # after `umount -l`, another mount may be there
            await asyncio.to_thread(device.unmount, own.folder, lazily=True)
        await wait_for(connection.ended.wait(), timeout_s)
    except AlluxioError as error:
        log.error("%s", error)
    except TimeoutError:
        log.warning("Programs still use the mount %g s after the signal to stop; they are disconnected.", timeout_s)


async def _message(channel: socket.socket) -> dict[str, Any]:
    """Return the supervisor's next message."""
    loop, is_readable = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(channel.fileno(), is_readable.set)
    try:
        await is_readable.wait()
    finally:
        loop.remove_reader(channel.fileno())
    return supervisor.receive(channel)


def _report_alive(channel: socket.socket, timeout_s: float) -> None:
    """Show the supervisor that the event loop runs, until the process ends. Waiting for the cluster is not a hang."""
    interval_s = timeout_s / ALIVE_PER_TIMEOUT
    room = select.poll()
    room.register(channel, select.POLLOUT)
    if room.poll(0):  # a supervisor that does not read must not block the mount
        supervisor.send(channel, "alive", within_s=timeout_s + interval_s)
    asyncio.get_running_loop().call_later(interval_s, _report_alive, channel, timeout_s)


def _send_copy(channel: socket.socket, number: int, descriptor: int | None) -> bool:
    return supervisor.send(channel, "copy", () if descriptor is None else (descriptor,), number=number)


async def _turn_to_serve(channel: socket.socket) -> _Turn:
    """Wait until the process before this one has ended."""
    supervisor.send(channel, "prepared")
    copies = {}
    while (message := await _message(channel))["kind"] == "copy":
        copies[message["number"]] = message["descriptors"][0]
    if message["kind"] != "go":
        raise Unavailable("The mount's supervisor has ended. Mount again.")
    return _Turn(message["descriptors"][0], message["device"], copies, message.get("kernel_minor", 0))


async def _end_when_asked(channel: socket.socket, connection: Connection) -> None:
    """Let a further process end with the mount. The first one sends it no other message."""
    await _message(channel)
    connection.stop_receiving()


async def _hand_over(requests: Requests, connection: Connection, *, is_forced: bool) -> str:
    """End this process if no program loses anything by that; else return the reason."""
    lost = requests.continuation.unkeepable_paths()
    if is_forced or not lost:
        with connection.paused():
            for _ in range(int(PAUSE_MAX_S / PAUSE_POLL_S)):
                if not connection.is_changing:
                    break
                await asyncio.sleep(PAUSE_POLL_S)
            else:
                return "changes still wait for the cluster"
            lost = requests.continuation.keep_drafts()
            if is_forced or not lost:
                log.info("Process %d hands the mount over", os.getpid())
                os._exit(supervisor.HANDED_OVER)  # the next process answers the requests that are running
    names = ", ".join(lost[:NAMED_FILES_MAX]) + ", ..." * (len(lost) > NAMED_FILES_MAX)
    return f"programs still use files of which this host has no whole copy: {names}"


async def _hand_over_when_asked(channel: socket.socket, requests: Requests, connection: Connection) -> None:
    while (message := await _message(channel))["kind"] == "hand_over":
        ends_s = time.monotonic() + message["wait_s"]
        while (left_s := ends_s - time.monotonic()) > 0:
            await _hand_over(requests, connection, is_forced=False)
            await asyncio.sleep(min(left_s, BETWEEN_PAUSES_S))
        reason = await _hand_over(requests, connection, is_forced=message["force"])
        advice = "Wait longer with --wait, or use --force, after which these programs get errors."
        supervisor.send(channel, "refused", reason=f"After {message['wait_s']:g} s, {reason}. {advice}")
    log.warning("The supervisor has ended, so the mount will not survive a crash of this process. Mount again.")
