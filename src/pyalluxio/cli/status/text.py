"""The status for people; pure. Long lists are cut, so that it fits on a screen with any number of hosts."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping

from pyalluxio import __version__
from pyalluxio.cli.status import busy_mounts
from pyalluxio.cli.status.facts import HEALTHY, RUNNING, Data, is_healthy
from pyalluxio.client.admin import waits
from pyalluxio.client.admin.problems import Problem
from pyalluxio.master.state.mount_table import MAY_BE_EMPTY
from pyalluxio.processes.up import write_types
from pyalluxio.processes.up.storage import NO_OWNER
from pyalluxio.processes.up.write_types import WRITE_TYPE
from pyalluxio.web.views.words import milliseconds, size, time_text

ROWS_MAX = 8
_SET_BY_UP = (*NO_OWNER, MAY_BE_EMPTY)


def lines(status: Data) -> Iterator[str]:
    """Yield the known parts of a status, each with its label."""
    up, cache, waiting = status["up"], status["cache"], status["unpersistedFiles"]
    level = status["featureLevel"]
    processes = up["processes"] if up else []
    writes = [_write_types(status), None if waiting is None else f"{_counted(waiting, 'file')} waiting to be stored"]
    parts = {
        "hosts": _hosts(status),
        "survives": [_survives(status)] if status["survives"] else [],
        "failovers": [_failover(each) for each in status["failovers"] or ()],
        "storages": [_storage(each) for each in status["storages"] or ()],
        "endpoint": [each["address"] for each in processes if each["role"] == "endpoint" and each["pid"]],
        "mounted": [_mount(each) for each in status["mounts"]],
        "cached": [f"{size(cache['cachedBytes'])} of {size(cache['capacityBytes'])}"] if cache else [],
        "hits": [_hits(cache)] if cache else [],
        "waits": [f"for {waits.text(each)}" for each in cache["waits"]] if cache else [],
        "writes": ["; ".join(filter(None, writes))] if any(writes) else [],
        "folder": [up["folder"]] if up else [],
        "page": [up["page"]] if up and up["page"] and status["masters"] else [],
        "version": [status["version"]],
        "level": [f"Feature level {level['level']}. {level['outlook']}"] if level and level["outlook"] else [],
        "restarts": [_restarts(each) for each in processes if each["crashes"]],
        "problems": [Problem.of(each).line() for each in status["problems"]] or ["none"],
    }
    for label, rows in parts.items():
        rest = [f"and {len(rows) - ROWS_MAX:,} more, which --json lists"] if len(rows) > ROWS_MAX else []
        for position, row in enumerate([*rows[:ROWS_MAX], *rest]):
            yield f"{'' if position else label:<10}{row}"


def _hosts(status: Data) -> list[str]:
    """Return a row for each host: first those with a fault or another version, then those with a master."""
    roles: defaultdict[str, Counter[tuple[str, str]]] = defaultdict(Counter)
    for role in ("master", "worker", "endpoint"):
        for server in sorted(status[f"{role}s"] or (), key=lambda each: (each["host"], each["state"])):
            words = (server["state"] != RUNNING and server["state"], server.get("fault"), _other_version(server))
            roles[server["host"]][role, ", ".join(filter(None, words)) or RUNNING] += 1
    width, rows = max(map(len, roles), default=0), []
    for host in sorted(roles, key=lambda host: all(state in HEALTHY for _, state in roles[host])):
        names = (
            (role if count == 1 else _counted(count, role)) + ("" if state == RUNNING else f" ({state})")
            for (role, state), count in roles[host].items()
        )
        rows.append(f"{host:<{width}}  {', '.join(names)}")
    return rows


def _other_version(process: Data) -> str:
    version = process.get("version")
    return "" if version in (None, __version__) else f"version {version}"


def _failover(failover: Data) -> str:
    gap = milliseconds(failover["gapMs"])
    return f"{failover['leader']} took over at {time_text(failover['atMs'])}, after {gap} without a leader"


def _survives(status: Data) -> str:
    counts = status["survives"]
    if counts["hosts"]:
        return f"the failure of any {_counted(counts['hosts'], 'host')}"
    spare = [_counted(counts[f"{role}s"], role) for role in ("master", "worker") if counts[f"{role}s"]]
    now = f"the failure of {' and '.join(spare)}, but not of a whole host" if spare else "no failure of a host"
    if not all(map(is_healthy, (*status["masters"], *status["workers"]))):
        return f"{now}; servers with a fault do not count"
    return f"{now}; that takes masters on three hosts, and workers on two"


def _storage(storage: Data) -> str:
    settings = ["read-only" if storage["readOnly"] else "writable", *["shared"] * storage["shared"]]
    settings += _settings(storage["options"])
    settings += [f"{each} in {folder}" for folder, own in storage["folders"].items() for each in _settings(own)]
    shown = [*settings[:ROWS_MAX], *["..."] * (len(settings) > ROWS_MAX)]
    return f"{storage['uri']} at {storage['path']}: {', '.join(shown)}"


def _write_types(status: Data) -> str | None:
    """Return the write types that are in force in the writable storages, whose rows name the folders."""
    default = status["writeType"]
    if default is None:
        return None
    storages = status["storages"] or ()
    folders = {path: own for storage in storages for path, own in storage["folders"].items()}
    chosen = {path: own[WRITE_TYPE].upper() for path, own in folders.items() if WRITE_TYPE in own}
    writable = [path for each in storages if not each["readOnly"] for path in (each["path"], *each["folders"])]
    types = list(dict.fromkeys(write_types.at(chosen, path, default) for path in writable)) or [default]
    return " or ".join(types) + ", depending on the folder" * (len(types) > 1)


def _mount(mount: Data) -> str:
    row, command = f"{mount['folder']} shows {mount['path']}", mount["readAheadCommand"]
    if version := _other_version(mount):
        row += f" ({version})"
    if busy := mount.get("busy"):
        row += f"; {busy_mounts.text(busy)}"
    return f"{row}; large files load faster after `{command}`" if command else row


def _settings(options: Mapping[str, str]) -> list[str]:
    return [
        f"{key.removeprefix('alluxio.underfs.')}={value}" for key, value in options.items() if key not in _SET_BY_UP
    ]


def _hits(cache: Data) -> str:
    what = f"{100 * cache['hitRate']:.0f} % of {size(cache['readBytes'])}" if cache["readBytes"] else "nothing was"
    return f"{what} read since {time_text(cache['sinceMs'])}"


def _restarts(process: Data) -> str:
    often = "once," if process["crashes"] == 1 else f"{process['crashes']:,} times, last"
    return f"the {process['role']} has crashed {often} at {time_text(process['lastCrashMs'])}; see {process['log']}"


def _counted(count: int, noun: str) -> str:
    return f"{count:,} {noun}{'' if count == 1 else 's'}"
