"""The mounted folders, endpoints and clients that run another version than this master. Pure.

An upgrade is easily left unfinished, since mounted folders and jobs keep running while the servers restart. Unlike
masters and workers they do not register, so there are two ways to learn of them:

- Each login states its version, or else is from a program before 0.7. That gives only an address, until the program
  renews a session: a mounted folder does so when it keeps a file open, and names itself there.
- An idle program does not log in at a new leader. So endpoints and mounted folders report themselves now and then. In a
  shared cache, the endpoint of each host also reports the folders that are too old for that
  (`processes/mount_reports.py`).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

from pyalluxio import __version__
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.auth.callers import Caller, address_of
from pyalluxio.wire.gen.sasl_pb2 import SaslMessage
from pyalluxio.wire.releases import UNSTATED, is_release, too_old
from pyalluxio.wire.sessions import NAME_LENGTH_MAX

MOUNT: Final = "mounted folder"
ENDPOINT: Final = "endpoint"
CLIENT: Final = "client or mounted folder on"  # known only by its address
PROGRAMS_MAX: Final = 10_000
MISSED_REPORTS: Final = 2.5
INTERVAL_MAX_MS: Final = 60_000


class Program(NamedTuple):
    """A process; `kind` and `name` together describe it. `address` is where its calls come from."""

    kind: str
    name: str
    version: str
    address: str = ""

    @property
    def server(self) -> str:
        """Its entry in the `servers` of a problem: for a mounted folder that is the host."""
        return self.name.partition(":/")[0]


class Programs:
    """Keeps nothing about programs of this version."""

    def __init__(self) -> None:
        self._logins: BoundedMap[str, Program] = BoundedMap(PROGRAMS_MAX)  # by channel id
        # By name, each with the time at which it is forgotten.
        self._reported: BoundedMap[str, tuple[Program, float]] = BoundedMap(PROGRAMS_MAX)

    def login(self, message: SaslMessage, caller: Caller | None) -> Callable[[], object]:
        """Note a login; return the function that ends it."""
        channel_id = message.clientId
        is_ours = message.channelRef.endswith(f"/{channel_id}")  # official clients describe their channel otherwise
        if is_ours and message.release != __version__:
            address = _address(caller)
            self._logins[channel_id] = Program(CLIENT, address, _version(message.release), address)
        return lambda: self._logins.pop(channel_id, None)

    def require_session(self, channel_id: str | None, *, has_session: bool) -> None:
        """Raise `too_old` if one of our clients creates a file without a session, as those before 0.4 do."""
        if not has_session and channel_id is not None and channel_id in self._logins:
            raise too_old("This client or mounted folder")

    def name_login(self, channel_id: str | None, client: str) -> None:
        """Note the client of a login's session: `host:folder` for a mounted folder, and else `host:pid`."""
        if channel_id is not None and channel_id in self._logins and ":/" in client:
            self._logins[channel_id] = self._logins[channel_id]._replace(kind=MOUNT, name=client[:NAME_LENGTH_MAX])

    def report(self, kind: str, name: str, version: str, caller: Caller | None, now_ms: int, interval_ms: int) -> None:
        """Note a program that is reported at an interval."""
        name = name[:NAME_LENGTH_MAX]
        if version == __version__:
            self._reported.pop(name, None)
        else:
            until_ms = now_ms + MISSED_REPORTS * min(interval_ms, INTERVAL_MAX_MS)
            self._reported[name] = Program(kind, name, _version(version), _address(caller)), until_ms

    def of_other_versions(self, now_ms: int, *, shows_folders: bool) -> list[Program]:
        """Return each program once. A login without a name is left out if it may be that of a named program."""
        reported = [program for program, until_ms in self._reported.values() if now_ms < until_ms]
        programs = {each.name: each for each in (*self._logins.values(), *reported)}.values()
        named_at = {each.address for each in programs if each.kind != CLIENT}
        shown = [each for each in programs if each.kind != CLIENT or each.address not in named_at]
        if not shows_folders:
            shown = [each._replace(kind=CLIENT, name=each.server) if each.kind == MOUNT else each for each in shown]
        return sorted(set(shown))


def _address(caller: Caller | None) -> str:
    return "" if caller is None else address_of(caller.peer())


def _version(stated: str) -> str:
    return stated if is_release(stated) else UNSTATED
