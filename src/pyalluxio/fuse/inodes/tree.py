"""The mounted part of the namespace: the nodes, the client that keeps them current, and how they look to the kernel.

A status comes from a worker that holds a lease for it, else from the master. Only with `open_timeout`
is a file opened by a kept status, which is void once anything newer is known about its node.
"""

from __future__ import annotations

import asyncio
import errno
import math
import os
import stat
from collections.abc import Awaitable, Callable
from time import monotonic, time
from typing import Any

from msgspec.structs import replace

from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.file_version import FileVersion
from pyalluxio.client.hits import Hit
from pyalluxio.client.masters.connection import login_user
from pyalluxio.client.masters.master_client import OwnChanges
from pyalluxio.client.read.fallback_scope import masters_only
from pyalluxio.client.status_cache import StatusCache, is_cached_file
from pyalluxio.concurrency.shielding import quiet_task, shield, wait_for_event
from pyalluxio.errors import AlluxioError, NotDirectory, NotFound
from pyalluxio.fuse.inodes import owners
from pyalluxio.fuse.inodes.attributes import GID, UID, Attributes
from pyalluxio.fuse.inodes.borrowed_folders import BorrowedFolders
from pyalluxio.fuse.inodes.copies import Copies, SendCopy
from pyalluxio.fuse.inodes.early_opens import EarlyOpens
from pyalluxio.fuse.inodes.linked_folders import FOLLOWED
from pyalluxio.fuse.inodes.links import Links, is_unclear
from pyalluxio.fuse.inodes.local_users import ACTING, ClusterUser
from pyalluxio.fuse.inodes.lookups_ahead import LookupsAhead, Run
from pyalluxio.fuse.inodes.missing_names import KERNEL_LAG_S
from pyalluxio.fuse.inodes.nodes import Node, Nodes
from pyalluxio.fuse.inodes.openers import Openers
from pyalluxio.fuse.inodes.page_cache import PageCache
from pyalluxio.fuse.inodes.path_gate import PathGate
from pyalluxio.fuse.kernel.channel import KernelChannel
from pyalluxio.fuse.kernel.device import read_ahead_bytes
from pyalluxio.fuse.kernel.options import MountOptions
from pyalluxio.fuse.kernel.protocol import TRANSFER_BYTES_MAX, Stat
from pyalluxio.fuse.kernel.refusals import Refused, stale
from pyalluxio.fuse.kernel.routing import owner_of_name
from pyalluxio.fuse.kernel.siblings import Siblings
from pyalluxio.fuse.rules.logs import Mark
from pyalluxio.fuse.rules.versions import NO_FILE_ID
from pyalluxio.wire.blocks.read_frames import DATA_BYTES_MAX

# A lookup does not say whether an open follows. After the open of a file that is not cached, so many lookups that reach
# the bucket count as the beginning of a read, and one request fetches both a file's status and its content. For a
# missing name or a folder, that request is wasted.
EXPECTED_READS = 32
# After a change in a directory, the master is asked for it and for new names in it for so long.
CHANGING_S = 5.0
# Within this time, workers learn the new modification time of a folder. It counts against `attr_timeout`.
FOLDER_LAG_S = 0.5
# For large files. The kernel reads ahead for a program that goes on, so a larger buffer would only fetch more.
READ_BUFFER_BYTES = 32 << 10
# Root may raise the kernel's read-ahead while the mount runs.
READ_AHEAD_VALID_S = 1.0
_PAGE_AHEAD = "page ahead"


class Tree:
    """What all operations share. Methods that call the master expect their caller to be inside the gate."""

    def __init__(
        self,
        fs: AsyncFileSystem,
        root: FileInfo,
        options: MountOptions,
        kernel: KernelChannel,
        send_copy: SendCopy,
        source: str = "",
        user: str = "",
        siblings: Siblings | None = None,
    ) -> None:
        """source  the path or URI of `root` as the user has named it
        user    of `fs`, if that is not the name with which it logs in
        """
        self.own = ClusterUser(user or login_user(fs.configuration), fs)
        self.options = options
        self.kernel = kernel
        self.source = source or root.path
        self.siblings = siblings or Siblings()
        self.siblings.handle(_PAGE_AHEAD, self._adopt_page)
        self.nodes = Nodes(
            root.path,
            Attributes.of(root),
            monotonic(),
            only_kernel_checks=options.only_kernel_checks,
            on_folder_gone=lambda directory: self.folders.note_gone(directory),
        )
        self.folders: BorrowedFolders = BorrowedFolders(self.nodes, self.siblings)
        self.copies = Copies(self.nodes, send_copy)
        self._statuses = StatusCache(options.open_timeout)
        self._permissions_changed_s = -math.inf  # of a directory, through this mount
        self._ahead = LookupsAhead(min(options.attr_timeout, options.entry_timeout))
        self.page_cache = PageCache()
        self.early_opens = EarlyOpens()
        # Longer timeouts are chosen to save the lookups of later epochs.
        self._opens_early = not options.open_timeout and options.entry_timeout <= MountOptions().entry_timeout
        self.gate = PathGate()
        self.openers = Openers()
        self.links = Links(lambda: self.fs, root.path)
        self.device: str | None = None  # as in the table of mounts, once it is mounted
        self._kernel_read_ahead = 0, -math.inf  # in bytes, and until when that is valid
        self.users = owners.users(self.own.name, options.uid)
        self.groups = owners.groups(options.gid)
        self._is_only_for_root = os.geteuid() == 0 and not options.allow_other
        self.outdated_s = -math.inf  # no status counts that was requested until then; see `kernel_cache`
        self._dropping: dict[Node, asyncio.Future[None]] = {}  # the last task of each
        self._renewed_soon: set[Node] = set()
        # A file remembers only its latest writers, so each open must not be a new one.
        self.idle_marks: list[Mark] = []
        self._expected_reads = 0
        self._folder_lookups: dict[Node, asyncio.Event] = {}  # under way; each is set at its end
        if options.cluster_permissions:
            self.show_as_owner(os.geteuid(), os.getegid())

    def show_as_owner(self, uid: int, gid: int) -> None:
        """Show all files with these ids, unless options fix them. Some steps of `cp -p` and git need their owner."""
        if self.options.uid is None:
            self.users.fix(uid)
        if self.options.gid is None:
            self.groups.fix(gid)

    @property
    def acting(self) -> ClusterUser:
        """The user for whom the current task works; see `local_users`."""
        return ACTING.get() or self.own

    @property
    def fs(self) -> AsyncFileSystem:
        """The client of that user."""
        return (ACTING.get() or self.own).fs

    def kernel_read_ahead_bytes(self) -> int:
        """Return how far the kernel reads ahead in a file that is opened now."""
        if self.device is not None and (now_s := monotonic()) > self._kernel_read_ahead[1]:
            self._kernel_read_ahead = read_ahead_bytes(self.device), now_s + READ_AHEAD_VALID_S
        return self._kernel_read_ahead[0]

    def note_open(self, opened: FileInfo | Hit) -> None:
        """Note that a program has opened a file for reading."""
        if self._opens_early and opened.length <= DATA_BYTES_MAX:
            self.early_opens.earn()
        if _was_uncached(opened) if isinstance(opened, Hit) else is_cold(opened):
            self._expected_reads = EXPECTED_READS

    def path_in(self, parent: Node, name: str) -> str:
        """Return the path of a name in a directory."""
        if (prefix := self.nodes.prefix_of(parent)) is None:
            raise stale()
        return prefix + name

    async def status(self, path: str, fresh: FileInfo | None = None, **options: Any) -> FileInfo | None:
        """Return the master's status of a path, with the options of `get_status`; None if it does not exist.

        fresh  the master has just sent it with another reply
        """
        try:
            status = fresh or await self.fs.get_status(path, **options)
        except (NotFound, NotDirectory):
            return None
        return await self.links.cleared(status) if is_unclear(status) else status

    async def status_for(self, node: Node | None, path: str, **options: Any) -> FileInfo | None:
        """Like `status`, for the path of a node. Only a master can say that a written one is gone."""
        return await self.status(path, **options) or await self._confirm_missing(node, path, **options)

    async def _confirm_missing(self, node: Node | None, path: str, **options: Any) -> FileInfo | None:
        if self.has_fallback and node is not None and node.is_written:
            with masters_only():
                return await self.status(path, **options)
        return None

    async def _answer(
        self, node: Node | None, path: str, lookup: Awaitable[FileVersion], confirm_absence: bool = False
    ) -> Hit | FileInfo | None:
        """Return the result of a `stat` as `status_for` would, but leave a hit unparsed."""
        try:
            version = await lookup
        except (NotFound, NotDirectory):
            return await self._confirm_missing(node, path, confirm_absence=confirm_absence)
        return version if isinstance(version, Hit) else await self.status(path, version.status)

    @property
    def has_fallback(self) -> bool:
        """Whether the storage may answer in an outage."""
        return self.fs.context.lookups is not self.fs.context.master

    async def look_up(self, parent: Node, name: str, pid: int = 0, *, confirm_absence: bool = False) -> Node | None:
        """Return the node that a name has now, after asking for it or for a page of its directory.

        When the name of a directory expires, all threads of a data loader look it up at once. They share one answer.
        """
        known, timeout_s = parent.children.get(name), self.options.entry_timeout
        is_shared = timeout_s and not (confirm_absence or self.options.impersonate)
        if known is None or known.attributes.kind != stat.S_IFDIR or not is_shared:
            return await self._look_up(parent, name, pid, confirm_absence)
        if (has_ended := self._folder_lookups.get(known)) is not None:
            if (before_s := known.known_s) < monotonic() - timeout_s:  # otherwise the kernel needs a fresh answer
                await wait_for_event(has_ended, timeout_s)
            is_renewed = known.known_s > max(before_s, self.outdated_s, monotonic() - timeout_s)
            if is_renewed and parent.children.get(name) is known:
                return known
            return await self._look_up(parent, name, pid)
        self._folder_lookups[known] = asyncio.Event()
        try:
            return await self._look_up(parent, name, pid)
        finally:
            self._folder_lookups.pop(known).set()

    async def _look_up(self, parent: Node, name: str, pid: int, confirm_absence: bool = False) -> Node | None:
        asked_s, known = monotonic(), parent.children.get(name)
        if name.endswith(FOLLOWED) and name != FOLLOWED:
            linked = await self.status(self.path_in(parent, name.removesuffix(FOLLOWED)))
            if linked is not None and linked.is_link:
                return self._learn(parent, name, linked, asked_s)
        if known is not None:
            self.early_opens.discard(known)
        # The kernel asks for a name that has not expired only if it needs a fresh answer.
        is_forced = confirm_absence or (known is not None and asked_s - known.known_s < self.options.entry_timeout / 2)
        run = None if is_forced else self._ahead.follow(parent, name)
        path = self.path_in(parent, name)
        listed = None if run is None else self._ahead.answer(run, parent, path, asked_s)
        if listed is not None and not is_unclear(listed.status):
            return self._learn(parent, name, *listed)
        # Each creation begins with the lookup of a missing name, which only the master answers without a request.
        may_be_created = known is None and asked_s - parent.changed_s < CHANGING_S
        is_new, folder_may_lag = confirm_absence or may_be_created, self._folder_may_lag(known, asked_s)
        # Open the file too, if the kernel will probably do so next. Threads outside the pid namespace share id 0.
        may_open = not is_new and pid != 0 and self._may_open_early(known, asked_s)
        opens = may_open and not self.fs.prefetcher.scheduler.is_wanted(path) and self.early_opens.guess()
        expects_missing = may_be_created and asked_s - parent.found_s >= CHANGING_S
        lookup = self.fs.routes.stat(
            path,
            confirm_absence=confirm_absence,
            will_read=self._expected_reads > 0,
            expects_missing=expects_missing,
            folder_may_lag=folder_may_lag,
            passes_folder=folder_may_lag and not (is_new or self.options.kernel_checks_permissions),
            may_fetch=self._expected_reads > 0 and run is None and (opens or known is None),
            early_open_bytes=self.page_cache.bytes_to_bring(known) if opens else None,
        )
        status = await self._answer(known, path, lookup, confirm_absence)
        if self._expected_reads and _has_used_guess(status, is_unknown=known is None and not expects_missing):
            self._expected_reads -= 1
        if isinstance(status, Hit):
            if status.is_owned:
                parent.found_s = asked_s
                self._ahead.end_run(parent)
            return await self._learn_hit(parent, name, status, asked_s, pid if opens else None)
        if opens:
            self.early_opens.withdraw()
        if known is None and status is not None and status.loaded_id and not status.is_directory:
            parent.found_s = asked_s
        if run is not None and listed is None and status is not None and not status.is_volatile:
            await self._read_ahead(run, parent, name)
        return self._learn(parent, name, status, asked_s)

    async def _learn_hit(self, parent: Node, name: str, hit: Hit, asked_s: float, opener_pid: int | None) -> Node:
        """Return the node for a worker's answer, and keep that if it has opened the file early for a thread."""
        node = self.nodes.learn(parent, name, await self._attributes_in(hit, parent.children.get(name)), asked_s)
        assert node is not None
        if not hit.is_fetched:
            self._note_hit(node, hit, asked_s)
        if opener_pid is not None:
            is_name_lent = node.cached_name is not None and node.cached_name[1] + KERNEL_LAG_S > asked_s
            if node.attributes.kind != stat.S_IFREG:
                self.early_opens.withdraw()
            elif node.known_s == asked_s and not is_name_lent:
                self.early_opens.keep(node, hit, (self.acting.name, opener_pid), monotonic())
        return node

    def _may_open_early(self, known: Node | None, now_s: float) -> bool:
        """Return whether a name may be that of a small file. One in constant use is better lent, to save lookups."""
        if known is None:
            return True
        is_small_file = known.attributes.kind == stat.S_IFREG and known.attributes.size_bytes <= DATA_BYTES_MAX
        return is_small_file and now_s > known.known_s + self.options.entry_timeout + KERNEL_LAG_S

    def _learn(self, parent: Node, name: str, status: FileInfo | None, asked_s: float) -> Node | None:
        node = self.nodes.learn(parent, name, status and Attributes.of(status), asked_s)
        if node is not None and status is not None:
            self.keep_status(node, status, asked_s)
        return node

    async def _read_ahead(self, run: Run, parent: Node, name: str) -> None:
        if not (count := self._ahead.entries_to_request(run, self.siblings.count)):
            return
        asked_s, own_change, path = monotonic(), OwnChanges.latest, self.nodes.path(parent)
        try:
            page, _, _ = await self.fs.list_status_partial(path, batch_size=count, start_after=name)
        except AlluxioError:  # each lookup reports its own error
            page = []
        parts = self.by_owner(parent, [status for status in page if status.path != path])
        run.take_page(parts.pop(self.siblings.number, []), asked_s, own_change)
        for owner, part in parts.items():
            self.siblings.hint(owner, _PAGE_AHEAD, parent.id, name, part, asked_s)

    def _adopt_page(self, directory_id: int, after: str, page: list[FileInfo], asked_s: float) -> None:
        if asked_s > self.outdated_s:
            self._ahead.adopt(directory_id, after, page, asked_s)

    def by_owner(self, directory: Node, entries: list[FileInfo]) -> dict[int, list[FileInfo]]:
        """Return entries of a directory by the numbers of the processes that have their names."""
        parts: dict[int, list[FileInfo]] = {}
        for status in entries:
            parts.setdefault(owner_of_name(directory.id, status.name.encode(), self.siblings.count), []).append(status)
        return parts

    def status_to_open(self, node: Node) -> FileInfo | None:
        """Return the status with which a file may be opened for reading; None if the cluster has to be asked."""
        timeout_s = self._statuses.timeout_s
        if not timeout_s or (path := self.nodes.find_path(node)) is None:
            return None
        settings = self.fs.context.settings_at(path)
        if settings.sync_interval_ms >= 0:
            timeout_s = min(timeout_s, settings.sync_interval_ms / 1000)
        records_access = settings.update_access_time and "noatime" not in self.options.kernel_flags
        read_since_ms = time() * 1000 - settings.access_precision_ms if records_access else 0
        now_s = monotonic()
        kept, since_s = self._statuses.find(path, now_s), max(now_s - timeout_s, self._permissions_changed_s)
        if kept is None or node.parent is None or not since_s < kept.asked_s == node.known_s:
            return None
        may_open = kept.status.file_id == node.attributes.file_id and kept.may_open(
            self.own.name,
            read_since_ms,
            was_opened=node.opened_s > since_s,
            was_directory_entered=node.parent.opened_s > since_s,
        )
        return kept.status if may_open else None

    def keep_status(self, node: Node, status: FileInfo, asked_s: float) -> None:
        """Keep the status that a node has just been updated with, for `open_timeout`."""
        if self._statuses.timeout_s and node.known_s == asked_s and is_cached_file(status):
            self._statuses.keep(status, asked_s)

    def drop_status(self, node: Node) -> None:
        """Have the next open of a node ask the cluster."""
        node.opened_s = -math.inf
        if self._statuses.timeout_s and (path := self.nodes.find_path(node)) is not None:
            self._statuses.drop(path)

    def note_permissions(self, node: Node) -> None:
        """Note that this mount has changed a mode, owner or group. That of a directory concerns all files below it."""
        self.drop_status(node)
        if node.attributes.kind == stat.S_IFDIR:
            self._permissions_changed_s = monotonic()

    async def open_at_worker(self, node: Node, pid: int) -> Hit | None:
        """Return a worker's permission to read a file, with the content of a small one; None: open a reader.

        Raises ESTALE if the path has another file now.
        """
        fs, path = self.fs, self.nodes.path(node)
        hit = self.early_opens.take(node, (self.acting.name, pid), monotonic()) or await self._ask_to_open(node, path)
        if hit is not None:
            self.note_open(hit)
            if hit.data:  # so it needs no reader, which would report these
                fs.prefetcher.opening(path, read_type := fs.context.defaults_at(path).read_type)
                if hit.is_fetched:
                    fs.prefetcher.looked_up(path, len(hit.data), read_type)
        return hit

    async def _ask_to_open(self, node: Node, path: str) -> Hit | None:
        fs, asked_s = self.fs, monotonic()
        if not (node.leased or node.was_read) or fs.prefetcher.scheduler.is_wanted(path):
            return None  # it is probably not cached, or a worker waits with it
        if (hit := await fs.routes.open_if_cached(path, self.page_cache.bytes_to_bring(node))) is None:
            return None
        if not node.was_read and _was_uncached(hit):  # an open that may fetch it saves requests
            return None
        if not self.nodes.update(node, await self._attributes_in(hit, node), asked_s):
            raise stale()
        self._note_hit(node, hit, asked_s)
        if node.known_s == asked_s and node.parent is not None:
            node.opened_s = node.parent.opened_s = asked_s
        # The node may have changed meanwhile, and then the content need not be that of its version.
        is_of_node = node.leased == (hit.stamp, node.known_s) or hit.message.fileId == node.attributes.file_id
        return hit if is_of_node else None

    def _folder_may_lag(self, node: Node | None, now_s: float) -> bool:
        """Return whether the modification time of a folder may be FOLDER_LAG_S old."""
        is_changing = node is not None and now_s - node.changed_s < CHANGING_S
        is_changing |= now_s - self.outdated_s < FOLDER_LAG_S
        return not is_changing and self.options.attr_timeout >= FOLDER_LAG_S

    async def _attributes_in(self, hit: Hit, known: Node | None) -> Attributes:
        """Return those of a worker's status, which is only parsed if it is not the one that a node has already."""
        if known is not None and known.leased == (hit.stamp, known.known_s):
            return known.attributes
        status = hit.status
        if not status.has_id and known is not None and known.attributes.stable_id == status.stable_id:
            return replace(known.attributes, is_complete=False)
        return Attributes.of(await self.links.cleared(status) if is_unclear(status) else status)

    def _note_hit(self, node: Node, hit: Hit, asked_s: float) -> None:
        if node.known_s == asked_s:
            node.leased = hit.stamp, asked_s
            if self._statuses.timeout_s:
                self.keep_status(node, hit.status, asked_s)

    async def refresh(self, node: Node, *, asks_storage: bool = False) -> None:
        """Ask the master for a node's attributes. Raises ESTALE if its path has another file now, or none."""
        asked_s, path = monotonic(), self.nodes.path(node)
        status = await self.status_for(node, path, sync_interval_ms=0 if asks_storage else None)
        self._update(node, path, status, asked_s)

    def _update(self, node: Node, path: str, status: FileInfo | None, asked_s: float) -> None:
        if not self.nodes.update(node, status and Attributes.of(status), asked_s):
            if node is self.nodes.root:
                raise Refused(errno.ENOENT, f"The mounted directory {path} was deleted. Create it again, or unmount.")
            raise stale()
        if status is not None:
            self.keep_status(node, status, asked_s)

    async def confirm(self, node: Node, uid: int) -> None:
        """Before a change, replace what the storage has said of a node in an outage. The caller is outside the gate.

        Raises ESTALE if the master has another file, or if the kernel has admitted the caller by made-up permissions.
        The kernel then looks the path up again, and repeats its checks.
        """
        is_checked_by_kernel = self.options.only_kernel_checks and uid not in (0, os.geteuid())
        has_writer = node.attributes.kind == stat.S_IFREG and node.is_written  # a descriptor's call is not repeated
        differs = False
        for each in list(node.upwards()) if is_checked_by_kernel and not has_writer else [node]:
            if (shown := each.attributes).is_direct and self.nodes.find_path(each) is not None:
                async with self.gate.using(each):
                    await self.refresh(each)
                real = each.attributes
                differs |= (shown.owner, shown.group, shown.full_mode) != (real.owner, real.group, real.full_mode)
        if is_checked_by_kernel and differs:
            raise stale()

    async def make_current(self, node: Node) -> None:
        """Refresh a node's attributes if they have expired. An open file keeps those of the version that was opened."""
        if node.is_dirty or self.valid_s(node) > 0:
            return
        try:
            asked_s, path = monotonic(), self.nodes.path(node)
            lookup = self.fs.routes.stat(path, folder_may_lag=self._folder_may_lag(node, asked_s))
            if not isinstance(answer := await self._answer(node, path, lookup), Hit):
                self._update(node, path, answer, asked_s)
            elif self.nodes.update(node, await self._attributes_in(answer, node), asked_s):
                self._note_hit(node, answer, asked_s)
            else:
                await self.refresh(node)
        except Refused:
            if not node.handles and not node.is_deleted:
                raise

    async def settle_pages(self, node: Node) -> None:
        """Wait until the kernel has no outdated pages of a node. The caller is outside the gate.

        If other clients have appended to the file, the kernel has zeros in the old last page. It drops that page by
        itself, but only after it has set the new size, and a second reader could get the zeros in between.
        """
        if node.shown_bytes is not None:
            self._drop_in_turn(node, self._show_growth)
        if node in self._dropping:
            await shield(self._dropping[node])

    def renew_pages(self, node: Node) -> None:
        """Begin to drop all pages of an open file. The kernel learns its length from its next `stat` or read."""
        if node not in self._renewed_soon:
            self._renewed_soon.add(node)
            self._drop_in_turn(node, self._drop_all_pages)

    def _drop_in_turn(self, node: Node, drop: Callable[[Node], Awaitable[None]]) -> None:
        """One at a time: a drop that came late would make the kernel ignore the new length; see `kernel_cache`."""

        async def run(earlier: asyncio.Future[None] | None) -> None:
            try:
                if earlier is not None:
                    await asyncio.wait([earlier])
                await drop(node)
                node.cached_attributes = None
                if earlier is not None:
                    earlier.result()
            finally:
                if self._dropping[node] is asyncio.current_task():
                    del self._dropping[node]

        node.was_resized = True
        self._dropping[node] = quiet_task(run(self._dropping.get(node)))

    async def _show_growth(self, node: Node) -> None:
        old_bytes, new_bytes = node.shown_bytes, node.attributes.size_bytes
        if old_bytes is not None:
            await self.kernel.drop_pages(node.id, old_bytes)
            if node.shown_bytes is not None and node.shown_bytes <= new_bytes:
                node.shown_bytes = new_bytes if new_bytes < node.attributes.size_bytes else None

    async def _drop_all_pages(self, node: Node) -> None:
        self._renewed_soon.remove(node)
        if not await self.kernel.drop_pages(node.id, 0):
            self.nodes.detach(node)
            node.attributes.file_id = NO_FILE_ID
            raise Refused(errno.EIO, f'The kernel still has an old version of "{node.name}". Open it again.')

    def valid_s(self, node: Node) -> float:
        """Return how much longer a node's attributes may be used; 0 or less once they have expired."""
        if node.shown_bytes is not None:
            return 0.0
        if node.is_dirty:
            return self.options.attr_timeout
        is_outdated = node.changed_s > node.known_s or self.outdated_s >= node.known_s
        if is_outdated or not node.attributes.is_complete:
            return 0.0
        lag_s = FOLDER_LAG_S if node.leased and node.attributes.kind == stat.S_IFDIR else 0.0
        return node.known_s + self.options.attr_timeout - lag_s - monotonic()

    def stat(self, node: Node) -> Stat:
        """Return what stat(2) shows for a node."""
        facts = node.attributes
        return Stat(
            node.inode,
            facts.size_bytes if node.shown_bytes is None else node.shown_bytes,
            self.shown_mode(facts),
            # Directories have 1, which makes `find` stop counting on their subdirectories.
            len(facts.link_marks) + (0 if node.is_deleted else 1),
            *self.shown_ids(facts),
            facts.accessed_ms * 1_000_000,
            facts.modified_ns,
            facts.modified_ms * 1_000_000,
            self._buffer_bytes(facts),
        )

    def shown_ids(self, facts: Attributes) -> tuple[int, int]:
        """Return st_uid and st_gid.

        With `uid=` and `gid=`, the cluster's owners are not shown, so a chown by root only notes its ids at the file.
        Any writer of the file could forge that note. So it counts only where it gives no rights: on a mount that no
        other user than root can enter.
        """
        uid, gid = self.users.id_of(facts.owner), self.groups.id_of(facts.group)
        if not (self._is_only_for_root and facts.xattr):
            return uid, gid
        noted_uid = None if self.users.fixed is None else facts.noted_id(UID)
        noted_gid = None if self.groups.fixed is None else facts.noted_id(GID)
        return uid if noted_uid is None else noted_uid, gid if noted_gid is None else noted_gid

    def shown_mode(self, facts: Attributes) -> int:
        """Return st_mode. The kernel knows no ACL here, and would grant the whole mask to the owning group."""
        return self.options.shown_mode(facts.mode_without_acl if self.options.only_kernel_checks else facts.full_mode)

    def _buffer_bytes(self, facts: Attributes) -> int:
        """Return st_blksize. Python reads that much after every seek, and writes in pieces of that size."""
        if facts.kind != stat.S_IFREG:
            return 4096
        is_large = facts.is_complete and facts.size_bytes > TRANSFER_BYTES_MAX
        return READ_BUFFER_BYTES if is_large and not self.options.direct_io else TRANSFER_BYTES_MAX


def _has_used_guess(found: Hit | FileInfo | None, *, is_unknown: bool) -> bool:
    """Return whether a lookup counts as one of the `EXPECTED_READS`."""
    if isinstance(found, Hit):
        return found.is_fetched or (is_unknown and found.status.is_directory)
    return is_unknown if found is None or found.is_directory else is_cold(found)


def _was_uncached(hit: Hit) -> bool:
    return hit.is_fetched or (hit.is_owned and hit.data is None and not hit.is_cached)


def is_cold(status: FileInfo) -> bool:
    """Return whether no worker has the first block of a file."""
    return bool(status.blocks) and not status.blocks[0].locations
