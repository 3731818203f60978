"""What the team does, one function for each job. Each runs until the soak is over, and checks every answer."""

from __future__ import annotations

import asyncio
import io
import itertools
import random
import time
from collections import defaultdict
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import numpy as np
import pyarrow
import pyarrow.parquet

from tests.support.churn.place import together
from tests.support.soak import errors
from tests.support.soak.programs import DOORS, content, digest
from tests.support.soak.team import CHURN, COLLEAGUE, OWNER, USERS, StepFailed, Team
from tests.support.soak.versions import FILE_AGE_S, Versions
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import pace

# 350 MB in 1,500 files, for a cache of 256 MB and 500 inodes.
FOLDERS, SAMPLES, SAMPLE_BYTES_MAX, SHARDS, SHARD_BYTES = 5, 300, 150_000, 3, 14_000_000
TABLES, COLUMNS, ROWS = 4, "abcdefgh", 100_000
CHECKPOINT_BYTES = (30_000, 700_000, 6_000_000, 18_000_000)
COMMITS_OF_A_WRITER = 8
SET_FILES = 4
COUNTER, LOG = "counter/number", "logs/job.log"
# Read so often that they stay cached: one that a worker owns, and one with an inode.
HOT = {"model/config": 20_000, "model/weights": 5_000_000}
PUT_KEPT_BYTES = 1_000_000  # the endpoint can send such a body again


def fill(s3: S3Server, rng: random.Random) -> dict[str, set[str | None]]:
    """Create the bucket; return the digests of its objects."""

    def put(key: str, data: bytes) -> None:
        s3.put("lake", key, data)
        contents[key] = {digest(data)}

    s3.client.create_bucket(Bucket="lake")
    contents: dict[str, set[str | None]] = {}
    lengths = {
        f"samples/{folder}/{number}": SHARD_BYTES if number < SHARDS else rng.randrange(SAMPLE_BYTES_MAX)
        for folder in range(FOLDERS)
        for number in range(SAMPLES)
    } | HOT
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(lambda key: put(key, content(key, lengths[key])), lengths))
    for number in range(TABLES):
        table = pyarrow.table({name: np.frombuffer(_column(number, name), "int64") for name in COLUMNS})
        pyarrow.parquet.write_table(table, file := io.BytesIO(), row_group_size=ROWS // 2, use_dictionary=False)
        put(f"events/{number}.parquet", file.getvalue())
    sets = (f"sets/{host}-{door}" for host in USERS for door in DOORS)
    for folder in ("logs", "churn", "inbox", *(f"checkpoints/{host}" for host in USERS), *sets):
        put(f"{folder}/README", b"")
    put(COUNTER, b"0")
    return contents


def _column(table: int, name: str) -> bytes:
    return content(f"{table}{name}", 8 * ROWS)


async def _turns(team: Team, rng: random.Random, pause_s: float) -> AsyncIterator[int]:
    """Count until the soak is over, with so long a pause on average."""
    for number in itertools.count():
        if team.is_over:
            return
        yield number
        await pace(rng.uniform(0, 2 * (pause_s + team.added_pause_s)))


async def compare(team: Team, host: str, door: str, key: str, step: str = "read") -> None:
    """Read a file that nobody changes meanwhile."""
    with suppress(StepFailed):
        found = await team.step(host, step, door, key)
        team.check(found in team.contents[key], f"{host} read {found} of {key} by {door}, not {team.contents[key]}")


async def change(team: Team, rng: random.Random, host: str, results: dict[str, str | None], *step: object) -> None:
    """Take a step that gives keys these contents. The bucket and the other user must see that at once."""
    for key, result in results.items():
        team.contents.setdefault(key, {None}).add(result)
    await team.step(host, *step)
    for key, result in results.items():
        team.contents[key] = {result}
        stored = await asyncio.to_thread(team.stored, key)
        found = None if stored is None else digest(stored)
        team.check(found == result, f"after {step} on {host}, the bucket has {found} at {key}, not {result}")
        await compare(team, COLLEAGUE if host == OWNER else OWNER, rng.choice(DOORS), key)


async def epochs(team: Team, rng: random.Random) -> None:
    """A loader at each interface of each user; those of a user share one shuffled epoch after another."""
    keys = [key for key in sorted(team.contents) if key.startswith("samples/")]

    async def load(host: str, door: str, epoch: list[str]) -> None:
        async for number in _turns(team, rng, 0.3):
            if not epoch:
                epoch.extend(rng.sample(keys, len(keys)))
            await compare(team, host, door, epoch.pop())
            if number % 100 == 5:
                with suppress(StepFailed):
                    names = await team.step(host, "names", door, f"samples/{rng.randrange(FOLDERS)}")
                    team.check(names == sorted(map(str, range(SAMPLES))), f"{host} listed {names} by {door}")

    remaining: dict[str, list[str]] = defaultdict(list)
    await together(*(load(host, door, remaining[host]) for host in USERS for door in DOORS))


async def rereads(team: Team, rng: random.Random) -> None:
    """Both users load the same model again and again, which needs no bucket."""

    async def load(host: str) -> None:
        for key in HOT:
            await compare(team, host, "python", key)
        async for number in _turns(team, rng, 0.7):
            await compare(team, host, rng.choice(DOORS), list(HOT)[number % len(HOT)], "reread")

    await team.type("h1", "alluxio fs pin /lake/model/weights")  # checkpoints could displace it
    await together(*map(load, USERS))


async def query(team: Team, rng: random.Random) -> None:
    async for _ in _turns(team, rng, 2.0):
        host, door, table = rng.choice(USERS), rng.choice(DOORS[:3]), rng.randrange(TABLES)
        names = rng.sample(COLUMNS, 2)
        with suppress(StepFailed):
            found = await team.step(host, "query", door, f"events/{table}.parquet", names)
            wanted = [digest(_column(table, name)) for name in names]
            team.check(found == wanted, f"{host} read wrong columns {names} of table {table} by {door}")


async def checkpoints(team: Team, rng: random.Random) -> None:
    """Each user saves files, replaces `latest`, and deletes old ones."""

    async def write(host: str, door: str, key: str) -> str:
        seed, length = str(rng.random()), rng.choice(CHECKPOINT_BYTES) + rng.randrange(1000)
        written = digest(content(seed, length))
        is_whole = rng.random() < 0.5 if door == "python" else door == "endpoint" and length <= PUT_KEPT_BYTES
        await change(team, rng, host, {key: written}, "write_whole" if is_whole else "write", door, key, seed, length)
        return written

    async def save(host: str) -> None:
        folder, kept = f"checkpoints/{host}", []
        async for number in _turns(team, rng, 4.0):
            door, key = rng.choice(DOORS), f"{folder}/step-{number}"
            first = key if door == "endpoint" or rng.random() < 0.5 else f"{key}.tmp"
            kept += {key, first}
            try:
                written = await write(host, door, first)
                if first != key:
                    await change(team, rng, host, {first: None, key: written}, "rename", door, first, key)
                await write(host, rng.choice(DOORS), f"{folder}/latest")
                while len(kept) > 4:
                    await change(team, rng, host, {kept[0]: None}, "delete", rng.choice(DOORS), kept[0])
                    del team.contents[kept.pop(0)]
            except StepFailed:
                await team.repeat(host, "abort_uploads", "endpoint", folder)

    await together(*map(save, USERS))


async def data_sets(team: Team, rng: random.Random) -> None:
    """Small files are written, renamed and deleted, by one user and interface after another. The other lists them."""
    places = [(host, door) for door in DOORS for host in USERS]

    async def write(host: str, door: str, key: str) -> None:
        seed, length = str(rng.random()), rng.randrange(1, SAMPLE_BYTES_MAX)
        step = "write_whole" if door in ("python", "endpoint") else "write"
        await change(team, rng, host, {key: digest(content(seed, length))}, step, door, key, seed, length)

    async def rename(host: str, door: str, key: str) -> None:
        moved = {f"{key}.done": next(iter(team.contents[key]))}
        if door == "endpoint":
            await change(team, rng, host, moved, "copy", door, key, *moved)
            await change(team, rng, host, {key: None}, "delete", door, key)
        else:
            await change(team, rng, host, {key: None, **moved}, "rename", door, key, *moved)

    async def delete(host: str, door: str, key: str) -> None:
        await change(team, rng, host, {f"{key}.done": None}, "delete", door, f"{key}.done")

    async def compare_names(host: str, folder: str) -> None:
        names = await team.step(host, "names", rng.choice(DOORS), folder)
        inside = {key.rpartition("/")[2]: each for key, each in team.contents.items() if key.startswith(f"{folder}/")}
        certain = {name for name, each in inside.items() if None not in each}
        possible = {name for name, each in inside.items() if each != {None}}
        team.check(certain <= {*names} <= possible, f"{host} listed {names} in {folder}, not {certain}")

    async for turn in _turns(team, rng, 1.0):
        host, door = places[turn % len(places)]
        folder = f"sets/{host}-{door}"
        keys = [f"{folder}/{number}" for number in range(SET_FILES)]
        with suppress(StepFailed):
            for key in (f"{key}.done" for key in keys):
                if team.contents.get(key, {None}) != {None}:  # a failed turn has left it
                    await change(team, rng, host, {key: None}, "delete", door, key)
            for stage in (write, rename, delete):
                for key in keys:
                    await stage(host, door, key)
                    await pace(team.added_pause_s)
                await compare_names(COLLEAGUE if host == OWNER else OWNER, folder)


async def logs(team: Team, rng: random.Random) -> None:
    """Both users append to one log, and rotate it. A line is acknowledged with the next `close`."""
    written: set[str] = set()
    acknowledged: set[str] = set()
    disturbed: set[str] = set()  # a failure during a rotation may leave these in both files

    async def append(host: str) -> None:
        async for batch in _turns(team, rng, 0.5):
            lines, began_s = [f"{host} {batch} {number}" for number in range(rng.randint(1, 40))], time.monotonic()
            written.update(lines)
            async with team.breaks[host].round():
                with suppress(StepFailed):
                    try:
                        for line in lines:
                            await team.step_in_break(host, "log_line", "mount", LOG, line)
                            await pace(0.2)
                    finally:
                        await team.step_in_break(host, "close_log", "mount", LOG)
                    acknowledged.update(lines)
            if any(event.failing for event in team.events_since(began_s)):
                disturbed.update(lines)

    async def rotate() -> None:
        async for number in _turns(team, rng, 1.0):
            if number % 20 == 19 and await asyncio.to_thread(team.stored, LOG):
                with suppress(StepFailed):
                    await team.step(rng.choice(USERS), "rename", rng.choice(DOORS[:3]), LOG, f"{LOG}.{number}")

    await together(rotate(), *map(append, USERS))
    places = defaultdict(list)
    for key in team.objects(LOG):
        team.contents[key] = {digest(data := team.stored(key))}
        for host in USERS:
            own = [[*map(int, line.split()[1:])] for line in data.decode().splitlines() if line.startswith(host)]
            team.check(own == sorted(own), f"the lines of {host} in {key} are out of order")
        for line in data.decode().splitlines():
            places[line].append(key)
    twice = {line: keys for line, keys in places.items() if len(keys) > (len(set(keys)) if line in disturbed else 1)}
    team.check(not twice, f"lines are stored twice: {twice}")
    team.check(acknowledged <= places.keys(), f"lines are lost: {sorted(acknowledged - places.keys())}")
    team.check(places.keys() <= written, f"nobody wrote these lines: {sorted(places.keys() - written)}")


async def open_logs(team: Team, rng: random.Random) -> None:
    """Each user keeps a log of its own open, whose lines have to reach the bucket all the same."""

    async def store(host: str, key: str, line: str) -> None:
        await team.step_in_break(host, "log_line", "mount", key, line)
        began_s = time.monotonic()
        while f"{line}\n".encode() not in (await asyncio.to_thread(team.stored, key) or b""):
            step = team.ended(host, "mount", "log_line", began_s)
            events = [event for event in team.events_since(began_s) if event.delays_log_of(host)]
            if step.ended_s - began_s > (errors.limit_s(step, events) if events else 0) + errors.LOG_S:
                team.check(False, f"{line!r} of {key} is not stored after {step.ended_s - began_s:.0f} s")
                return
            await pace(0.5)
        team.steps["stored line"] += 1
        team.steps["line in time"] += not team.events_since(began_s)

    async def append(host: str) -> None:
        key = f"logs/open-{host}"
        async for turn in _turns(team, rng, 0.5):
            async with team.breaks[host].round():
                with suppress(StepFailed):
                    try:
                        for number in range(2):
                            await store(host, key, f"{turn} {number}")
                    finally:
                        await team.step_in_break(host, "close_log", "mount", key)
        team.contents[key] = {digest(team.stored(key))}

    await together(*map(append, USERS))


async def counter(team: Team, rng: random.Random) -> None:
    seen, attempts = {0}, 0

    async def count(host: str) -> None:
        nonlocal attempts
        async for _ in _turns(team, rng, 1.0):
            before, attempts = max(seen), attempts + 1
            with suppress(StepFailed):
                number = await team.step(host, "count", "mount", COUNTER)
                team.check(
                    before < number <= attempts and number not in seen, f"{host} counted {number} after {before}"
                )
                seen.add(number)

    await together(*map(count, USERS))
    team.contents[COUNTER] = {digest(b"%d" % number) for number in range(max(seen), attempts + 1)}


async def delta(team: Team, rng: random.Random) -> None:
    """Two writers at endpoints and one at the bucket share a table, and then begin the next."""

    async def commit(table: str, host: str, door: str) -> None:
        async for turn in _turns(team, rng, 4.0):
            if turn == COMMITS_OF_A_WRITER:
                return
            tried.add(number := len(tried))
            with suppress(StepFailed):
                await team.step(host, "delta", door, table, "append", number)
                acknowledged.add(number)

    async for turn in _turns(team, rng, 0.0):
        table, tried, acknowledged, began_s = f"tables/{turn}", set(), set(), time.monotonic()
        with suppress(StepFailed):
            await team.step(OWNER, "delta", "bucket", table, "create")
            await together(*(commit(table, host, "endpoint") for host in USERS), commit(table, OWNER, "bucket"))
            rows = await team.repeat(OWNER, "delta", "bucket", table, "numbers")
            team.check(acknowledged <= set(rows) <= tried, f"{table} has {sorted(rows)}, not {acknowledged}")
            # If the answer to a commit is lost, delta-rs takes its own file for another's, and commits again.
            may_repeat = any(event.failing for event in team.events_since(began_s))
            team.check(len(rows) == len(set(rows)) or may_repeat, f"{table} has rows twice: {sorted(rows)}")
    team.contents |= {key: {digest(team.stored(key))} for key in team.objects("tables/")}


async def outsider(team: Team, rng: random.Random) -> None:
    """A program adds, replaces and deletes objects in the bucket. No reader gets one that is older than its age."""
    versions: dict[str, Versions] = {}

    def valid_versions(key: str, began_s: float) -> set[str | None]:
        outages_s = [event.began_s for event in team.events_since(began_s) if event.hides_bucket_at(began_s)]
        return versions[key].valid(began_s, outages_s)

    async for number in _turns(team, rng, 1.0):
        recent = list(versions)[-30:]
        new_key = f"inbox/{number}/in-a-new-folder" if number % 8 == 0 else f"inbox/{number}"
        key = new_key if number % 4 == 0 or not recent else rng.choice(recent)
        if number % 2 == 0 and time.monotonic() < team.ends_s - FILE_AGE_S:  # the end finds all changes known
            data = None if key in versions and rng.random() < 0.3 else rng.randbytes(rng.choice((1000, 400_000)))
            if data is None:
                await asyncio.to_thread(team.s3.client.delete_object, Bucket="lake", Key=key)
            else:
                await asyncio.to_thread(team.s3.put, "lake", key, data)
            versions.setdefault(key, Versions(time.monotonic())).add(data and digest(data), time.monotonic())
            team.contents[key] = {data and digest(data)}
        elif key not in versions:
            continue
        host, door, began_s = rng.choice(USERS), rng.choice(DOORS), time.monotonic()
        team.outdated = {key} if len(valid_versions(key, began_s)) > 1 else set()
        with suppress(StepFailed):
            found = await team.step(host, "read", door, key)
            finding = f"{host} read {found} of {key} by {door} at {began_s}; it had {versions[key].ends_s}"
            team.check(found in valid_versions(key, began_s), finding)
            versions[key].note_read(found)


async def churn(team: Team, rng: random.Random) -> None:
    """Racing writes of every type, renames and deletions, against the model of `tests/support/churn`."""
    files, power_cuts = {}, 0
    with suppress(StepFailed):  # the model is of no use after a finding
        async for _ in _turns(team, rng, 1.0):
            async with team.breaks[CHURN].round():
                if power_cuts < (power_cuts := team.power_cuts):
                    await team.step(OWNER, "end_churn", "python", "churn")
                began_s, seed = time.monotonic(), rng.getrandbits(32)
                files, team.only_cached, interruptions, _ = await team.step(OWNER, "churn", "python", "churn", seed)
            for call, kind, message in interruptions:
                step = team.ended(OWNER, "python", "churn", began_s)._replace(name=call.split()[0])
                team.judge(step, kind, f"churn, {call}: {message}")
    team.contents |= {key: {found} for key, found in files.items()}


async def haste(team: Team, rng: random.Random) -> None:
    """Each interface of each user goes through new names without a pause, and leaves nothing behind."""

    async def work(host: str, door: str) -> None:
        async for number in _turns(team, rng, 0.0):
            folder = f"haste/{host}-{door}-{number // 4}"
            keys = [f"{folder}/{number}-{each}" for each in range(10)]
            for key in keys:
                await asyncio.to_thread(team.s3.put, "lake", key, key.encode())
            await team.step(host, "haste", door, folder, keys)

    await together(*(work(host, door) for host in USERS for door in DOORS))


JOBS = (epochs, rereads, query, checkpoints, data_sets, logs, open_logs, counter, delta, outsider, churn)
