"""Decides what to do next for one block, so that it gets as many copies as its file asks for.

Rule 1: one step at a time. The next one is decided from what workers have reported after the one before, so a copy is
        never removed because of another one that is only planned.
Rule 2: only copies on workers that report and are in service count. Others may be read, if their worker still answers.
Rule 3: a copy is removed only if enough others remain: the minimum, and at least one if the under storage does not have
        the data.
Rule 4: which copy is removed depends only on the copies and their workers. So two masters that both believe to lead
        choose the same one, and not one each.
Rule 5: the copies in a group of workers (`client/worker_groups.py`) count as one, and a group gets no second one.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from types import MappingProxyType

from msgspec import Struct

from pyalluxio.ids import block_mark
from pyalluxio.journal.entries import PERSISTED, TO_BE_PERSISTED
from pyalluxio.master.state.inode import NO_REPLICATION_MAX, Inode

NONE_RECEIVED: Mapping[int, int] = MappingProxyType({})


class Site(Struct, frozen=True):
    """A worker that reports and is in service.

    free_bytes      usable without evictions, less what is on its way there
    capacity_bytes  of its largest tier
    places          its host, rack and so on, the narrowest first; "" if unknown
    media           the media types on which it may have directories
    group           "" if it is in none
    """

    free_bytes: int
    capacity_bytes: int
    places: tuple[str, ...] = ()
    media: frozenset[str] = frozenset()
    group: str = ""


class Wanted(Struct, frozen=True):
    """What a file asks for.

    least      the number of copies to make
    most       the number above which copies are removed; None: there is no maximum
    media      the media types of which the copies should be on one; () for any
    is_stored  whether the under storage has the data
    """

    least: int
    most: int | None = None
    media: tuple[str, ...] = ()
    is_stored: bool = False


class Block(Struct, frozen=True):
    """A block of a file; `copies` are the media types by worker, of all workers that answer."""

    block_id: int
    file_id: int
    length_bytes: int
    copies: Mapping[int, str]


class CopyTo(Struct, frozen=True):
    """Let worker `target` fetch the block from worker `source`."""

    target: int
    source: int


class LoadOn(Struct, frozen=True):
    """Let a worker load the block from the under storage, since no worker has it."""

    target: int


class MoveTo(Struct, frozen=True):
    """Let a worker move its copy to another medium."""

    target: int
    medium: str


class RemoveFrom(Struct, frozen=True):
    """Let a worker remove its copy; `others` are the workers whose copies remain."""

    target: int
    others: tuple[int, ...]


class Lacking(Struct, frozen=True):
    """Nothing can be done about missing copies, for this reason."""

    reason: str


Step = CopyTo | LoadOn | MoveTo | RemoveFrom | Lacking


def wanted_by(inode: Inode) -> Wanted:
    """Return what a complete file asks for.

    While it is being persisted, no copy is removed: the worker that writes the file needs all of its blocks.
    """
    least, most = inode.replication_min, inode.replication_max
    is_waiting = inode.persistence_state == TO_BE_PERSISTED
    if is_waiting and inode.pinned:
        least = max(least, inode.replication_durable)
    has_limit = most != NO_REPLICATION_MAX and not is_waiting
    return Wanted(least, most if has_limit else None, inode.medium_types, inode.persistence_state == PERSISTED)


def next_step(
    block: Block,
    wanted: Wanted,
    sites: Mapping[int, Site],
    avoided: Collection[int] = (),
    received: Mapping[int, int] = NONE_RECEIVED,
) -> Step | None:
    """Return the next step for a block; None if it is as wanted, or lost.

    avoided   workers that recently failed to do something for this block, or have no space
    received  workers that recently received a copy, and when. They may lose it again, so the latest is the last choice
    """
    counted = [worker_id for worker_id in block.copies if worker_id in sites]
    if not block.copies and not wanted.is_stored:
        return None
    if separate_count(counted, sites) < wanted.least:
        return _add(block, wanted, sites, counted, avoided, received)
    step = _move(block, wanted, sites, counted, avoided) if wanted.media else None
    if step is None or isinstance(step, Lacking):
        return _remove(block, wanted, sites, counted, avoided) or step
    return step


def separate_count(worker_ids: Iterable[int], sites: Mapping[int, Site]) -> int:
    """Return as how many copies those on some workers count."""
    return len({sites[worker_id].group or worker_id for worker_id in worker_ids})


def _groups_with(block: Block, sites: Mapping[int, Site]) -> set[str]:
    return {sites[worker_id].group for worker_id in block.copies if worker_id in sites} - {""}


def _add(
    block: Block,
    wanted: Wanted,
    sites: Mapping[int, Site],
    counted: Sequence[int],
    avoided: Collection[int],
    received: Mapping[int, int] = NONE_RECEIVED,
) -> Step:
    groups = _groups_with(block, sites)
    possible = [key for key, site in sites.items() if key not in block.copies and site.group not in groups]
    if not possible:
        what = "hosts" if groups else "workers"
        count = separate_count(sites, sites)
        return Lacking(f"{wanted.least} copies need {wanted.least} {what} in service, and there are {count}")
    possible = [worker_id for worker_id in possible if sites[worker_id].capacity_bytes >= block.length_bytes]
    possible = [worker_id for worker_id in possible if worker_id not in avoided]
    if not possible:
        return Lacking("no other worker has space for it, or could load it")
    others = [sites[worker_id] for worker_id in counted]

    def rank(worker_id: int) -> tuple[object, ...]:
        site = sites[worker_id]
        # Only a worker that has all blocks of a file can write it to the under storage: keep them together.
        spread = -site.free_bytes if wanted.is_stored else _chance(block.file_id, worker_id)
        is_on_medium = not wanted.media or not site.media.isdisjoint(wanted.media)
        is_full = site.free_bytes < block.length_bytes
        return received.get(worker_id, 0), not is_on_medium, _neighbours(site, others), is_full, spread

    target = min(possible, key=rank)
    if not block.copies:
        return LoadOn(target)
    return CopyTo(target, min(block.copies, key=lambda worker_id: _preference(worker_id, target, sites, avoided)))


def _preference(worker_id: int, target: int, sites: Mapping[int, Site], avoided: Collection[int]) -> tuple[object, ...]:
    """Return a low value for a good source: one that did not fail, in service, near the target.

    An official worker fetches nothing from another one on its host: it would read the under storage instead.
    """
    site = sites.get(worker_id)
    shared = () if site is None else [place for place in site.places if place and place in sites[target].places]
    is_same_host = site is not None and site.places[:1] == sites[target].places[:1]
    return worker_id in avoided, site is None, is_same_host, -len(shared), worker_id


def _move(
    block: Block, wanted: Wanted, sites: Mapping[int, Site], counted: Sequence[int], avoided: Collection[int]
) -> Step | None:
    """Return the step that brings one more copy to a wanted medium; None if there are enough."""
    misplaced = [worker_id for worker_id in counted if block.copies[worker_id] not in wanted.media]
    if len(counted) - len(misplaced) >= max(1, wanted.least) or not misplaced:
        return None
    for worker_id in sorted(misplaced):
        media = [medium for medium in wanted.media if medium in sites[worker_id].media]
        if media and worker_id not in avoided:
            return MoveTo(worker_id, media[0])
    # Another worker may have the medium; the copy there is moved to it next.
    has_room = len(counted) < (2 * max(1, wanted.least) if wanted.most is None else wanted.most)
    if has_room:
        groups = _groups_with(block, sites)
        able = {
            key: site
            for key, site in sites.items()
            if not site.media.isdisjoint(wanted.media) and site.group not in groups
        }
        step = _add(block, wanted, able, counted=(), avoided=avoided)
        if not isinstance(step, Lacking):
            return step
    return Lacking(f"no worker with a copy has space on the medium {' or '.join(wanted.media)}")


def _remove(
    block: Block, wanted: Wanted, sites: Mapping[int, Site], counted: Sequence[int], avoided: Collection[int]
) -> Step | None:
    if wanted.most is None:
        return None
    if len(counted) <= max(wanted.most, wanted.least, 0 if wanted.is_stored else 1):
        return None

    def rank(worker_id: int) -> tuple[object, ...]:
        others = [sites[other] for other in counted if other != worker_id]
        is_on_medium = not wanted.media or block.copies[worker_id] in wanted.media
        site = sites[worker_id]
        is_double = bool(site.group) and any(other.group == site.group for other in others)
        return is_double, not is_on_medium, _neighbours(site, others), _chance(block.file_id, worker_id)

    target = max(counted, key=rank)
    if target in avoided:
        return None
    return RemoveFrom(target, tuple(worker_id for worker_id in counted if worker_id != target))


def _neighbours(site: Site, others: Sequence[Site]) -> tuple[int, ...]:
    """Return how many other copies would be lost together with this one: with its rack, then with its host."""
    return tuple(sum(place != "" and place in other.places for other in others) for place in reversed(site.places))


def _chance(file_id: int, worker_id: int) -> int:
    """Return an order of workers that differs between files, and is the same for all blocks of one."""
    return block_mark(file_id ^ worker_id)
