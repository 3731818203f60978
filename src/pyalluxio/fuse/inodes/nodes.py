"""The files and directories that the kernel knows, by node id. No I/O; the caller passes the time.

Rule 1: a node is one version of a file. If another client replaces the file, its path gets a new node, and with it a
        new page cache. The old node is detached, so the two versions can never be mixed.
Rule 2: changes through this mount keep the node, since the kernel's cache has seen them.
Rule 3: a status counts only if it was requested after the node's last change, and not while the node has changes
        that the cluster lacks.
Rule 4: a node follows the appends of other clients, which change none of its bytes.
Rule 5: a lock switches its node to the latest version. The node gets its path back, but lookups may lead elsewhere.
        A rename or deletion of that name concerns both nodes.
Rule 6: the next node of a file that was changed in place keeps its inode number. It does not while the old version has
        a reader that no lock will switch: programs such as `tail -F` open a file again when its number changes.
Rule 7: a directory's node stands for whichever directory has its path. But if only the kernel checks permissions, one
        with other permissions gets a new node: descriptors and working directories have passed the old one's checks.
Rule 8: what the storage says in an outage takes neither its id nor its path from a written file. A master's status
        of the same file replaces it even if that was requested earlier.
Rule 9: so does the status of a directory that `is_only_passed`.
"""

from __future__ import annotations

import math
import stat
from collections.abc import Callable, Iterable, Iterator
from itertools import count, islice

from pyalluxio import path as paths
from pyalluxio.fuse.inodes import linked_folders
from pyalluxio.fuse.inodes.attributes import SYMLINK, Attributes, inode_number
from pyalluxio.fuse.inodes.former_number import OPENED_WITHIN_S, FormerNumber
from pyalluxio.fuse.inodes.link_numbers import LinkNumbers
from pyalluxio.fuse.inodes.linked_folders import FOLLOWED, is_linked, stored_name
from pyalluxio.fuse.kernel.protocol import ROOT_ID
from pyalluxio.fuse.kernel.refusals import stale
from pyalluxio.runtime.bounded_map import BoundedMap

# So many names remember the node that they had last.
FORMER_NODES_MAX = 1024


class Node:
    """A file, directory or link.

    known_s     when `attributes` were requested or changed
    changed_s   when this mount last changed the directory's entries, or found one of them outdated
    found_s     when a lookup in the directory last found a file that a worker owns, or could have owned
    opened_s    when the cluster last allowed to open the file for reading, or a file in the directory
    is_dirty    `attributes` describe a draft that the cluster does not have yet
    is_deleted  it was unlinked or replaced through this mount
    last_parent the directory that it is in, or was in before it was detached
    was_listed  a program has read the directory
    leased      the stamp of a worker's status, and `known_s` as long as `attributes` are those of that status
    read_bytes  the sum of the kernel's reads
    was_read    the cluster has delivered bytes of this version, which the kernel may still have
    damage      why those bytes may be wrong; no descriptor gets further ones
    is_pinned   this host has a copy of exactly this version, so the node cannot follow appends
    shown_bytes the size that the kernel is given while it may have the old last page; see `Tree.settle_pages`
    was_resized the kernel may have another length for it; see `kernel_cache`
    has_moved   to another file or another owner, so the kernel may check its descriptors against the former owner
    readers     how many of its `handles` only read
    cached_name, cached_attributes  when the kernel's copy was learned, and when it expires; see `kernel_cache`
    expired_s   when a lock last made the kernel drop its attributes
    locked      the directory's open files for which a lock was asked, also those to which no lookup leads
    """

    __slots__ = (
        *("_is_dirty", "_lookups", "_unsaved", "attributes", "changed_s", "children", "handles", "id", "inode"),
        *("is_deleted", "known_s", "last_parent", "name", "opened_s", "parent", "was_listed", "was_read"),
        *("former", "is_pinned", "leased", "locked", "read_bytes", "readers", "shown_bytes", "was_resized"),
        *("cached_attributes", "cached_name", "expired_s", "damage", "found_s", "has_moved"),
    )

    def __init__(self, node_id: int, attributes: Attributes, known_s: float, unsaved: set[Node]) -> None:
        self._unsaved = unsaved
        self.id = node_id
        self.inode = attributes.own_number
        self.attributes = attributes
        self.known_s = known_s
        self.changed_s = 0.0
        self.opened_s = self.expired_s = self.found_s = -math.inf
        self.parent: Node | None = None
        self.last_parent: Node | None = None
        self.name = ""
        self.children: dict[str, Node] = {}
        self._lookups = 0
        self.leased: tuple[int, float] | None = None
        self.handles = self.readers = self.read_bytes = 0
        self._is_dirty = False
        self.is_deleted = self.was_listed = self.was_read = self.is_pinned = self.was_resized = False
        self.has_moved = False
        self.damage = ""
        self.shown_bytes: int | None = None
        self.cached_name: tuple[float, float] | None = None
        self.cached_attributes: tuple[float, float] | None = None
        self.former: FormerNumber | None = None
        self.locked: tuple[Node, ...] = ()

    @property
    def lookups(self) -> int:
        """How often the kernel has got this node, less what it has forgotten."""
        return self._lookups

    @lookups.setter
    def lookups(self, lookups: int) -> None:
        if lookups != self._lookups:
            self._lookups = lookups
            self._unsaved.add(self)

    @property
    def is_dirty(self) -> bool:
        return self._is_dirty

    @is_dirty.setter
    def is_dirty(self, is_dirty: bool) -> None:
        if is_dirty != self._is_dirty:
            self._is_dirty, self.leased = is_dirty, None
            self._unsaved.add(self)

    @property
    def has_name(self) -> bool:
        """Whether a lookup leads to this node."""
        return self.parent is not None and self.parent.children.get(self.name) is self

    @property
    def is_written(self) -> bool:
        """Whether this file, or one below this directory, has a writer or changes."""
        nodes = [self]
        while nodes:
            node = nodes.pop()
            if node.is_dirty or (node.handles > node.readers and node.attributes.kind == stat.S_IFREG):
                return True
            nodes += node.children.values()
        return False

    @property
    def is_lock_file(self) -> bool:
        """Whether a program has asked for a lock of this file since it was opened."""
        return self.last_parent is not None and self in self.last_parent.locked

    def note_lock(self) -> None:
        """Let this open file share the fate of its name."""
        if self.last_parent is not None and self not in self.last_parent.locked:
            self.last_parent.locked += (self,)

    def at(self, name: str) -> list[Node]:
        """Return the nodes that have a name in this directory; see rule 5."""
        switched = (node for node in self.locked if node.name == name and node.parent is self)
        return [node for node in dict.fromkeys((self.children.get(name), *switched)) if node is not None]

    def upwards(self) -> Iterator[Node]:
        """Yield this node and its ancestors."""
        node: Node | None = self
        while node is not None:
            yield node
            node = node.parent


class Nodes:
    """All nodes of one mount, oldest first. A node stays until the kernel has forgotten and closed it.

    unsaved         the nodes that have changed in a way that the mount's next process has to know; see `continuation`
    on_folder_gone  is called with each directory that loses its name
    """

    def __init__(
        self,
        root_path: str,
        root: Attributes,
        now_s: float,
        *,
        only_kernel_checks: bool = False,
        on_folder_gone: Callable[[Node], None] = lambda _: None,
    ) -> None:
        self._on_folder_gone = on_folder_gone
        self._only_kernel_checks = only_kernel_checks
        self.unsaved: set[Node] = set()
        self.root = Node(ROOT_ID, root, now_s, self.unsaved)
        self._root_path = root_path
        self._prefixes: dict[Node, str] = {}  # until any directory loses its name
        self._former: BoundedMap[tuple[Node, str], Node] = BoundedMap(FORMER_NODES_MAX)  # by directory and name
        self.link_numbers = LinkNumbers()
        self._by_id = {ROOT_ID: self.root}
        self._ids = count(ROOT_ID + 1)

    def __len__(self) -> int:
        return len(self._by_id)

    def __contains__(self, node_id: int) -> bool:
        return node_id in self._by_id

    def __iter__(self) -> Iterator[Node]:
        return iter(self._by_id.values())

    def __getitem__(self, node_id: int) -> Node:
        try:
            return self._by_id[node_id]
        except KeyError:
            raise stale() from None

    def find_path(self, node: Node) -> str | None:
        """Return a node's path in the cluster; None if it or an ancestor is detached."""
        if node.parent is None:
            return self._root_path if node is self.root else None
        prefix = self._prefixes.get(node.parent) or self.prefix_of(node.parent)
        return prefix and prefix + stored_name(node.name, node.attributes)

    def prefix_of(self, directory: Node) -> str | None:
        """Return a directory's path with a slash at its end; None if it or an ancestor is detached."""
        if directory in self._prefixes:
            return self._prefixes[directory]
        names, node = [""], directory
        while node.parent is not None:
            names.append(stored_name(node.name, node.attributes))
            node = node.parent
        if node is not self.root:
            return None
        prefix = self._prefixes[directory] = paths.join(self._root_path, "/".join(reversed(names)))
        return prefix

    def path(self, node: Node) -> str:
        """Return a node's path in the cluster. Raises ESTALE if it has none."""
        path = self.find_path(node)
        if path is None:
            raise stale()
        return path

    def named_path(self, parent: Node, name: str) -> str:
        """Return the topmost path at or above a name that is not known to be above a symbolic link of the storage."""
        below = None
        for node in parent.upwards():
            if node is self.root or is_linked(node.attributes):
                break
            below = node
        return paths.join(self.path(parent), name) if below is None else self.path(below)

    def last_path(self, node: Node) -> str:
        """Return the path that a node has, or had before it was detached. Raises ESTALE if its directory has none."""
        return self._root_path if node.last_parent is None else paths.join(self.path(node.last_parent), node.name)

    def former_path(self, node: Node) -> str:
        """Like `last_path`, also if directories above it are detached."""
        names: list[str] = []
        while node.last_parent is not None and len(names) <= len(self):
            names.append(stored_name(node.name, node.attributes))
            node = node.last_parent
        if node is not self.root:
            raise stale()
        return paths.join(self._root_path, "/".join(reversed(names)))

    def successor(self, node: Node, attributes: Attributes, known_s: float) -> Node:
        """Return a node for the file that has taken a detached node's path. No lookup leads to it."""
        successor = Node(next(self._ids), attributes, known_s, self.unsaved)
        successor.parent, successor.name = node.last_parent, node.name
        return successor

    def learn(self, parent: Node, name: str, found: Attributes | None, asked_s: float) -> Node | None:
        """Take in what the master had at a name, None for nothing; return the node that the name has now."""
        node = parent.children.get(name)
        if node is not None and self.update(node, found, asked_s):
            return node
        if found is None:
            return None
        node = self.add(parent, name, found, asked_s)
        if self._former and (former := self._former.get((parent, name))) is not None:
            self._succeed(former, node, parent)
        return node

    def former_at(self, parent: Node, name: str) -> Node | None:
        """Return the file that had a name until another client replaced it, if that is still known."""
        former = self._former.get((parent, name))
        if former is None or former.is_deleted or former.parent is not None:
            return None
        return former if (former.last_parent, former.name) == (parent, name) else None

    def _succeed(self, former: Node, node: Node, parent: Node) -> None:
        """Decide which inode number a new node shows, given the one that had its name."""
        if former.is_deleted or (former.last_parent, former.name) != (parent, node.name):
            return
        if former.attributes.lineage == node.attributes.lineage and (not former.readers or former in parent.locked):
            node.inode = former.inode
        elif node.attributes.kind == stat.S_IFREG:
            shown_until_s = max((former.known_s, former.expired_s, *(former.cached_attributes or ())))
            until_s = min(shown_until_s, node.known_s) + OPENED_WITHIN_S
            node.former = FormerNumber(former.id, former.inode, former.known_s, until_s)

    def update(self, node: Node, found: Attributes | None, asked_s: float) -> bool:
        """Take in what the master had at a node's path; return False if that was another file, or none."""
        old = node.attributes
        if found is not None and node.last_parent is not None:
            found = _shown(node.last_parent, node.name, found)
        if node.is_dirty or (asked_s < node.known_s and not _counts_when_late(old, found)):
            return True
        if found is not None and found.is_direct:
            stays_directory = found.kind == old.kind == stat.S_IFDIR
            if not stays_directory and node.is_written:
                return True
        if found is None or not (found is node.attributes or self._is_same(node, found) or self._follows(node, found)):
            if node.parent is not None:  # an earlier page of a listing would bring the old version back
                node.parent.changed_s = max(node.parent.changed_s, asked_s)
            self.detach(node)
            return False
        if found.file_id != node.attributes.file_id:
            self.unsaved.add(node)
        if found.kind == stat.S_IFDIR and not (old.is_direct or found.is_direct):
            number = found.stable_id or found.file_id
            if number != (old.stable_id or old.file_id):  # a new directory; the old one may have another name now
                node.inode = inode_number(number)
                self.unsaved.add(node)
        node.has_moved |= found.owner != node.attributes.owner
        node.attributes, node.known_s = found, asked_s
        return True

    def _is_same(self, node: Node, found: Attributes) -> bool:
        """Apply rules 1 and 7. Negative ids are made up, and say nothing."""
        old = node.attributes
        if is_linked(old) and node is not self.root and not found.is_direct:
            is_same_link = is_linked(found) and old.xattr.get(SYMLINK) == found.xattr.get(SYMLINK)
            return is_same_link and old.is_same_file(found)
        if self._only_kernel_checks and old.kind == stat.S_IFDIR and node is not self.root:
            is_replaced = old.origin_id != found.origin_id and min(old.origin_id, found.origin_id) > 0
            if is_replaced and (old.owner, old.group, old.mode) != (found.owner, found.group, found.mode):
                return False
        return old.is_same_file(found)

    def _follows(self, node: Node, found: Attributes) -> bool:
        """Prepare a node for another version, if rule 4 allows that."""
        has_grown = found.size_bytes != node.attributes.size_bytes
        if not node.attributes.is_continued_by(found) or (has_grown and node.is_pinned):
            return False
        if has_grown and node.shown_bytes is None:
            node.shown_bytes = node.attributes.size_bytes
        self.unsaved.add(node)
        return True

    def switch(self, node: Node, latest: Attributes, asked_s: float) -> None:
        """Make a clean node another version of its path. The caller has the kernel drop its pages."""
        if not self._follows(node, latest):
            node.shown_bytes = None
        node.attributes, node.known_s, node.parent = latest, asked_s, node.last_parent
        node.leased, node.was_read, node.has_moved = None, False, True
        self.unsaved.add(node)

    def add(self, parent: Node, name: str, attributes: Attributes, known_s: float) -> Node:
        """Return a new node at a name, in place of the one that was there."""
        node = self.restore(next(self._ids), _shown(parent, name, attributes), known_s)
        node.inode = self.link_numbers.of(attributes)
        self.move(node, parent, name)
        return node

    def restore(self, node_id: int, attributes: Attributes, known_s: float) -> Node:
        """Return a new node with this id, and without a name."""
        node = self._by_id[node_id] = Node(node_id, attributes, known_s, self.unsaved)
        return node

    def continue_ids(self, after: int) -> None:
        """Give new nodes ids above a number, up to which earlier processes have used them."""
        self._ids = count(after + ROOT_ID + 1)

    def move(self, node: Node, parent: Node, name: str) -> None:
        """Give a node another name, in place of the node that had it."""
        self.detach(node)
        if name in parent.children:
            self.detach(parent.children[name])
        node.parent, node.last_parent, node.name = parent, parent, name
        parent.children[name] = node

    def rename(self, node: Node, parent: Node, name: str, logs: Iterable[Node] = ()) -> None:
        """Move a node, and with it the locked versions of its name, and the detached `logs` that append to it."""
        old_parent = node.last_parent
        assert old_parent is not None
        locked = [each for each in old_parent.locked if each.name == node.name and not each.is_deleted]
        old_parent.locked = tuple(each for each in old_parent.locked if each not in locked)
        self.move(node, parent, name)
        for each in (*locked, *logs):
            each.parent, each.last_parent, each.name = each.parent and parent, parent, name
            self.unsaved.add(each)
        for each in locked:
            each.note_lock()

    def detach(self, node: Node) -> None:
        """Remove a node's name."""
        if node.parent is not None and node.parent.children.get(node.name) is node:
            del node.parent.children[node.name]
            if node.lookups > 0 and node.attributes.kind == stat.S_IFREG:
                self._former[node.parent, node.name] = node
        if node.parent is not None and node.attributes.kind == stat.S_IFDIR:
            self._prefixes.clear()
            self._on_folder_gone(node)
        node.parent = None
        self.unsaved.add(node)

    def forget(self, node_id: int, lookups: int) -> None:
        """Subtract lookups that the kernel has dropped, and drop the node if nothing refers to it any more."""
        node = self._by_id.get(node_id)
        if node is None or node is self.root:
            return
        node.lookups -= lookups
        if not node.handles and (parent := node.last_parent) is not None and node in parent.locked:
            parent.locked = tuple(each for each in parent.locked if each is not node)
        if node.lookups <= 0 and not node.handles:
            self.detach(node)
            del self._by_id[node_id]

    def take_oldest(self, number: int) -> list[int]:
        """Return the ids of the oldest nodes, which count as the newest from now on."""
        ids = list(islice(self._by_id, number))
        for node_id in ids:
            self._by_id[node_id] = self._by_id.pop(node_id)
        return ids


def _shown(parent: Node, name: str, found: Attributes) -> Attributes:
    """Return the attributes of a name: a directory is a link if it is one in the storage; see `linked_folders`."""
    if found.kind != stat.S_IFDIR or not is_linked(found) or name.endswith(FOLLOWED):
        return found
    return linked_folders.as_link(found, name, depth=len(list(parent.upwards())) - 1)


def _counts_when_late(old: Attributes, found: Attributes | None) -> bool:
    """Apply rules 8 and 9 to a status that was requested before the known one."""
    brings_id = old.is_direct and found is not None and not found.is_direct and old.is_same_file(found)
    return brings_id or (old.is_only_passed and not (found is not None and found.is_only_passed))
