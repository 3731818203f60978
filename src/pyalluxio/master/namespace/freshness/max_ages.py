"""How old an answer about a path may be: the properties of the cluster, of mounts and of paths, resolved. Pure.

A sync interval that is set anywhere wins, in the order call, path, master. Without one, the maximum age applies that is
set nearest to the path: for the path or a directory above it, for its mount, or for the cluster. If none is set, the
default applies, except in a folder that each master has for itself: a new leader would miss the files there.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress

from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.conf import Configuration
from pyalluxio.conf.values import parse_age_s, parse_duration_ms
from pyalluxio.errors import InvalidArgument
from pyalluxio.master.state.mount_table import MountTable

MAX_AGE = "alluxio.underfs.metadata.max.age"
LISTING_AGE = "alluxio.underfs.listing.max.age"
SYNC_INTERVAL = "alluxio.user.file.metadata.sync.interval"
# The default of the interval. Masters send it to clients, so that those which put their interval into every request
# can be told from those whose user has chosen -1.
UNSET_INTERVAL_MS = -2

DEFAULT_AGE_S = 60.0
LISTING_AGE_S = 5.0
# A slow listing is used for this many times as long as it took.
STRETCH_FACTOR = 5
# A reply is reused for up to 1 s by the master and then for up to 5 s by a client. Ages from REUSED_FROM_S on leave
# room for that; under shorter ones, replies are not reused.
REUSE_S = 6.0
REUSED_FROM_S = 30.0
# Under a shorter maximum age, a status might expire again before the bucket has confirmed it to a worker.
CHECKED_FROM_S = 1.0


class Ages(Struct, frozen=True, gc=False):
    """The maximum ages of the master's answers in seconds; infinite if they never expire.

    known_s      for the status of a path that exists
    listing_s    for listings and missing names
    stretched_s  for the largest and slowest listings
    is_interval  they come from a sync interval: paths are compared as in Alluxio 2.9, and only when they are accessed
    may_reuse    caches may repeat a reply for REUSE_S
    opens_ask    an open asks the storage for a missing name however young the listing is: no age is set for listings
    """

    known_s: float
    listing_s: float
    stretched_s: float
    is_interval: bool = False
    may_reuse: bool = False
    opens_ask: bool = False

    @staticmethod
    def of_interval(interval_ms: int) -> Ages:
        """Return the ages for a sync interval, which never ends if it is negative."""
        age_s = max(0.0, interval_ms - 0.5) / 1000  # due at the full millisecond, however times are rounded
        return IMMUTABLE if interval_ms < 0 else Ages(age_s, age_s, age_s, is_interval=True, may_reuse=True)

    @property
    def allow_folder_leases(self) -> bool:
        """Whether workers may own objects. A sync interval compares more than a worker can."""
        return self is IMMUTABLE or (not self.is_interval and self.known_s >= CHECKED_FROM_S)

    def of_listing(self, page_count: int, waited_s: float) -> float:
        """Return the age for a listing that takes so many requests and seconds."""
        return min(self.stretched_s, max(self.listing_s * page_count, waited_s * STRETCH_FACTOR, self.listing_s))

    def stricter(self, other: Ages) -> Ages:
        """Return ages that satisfy both."""
        if self is IMMUTABLE or other is IMMUTABLE:
            return other if self is IMMUTABLE else self
        return Ages(
            min(self.known_s, other.known_s),
            min(self.listing_s, other.listing_s),
            min(self.stretched_s, other.stretched_s),
            self.is_interval and other.is_interval,
            self.may_reuse and other.may_reuse,
            self.opens_ask or other.opens_ask,
        )


IMMUTABLE = Ages(math.inf, math.inf, math.inf, is_interval=True, may_reuse=True)


class MaxAges:
    """The rules for one mount table and one set of path properties.

    unshared  the mount points of folders that each master has for itself
    """

    def __init__(
        self,
        conf: Configuration,
        mounts: MountTable,
        path_properties: Mapping[str, Mapping[str, str]],
        unshared: Collection[str],
    ) -> None:
        self.mounts = mounts
        self._unshared = unshared
        names = (MAX_AGE, LISTING_AGE, SYNC_INTERVAL)
        self._of_cluster = {name: text for name in names if (text := conf.text_or_none(name)) is not None}
        self._of_paths = {
            path: own
            for path, properties in path_properties.items()
            if (own := {name: properties[name] for name in names if name in properties})
        }
        self._resolved: dict[str, tuple[Ages, str]] = {}  # by the paths that have a mount or properties

    def origin(self, path: str) -> str:
        """Return the nearest path at or above one that is a mount point, or has ages of its own."""
        mounts, of_paths = self.mounts.mounts, self._of_paths
        while len(path) > 1 and path not in mounts and path not in of_paths:
            path = path[: path.rfind("/")] or paths.ROOT
        return path

    def at(self, path: str) -> tuple[Ages, str]:
        """Return the ages for a path, and the mount point that it belongs to."""
        resolved = self._resolved.get(path := self.origin(path))
        if resolved is None:
            resolved = self._resolved[path] = self._resolve(path)
        return resolved

    def of_listing(self, directory: str, *, recursive: bool) -> Ages:
        """Return the strictest ages of the paths that a listing shows, within the mount of its directory."""
        ages, top = self.at(directory)
        for path in self._of_paths:
            if paths.is_below(path, directory) and (recursive or paths.parent(path) == directory):
                own, own_top = self.at(path)
                ages = ages.stricter(own) if own_top == top else ages
        return ages

    def is_uniform(self, directory: str) -> bool:
        """Return whether a directory has the same ages as everything below it in its mount."""
        ages, top = self.at(directory)
        below = (self.at(path) for path in self._of_paths if paths.is_below(path, directory))
        return all(own == ages or own_top != top for own, own_top in below)

    def _resolve(self, path: str) -> tuple[Ages, str]:
        mount = self.mounts.mount_of(path)
        above = sorted((at for at in self._of_paths if paths.has_prefix(path, at)), key=len)
        options = {name: text for name, text in mount.properties if name in (MAX_AGE, LISTING_AGE)}
        layers = [
            self._of_cluster,
            *(self._of_paths[at] for at in above if len(at) < len(mount.path)),
            options,
            *(self._of_paths[at] for at in above if len(at) >= len(mount.path)),
        ]
        interval_ms = int(_last(layers, SYNC_INTERVAL, parse_duration_ms, UNSET_INTERVAL_MS))
        if interval_ms != UNSET_INTERVAL_MS:
            return Ages.of_interval(interval_ms), mount.path
        age_s = _last(layers, MAX_AGE, parse_age_s, -1)
        if age_s < 0:
            age_s = math.inf if mount.path in self._unshared else DEFAULT_AGE_S
        return _ages(age_s, _last(layers, LISTING_AGE, parse_age_s, -1)), mount.path


def _ages(age_s: float, listing_s: float) -> Ages:
    """listing_s  negative if it is not set; only then is it stretched"""
    if age_s == math.inf and not 0 <= listing_s < math.inf:
        return IMMUTABLE
    may_reuse = age_s >= REUSED_FROM_S
    known_s = age_s - REUSE_S if may_reuse else age_s
    if listing_s >= 0:
        return Ages(known_s, min(listing_s, known_s), min(listing_s, known_s), may_reuse=may_reuse)
    return Ages(known_s, min(LISTING_AGE_S, known_s), min(DEFAULT_AGE_S, known_s), may_reuse=may_reuse, opens_ask=True)


def _last(layers: Sequence[Mapping[str, str]], name: str, parse: Callable[[str], float], default: float) -> float:
    """Return the value in the last layer that has a valid one: other masters may have journaled any text."""
    for layer in reversed(layers):
        with suppress(KeyError, ValueError):
            return parse(layer[name])
    return default


def check_options(options: Mapping[str, str]) -> None:
    """Raise InvalidArgument if the options of a mount have an invalid age."""
    for name in options.keys() & {MAX_AGE, LISTING_AGE}:
        try:
            parse_age_s(options[name])
        except ValueError as error:
            raise InvalidArgument(f"The option {name} is {options[name][:50]!r}: {error}.") from None
