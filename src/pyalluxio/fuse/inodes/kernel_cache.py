"""The names and attributes that the kernel remembers, and how they are taken back for a new holder of a lock.

The kernel uses a reply until its timeout ends, without asking again. A program that gets a lock would then follow a
link that the last holder has repointed, or see the old length of a file. So each node records what the kernel was
given, and a grant expires everything that was learned before the lock's last release.

Expiring attributes has a side effect: the kernel ignores the replies for that node that are under way, and a read that
has waited for one goes on with the old length. So attributes are never cached, and hence never expired, for a node
whose length the kernel may have wrong (`Node.was_resized`).

A thread renews a known name without the directory's lock, whenever it next runs after the reply. That can undo an
expiry. So the name that each thread has renewed last is compared with the cluster, and removed if it is wrong.

If the mount has several processes, each has lent its own names. So a grant waits until all have taken them back.
"""

from __future__ import annotations

import asyncio
import contextlib
import stat
from collections.abc import Iterable, Sequence
from time import monotonic

from pyalluxio.client.masters.master_client import OwnChanges
from pyalluxio.errors import AlluxioError
from pyalluxio.fuse.inodes.missing_names import KERNEL_LAG_S, MissingNames, Name
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel import callers
from pyalluxio.fuse.kernel.refusals import Refused
from pyalluxio.runtime.bounded_map import BoundedMap

RETRY_S = 0.2
# The last renewals of so many threads are kept, each for so long beyond the timeouts.
RENEWALS_MAX, RENEWAL_LAG_S = 256, 30.0
HOLDERS_MAX = 256
_OUTDATED = "outdated by a lock"


class KernelCache:
    """Lends names and attributes to the kernel for one mount, and takes them back."""

    def __init__(self, tree: Tree) -> None:
        self._tree = tree
        self.missing = MissingNames(tree.options.negative_timeout)
        self._renewals: BoundedMap[int, tuple[Node, float]] = BoundedMap(RENEWALS_MAX)  # by thread
        self._holders: BoundedMap[int, float] = BoundedMap(HOLDERS_MAX)  # in other processes, with `outdated_s`
        tree.siblings.handle(_OUTDATED, self._follow_grant)
        options = tree.options
        self._longest_s = KERNEL_LAG_S + max(
            options.attr_timeout, options.entry_timeout, options.negative_timeout, options.open_timeout
        )

    def note_lookup(self, node: Node, pid: int) -> None:
        """Note the reply that a thread is about to get. Threads of other namespaces all have the id 0."""
        if node.lookups > 0:
            self._renewals[pid or -node.id] = node, monotonic()

    def lend_name(self, node: Node) -> float:
        """Return for how long the kernel may remember a node's name, and note that it does."""
        tree, now_s = self._tree, monotonic()
        known_s = now_s if node.is_dirty else node.known_s
        is_being_created = not (node.attributes.is_complete or node.attributes.is_only_passed)
        if is_being_created or node.attributes.is_volatile or known_s <= tree.outdated_s:
            return 0.0
        if (node.former is not None and node.former.is_in_use(now_s)) or tree.early_opens.withholds_name(node):
            return 0.0
        until_s = known_s + tree.options.entry_timeout
        if until_s > now_s:
            node.cached_name = known_s, until_s
        return until_s - now_s

    def lend_attributes(self, node: Node) -> float:
        """Like `lend_name`, for its attributes."""
        valid_s, now_s = self._tree.valid_s(node), monotonic()
        if valid_s <= 0 or node.was_resized or (node.former is not None and node.former.is_in_use(now_s)):
            return 0.0
        node.cached_attributes = node.known_s, now_s + valid_s
        return valid_s

    def note_change(self, age_s: float) -> None:
        """Note that another host may have changed any file, until so long ago."""
        changed_s = monotonic() - age_s
        self.missing.note_change(changed_s)
        self._tree.outdated_s = max(self._tree.outdated_s, changed_s)
        if age_s < self._longest_s:
            OwnChanges.record()

    async def drop_outdated(self, holder_pids: Sequence[int] = ()) -> None:
        """Make the kernel forget what is older than that change. It first waits for changes in these directories.

        holder_pids  the programs that have got the lock
        """
        siblings = self._tree.siblings
        outdated_s = self._tree.outdated_s
        await self._drop_own()
        await asyncio.gather(*(siblings.ask(other, _OUTDATED, outdated_s, holder_pids) for other in siblings.others))

    def has_locked_elsewhere(self, pid: int, known_s: float) -> bool:
        """Like `Locks.has_locked_since`, for the locks that other processes of the mount have granted."""
        holders = [holder for holder, outdated_s in self._holders.items() if known_s <= outdated_s]
        return bool(holders) and any(map(callers.descends_from(pid), holders))

    async def _follow_grant(self, outdated_s: float, holder_pids: Sequence[int]) -> None:
        self.note_change(monotonic() - outdated_s)
        self._holders.update(dict.fromkeys(holder_pids, outdated_s))
        await self._drop_own()

    async def _drop_own(self) -> None:
        tree, missing, now_s = self._tree, self.missing, monotonic()
        since_s = now_s - self._longest_s - RENEWAL_LAG_S
        renewed = {node for node, replied_s in self._renewals.values() if replied_s > since_s}
        if now_s < tree.outdated_s + self._longest_s:
            names = missing.outdated(now_s)
            await self._drop(tree.nodes, tree.outdated_s, names)
            for name in filter(missing.is_outdated, names):  # the others were looked up again meanwhile
                missing.remove(name)
        await self._remove_wrong(renewed)

    async def _remove_wrong(self, renewed: set[Node]) -> None:
        await asyncio.gather(*(self._confirm(node) for node in renewed if node.known_s <= self._tree.outdated_s))
        wrong, names = {node for node in renewed if not node.has_name}, []
        for node in wrong:
            if (parent := node.last_parent) is not None and node.lookups > 0 and not node.is_deleted:
                successor = parent.children.get(node.name)
                if successor is None or not _may_be_in_use(successor):
                    names.append((parent.id, node.name.encode()))
        await self._drop_names(names, removes=True)
        for key in [key for key, (node, _) in self._renewals.items() if node in wrong]:
            del self._renewals[key]

    async def drop_successor(self, node: Node) -> None:
        """After a node has stored changes, expire the other node to which its name leads by now, if there is one."""
        successor = None if node.last_parent is None else node.last_parent.children.get(node.name)
        if successor is not None and successor is not node and successor.known_s < node.known_s:
            successor.changed_s = monotonic()
            await self._drop([successor], successor.changed_s)

    async def _drop(self, nodes: Iterable[Node], changed_s: float, missing: Sequence[Name] = ()) -> None:
        expired_s, named = monotonic() - KERNEL_LAG_S, {}
        for node in nodes:
            if (cached := node.cached_attributes) and cached[0] <= changed_s and cached[1] > expired_s:
                node.cached_attributes, node.expired_s = None, monotonic()
                self._tree.kernel.expire(node.id)
            if (cached := node.cached_name) and cached[0] <= changed_s and cached[1] > expired_s:
                named[node] = cached
        if not self._tree.kernel.can_expire_names():
            named = {node: cached for node, cached in named.items() if not await self._must_keep_name(node)}
        names = [*missing, *((node.last_parent.id, node.name.encode()) for node in named if node.last_parent)]
        await self._drop_names(names, removes=False)
        for node, cached in named.items():
            if node.cached_name is cached:
                node.cached_name = None

    async def _drop_names(self, names: Sequence[Name], *, removes: bool) -> None:
        kernel = self._tree.kernel
        with contextlib.suppress(TimeoutError):  # they have expired by themselves
            async with asyncio.timeout(self._longest_s):
                while names and not await kernel.drop_names(names, removes):  # noqa: ASYNC110 - no event reports that
                    await asyncio.sleep(RETRY_S)

    async def _must_keep_name(self, node: Node) -> bool:
        """Return whether a name may be in use, and is still right.

        Before Linux 6.2, a dropped name counts as deleted: `getcwd` fails there, and mounts below it are detached.
        """
        return _may_be_in_use(node) and await self._confirm(node)

    async def _confirm(self, node: Node) -> bool:
        """Return whether a node still has its name."""
        with contextlib.suppress(AlluxioError, Refused):
            async with self._tree.gate.using(node):
                await self._tree.make_current(node)
        return node.has_name


def _may_be_in_use(node: Node) -> bool:
    return node.attributes.kind == stat.S_IFDIR or node.handles > 0
