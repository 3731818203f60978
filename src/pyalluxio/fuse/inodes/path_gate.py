"""Keeps paths valid while they are used: the kernel names nodes, but the cluster is called with their paths.

An operation that removes or moves a node waits for the operations at and below it, and new ones wait for it.
Operations elsewhere are not delayed. Every wait ends with the deadline of the calls that it waits for.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
from collections.abc import AsyncIterator

from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.kernel.refusals import Refused


class PathGate:
    """A task must not enter twice: it would wait for a move that waits for it."""

    def __init__(self) -> None:
        self._used: list[Node] = []
        self._moving: list[Node] = []
        self._changed = asyncio.Event()

    def using(self, *nodes: Node) -> _Use:
        """Return a context in which the nodes keep their paths."""
        return _Use(self, nodes)

    @contextlib.asynccontextmanager
    async def moving(self, *names: tuple[Node, str]) -> AsyncIterator[None]:
        """Keep the paths of directories, and have the nodes at these names in them, and all below, to oneself."""
        async with self.using(*(parent for parent, _ in names)):
            claimed: list[Node] = []
            try:
                while True:
                    # A lookup that was running may have put another node at a name.
                    found = [node for parent, name in names for node in parent.at(name)]
                    new = [node for node in found if node not in claimed]
                    if any(above in new for parent, _ in names for above in parent.upwards()):
                        raise Refused(errno.EINVAL)  # a move into or over its own directory would wait for itself
                    claimed += new
                    self._moving += new
                    if not any(above in claimed for node in self._used for above in node.upwards()):
                        break
                    await self._changed.wait()
                yield
            finally:
                for node in claimed:
                    self._moving.remove(node)
                self._wake()

    def _is_moving(self, nodes: tuple[Node, ...]) -> bool:
        return any(above in self._moving for node in nodes for above in node.upwards())

    def _wake(self) -> None:
        self._changed.set()
        self._changed = asyncio.Event()


class _Use:
    """A class instead of a generator, because nearly every request makes one."""

    __slots__ = ("_gate", "_nodes")

    def __init__(self, gate: PathGate, nodes: tuple[Node, ...]) -> None:
        self._gate, self._nodes = gate, nodes

    async def __aenter__(self) -> None:
        gate, nodes = self._gate, self._nodes
        while gate._moving and gate._is_moving(nodes):
            await gate._changed.wait()
        gate._used += nodes

    async def __aexit__(self, *_: object) -> None:
        gate = self._gate
        for node in self._nodes:
            gate._used.remove(node)
        if gate._moving:
            gate._wake()
