"""What happens to the hosts, one function each. One event follows another, and ends when the cluster is whole again."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import random
import signal
import subprocess
import time
from collections.abc import AsyncIterator, Collection, Sequence
from functools import partial

from tests.support.hosts import disks
from tests.support.hosts.users import S3_ADDRESS
from tests.support.soak import errors
from tests.support.soak.errors import BUCKET, ENDPOINT, LOCKS, MASTER, MOUNT, NETWORK, SLOW, WORKER, Event
from tests.support.soak.resources import processes_of
from tests.support.soak.team import CACHE, CHURN, COLLEAGUE, HOSTS, MASTERS, OWNER, USERS, WORKERS, Team
from tests.support.storage.seaweedfs_server import KEY_IDS
from tests.support.waiting import pace, until_answered

# After the first rolling restart the processes of these hosts live on, so that a leak has time to show.
LASTING = ("h1", COLLEAGUE)
MORTAL = MASTERS[1:]
DURATIONS_S = (2, 5, 12, 30, 70)  # the last outlasts sessions and the maximum age
RECOVERY_S = 240.0
SLOW_MBIT = (10, 20, 50)  # the jobs want about 100


async def kill(team: Team, rng: random.Random, role: str = "") -> None:
    """The supervisors of `up` and of the mount start a new process."""
    role = role or rng.choice((MASTER, WORKER, WORKER, ENDPOINT, MOUNT))
    host = rng.choice({MASTER: MORTAL, WORKER: (*MORTAL, OWNER)}.get(role, (OWNER,)))
    failing = (role, *[errors.KILLED] * (role in (MASTER, WORKER)))
    async with _event(team, f"killed {role}", host, *failing, stopped={(host, role)}):
        pids = _pids(team, host, role)
        os.kill(pid := pids[-1] if role == MOUNT else pids[0], signal.SIGKILL)
        await until_answered(lambda: asyncio.to_thread(lambda: set(_pids(team, host, role)) - {pid, *pids}), RECOVERY_S)


async def pause(team: Team, rng: random.Random, role: str = "", duration_s: float = 0.0) -> None:
    role = role or rng.choice((MASTER, WORKER))
    host = await _leader(team) if role == MASTER else rng.choice(WORKERS)
    async with _event(team, "paused leader" if role == MASTER else "paused worker", host, role):
        for pid in (pids := _pids(team, host, role)):
            os.kill(pid, signal.SIGSTOP)
        await pace(duration_s or _duration_s(team, rng))
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


async def cut_power(team: Team, rng: random.Random) -> None:
    async with _without_power(team, "power cut", host := rng.choice(MORTAL)):
        await _reboot(team, rng, host, team.site.host(host).number)
        await team.type(host, "alluxio up")


async def move_host(team: Team, rng: random.Random) -> None:
    """A host comes back from a power cut with another address."""
    async with _without_power(team, "new address", host := rng.choice(MORTAL)):
        address = await _reboot(team, rng, host, 20 + len(team.events))
        await team.type(host, f"alluxio up --host {address}")


async def cut_network(team: Team, rng: random.Random) -> None:
    host = rng.choice((await _leader(team), *HOSTS))
    async with _event(team, "cut network", host, NETWORK, *[WORKER] * (host in WORKERS), *[LOCKS] * (host in USERS)):
        team.site.host(host).unplug()
        await pace(_duration_s(team, rng))
        team.site.host(host).plug_in()


async def fill_disk(team: Team, rng: random.Random) -> None:
    """Another program takes all space of a host, also what is freed meanwhile."""
    async with _event(team, "full disk", host := rng.choice(WORKERS)):
        filler = team.disk(host) / "filler"
        for _ in range(rng.choice(DURATIONS_S[1:-1])):
            await team.type(host, "cat /dev/zero >> .local/filler 2> /dev/null; sleep 1")
        filler.unlink()


async def fill_cores(team: Team, rng: random.Random) -> None:
    """Jobs that only compute take every core, at the priority of the servers. All hosts share those."""
    async with _event(team, errors.FULL_CORES, ""):
        spin = f"timeout {_duration_s(team, rng, DURATIONS_S[2:]):.0f} sh -c 'while :; do :; done'; true"
        await asyncio.gather(*(team.type(rng.choice(HOSTS), spin) for _ in os.sched_getaffinity(0)))


async def slow_down(team: Team, rng: random.Random) -> None:
    """The line of one host becomes slow in both directions, or that from the bucket."""
    place, switch = rng.choice((*USERS, rng.choice(MASTERS), BUCKET)), team.site.network.enter()
    ends = [(switch, "switch" if place == BUCKET else team.site.host(place).port)]
    if place != BUCKET:
        ends.append((["nsenter", "-t", str(team.site.host(place).pid), "-n"], "eth0"))

    def shape(verb: str, rule: str = "") -> None:
        for enter, device in ends:
            subprocess.run([*enter, "tc", "qdisc", verb, "dev", device, "root", *rule.split()], check=True)

    async with _event(team, "slow line", f"{place}, {(mbit := rng.choice(SLOW_MBIT))} Mbit/s", SLOW):
        shape("add", f"tbf rate {mbit}mbit burst 64k latency 200ms")
        await pace(_duration_s(team, rng, DURATIONS_S[2:]))
        shape("delete")


async def throttle(team: Team, rng: random.Random) -> None:
    share = rng.choice((0.2, 0.5, 1.0))
    async with _event(team, "throttling", f"{share:.0%} of the requests", SLOW):
        team.site.throttled_share = share
        await pace(_duration_s(team, rng, DURATIONS_S[1:-1]))
        team.site.throttled_share = 0.0


async def rotate_keys(team: Team, rng: random.Random) -> None:
    """Another program replaces the files with the bucket's keys, and the old ones end at once."""
    async with _event(team, errors.ROTATED_KEYS, ""):
        await asyncio.to_thread(team.hand_out_keys)
        team.site.revoked_keys.add(KEY_IDS[team.key_number - 1])


async def stop_bucket(team: Team, rng: random.Random, duration_s: float = 0.0) -> None:
    def filter_with(rules: str) -> None:
        subprocess.run([*team.site.network.enter(), "nft", "-f", "-"], input=rules, text=True, check=True)

    rule = f"tcp dport {S3_ADDRESS[1]} {rng.choice(('drop', 'reject with tcp reset'))}"
    async with _event(team, "outage of the bucket", rule, BUCKET):
        filter_with(f"table inet outage {{\nchain input {{\ntype filter hook input priority 0;\n{rule}\n}}\n}}\n")
        await pace(duration_s or _duration_s(team, rng))
        filter_with("delete table inet outage\n")


async def restart_in_turn(team: Team, rng: random.Random) -> None:
    """A host's own user stops working for that, since `down` unmounts the folder."""
    is_first = all(event.name != errors.RESTART for event in team.events)
    hosts = [host for host in HOSTS if is_first or host not in LASTING]
    async with _event(team, errors.RESTART, "", stopped=_all_of(*hosts)):
        for host in rng.sample(hosts, len(hosts)):
            async with team.breaks[host].rest():
                await team.type(host, "alluxio down && alluxio up")


async def leave_and_join(team: Team, rng: random.Random) -> None:
    host = rng.choice(MORTAL)
    async with _event(team, errors.NEW_MEMBER, host, stopped=_all_of(host)):
        team.keep_logs(host)
        await team.type(host, f"alluxio leave && alluxio join {team.master_token} --master {CACHE}")


async def stay_calm(team: Team, rng: random.Random) -> None:
    """Between two events there is no time to see that a log's line is late, or that a call hangs without a cause."""
    team.note("=== calm")
    await pace(errors.GOES_ON_S)


FAULTS = (kill, kill, kill, pause, pause, cut_power, cut_network, cut_network, fill_disk, stop_bucket)
FAULTS += (restart_in_turn, leave_and_join, slow_down, throttle, rotate_keys, move_host, fill_cores, stay_calm)
# What a short run has time for. The outage lasts until calls give up, and the worker's pause until writes move.
MOST_IMPORTANT = (
    partial(pause, role=MASTER, duration_s=8),
    partial(stop_bucket, duration_s=errors.OUTAGE_S + 5),
    cut_power,
    partial(kill, role=MOUNT),
    partial(pause, role=WORKER, duration_s=12),
)


async def run(team: Team, rng: random.Random, only: Sequence[str]) -> None:
    """Begin with the most important faults; then draw from shuffled decks until the time is up, and end the jobs."""
    faults = [fault for fault in FAULTS if not only or fault.__name__ in only]
    first, deck = [] if only else list(MOST_IMPORTANT), []
    await pace(5.0)
    while first or time.monotonic() < team.ends_s:
        deck = deck or rng.sample(faults, len(faults))
        await (first or deck).pop(0)(team, rng)
        await pace(errors.AFTERMATH_S + rng.uniform(0, 3))
    team.is_over = True


async def status(team: Team) -> dict:
    return json.loads(await team.type("h1", "alluxio status --json 2> /dev/null; true"))


@contextlib.asynccontextmanager
async def _event(
    team: Team, name: str, host: str, *failing: str, stopped: Collection[tuple[str, str]] = ()
) -> AsyncIterator[None]:
    async def is_whole() -> bool:
        survives = (await status(team))["survives"] or {}
        return (survives.get("masters"), survives.get("workers")) == (1, len(WORKERS) - 1)

    team.events.append(event := Event(name, host, failing, time.monotonic(), stopped=stopped))
    team.note(f"=== {name}: {host}")
    yield
    event.over_s = time.monotonic()
    team.note("--- over")
    await until_answered(is_whole, RECOVERY_S, f"the recovery from: {name}")
    event.ended_s = time.monotonic()


@contextlib.asynccontextmanager
async def _without_power(team: Team, name: str, host: str) -> AsyncIterator[None]:
    """A power cut may lose files that are not persisted. The model of `jobs.churn` forbids that, so it rests."""
    async with (
        team.breaks[CHURN].rest(),
        _event(team, name, host, MASTER, WORKER, errors.KILLED, stopped=_all_of(host)),
    ):
        team.power_cuts += 1
        yield


async def _reboot(team: Team, rng: random.Random, host: str, number: int) -> str:
    """Cut a host's power, and after a while boot it with the address of this number, which is returned."""
    await asyncio.to_thread(disks.cut_power, team.site.host(host))
    await pace(_duration_s(team, rng))
    address = await asyncio.to_thread(team.site.reboot, host, number)
    disks.attach(team.site.host(host))
    return address


def _duration_s(team: Team, rng: random.Random, choices_s: Sequence[float] = DURATIONS_S) -> float:
    """Return how long an outage lasts. In a short run it leaves time for others."""
    return min(rng.choice(choices_s), max(DURATIONS_S[0], (team.ends_s - time.monotonic()) / 10))


async def _leader(team: Team) -> str:
    addresses = [each["host"] for each in (await status(team))["masters"] if each["state"] == "leader"]
    return next((name for name in MASTERS if team.site.host(name).address in addresses), MASTERS[0])


def _all_of(*hosts: str) -> set[tuple[str, str]]:
    return {(host, role) for host in hosts for role in (MASTER, WORKER, ENDPOINT, MOUNT, "supervisor")}


def _pids(team: Team, host: str, role: str) -> list[int]:
    return [pid for pid, found in processes_of(team.site.host(host)) if found == role]
