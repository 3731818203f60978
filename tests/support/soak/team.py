"""Five hosts as the manual sets them up, two users who work on them, and the record of what they have seen."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import re
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from tests.support import large_host
from tests.support.churn.place import Break
from tests.support.hosts import disks
from tests.support.hosts.users import Site, site_before
from tests.support.soak.errors import KILLED, READS, REPLACED, Event, Step, limit_s
from tests.support.soak.programs import PART_BYTES
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server
from tests.support.storage.seaweedfs_server import KEY_IDS
from tests.support.waiting import pace, wait_until

ROOT = Path(__file__).parents[3]
TABLES = ROOT / ".peer/tables"
MASTERS, OWNER, COLLEAGUE = ("h1", "h2", "h3"), "g1", "c1"
WORKERS, USERS = (*MASTERS, OWNER), (OWNER, COLLEAGUE)
HOSTS = (*WORKERS, COLLEAGUE)
CHURN = "churn"
PORTS = (19998, 19200, *range(29999, 30016))
STATE = "state/pyalluxio/up"  # on a host's disk, which is its ~/.local
CACHE = "--cache-size 64MB"
SETTINGS = (
    "-Dalluxio.master.metastore.inode.budget=500 -Dalluxio.master.metastore.inode.grace.period=1min "
    "-Dalluxio.master.periodic.block.integrity.check.interval=30s"  # a block can arrive after its file's deletion
)
# The owner's host has the processes of so many cores, with 2 GB for each, and a read-only mount.
LARGE_CORES = int(os.environ.get("PYALLUXIO_SOAK_CORES", "0"))
LARGE_WORKERS = LARGE_CORES // 8  # by that memory; the cache is too small for `join` to choose them itself
_PRETEND = "cd /opt/env/lib/*/site-packages && umask 022 && cat > sitecustomize.py"
# No outage lasts much more than a minute, so a step that takes this long hangs.
STEP_S = 300.0
CENSUS = (
    "cd /opt/env/lib/*/site-packages && printf '/mnt/tests/support/soak/on_hosts\\nimport census\\n' > x.pth && "
    "chmod 644 x.pth"
)


class StepFailed(Exception):
    """A step has got an error, which is judged already. It may have taken place."""


@dataclass
class Team:
    """contents  for each key that a job knows, the digests that it may have; None stands for a missing file"""

    site: Site
    s3: S3Server
    logs: Path
    master_token: str = ""
    events: list[Event] = field(default_factory=list)
    findings: list[str] = field(default_factory=list)
    contents: dict[str, set[str | None]] = field(default_factory=dict)
    steps: Counter[str] = field(default_factory=Counter)
    errors: Counter[str] = field(default_factory=Counter)  # by the event that explains them
    longest_s: dict[tuple[str, str], float] = field(default_factory=lambda: defaultdict(float))  # by event and step
    breaks: dict[str, Break] = field(default_factory=lambda: defaultdict(Break))  # of each user, and of CHURN
    may_have_uploads: set[object] = field(default_factory=set)  # keys that were changed while a server was killed
    outdated: set[str] = field(default_factory=set)  # keys of which the cluster may know an older version
    only_cached: list[str] = field(default_factory=list)  # keys that were written with MUST_CACHE
    ends_s: float = 0.0  # no event begins after that
    is_over: bool = False
    added_pause_s: float = 0.0  # see `headroom`
    power_cuts: int = 0
    key_number: int = (
        0  # of the servers' keys for the bucket, in KEY_IDS; programs that bypass the cache keep the first
    )

    def disk(self, host: str) -> Path:
        return self.site.host(host).root / disks.PLACE[1:]

    def hand_out_keys(self) -> None:
        """Replace the file of keys on each host with a worker."""
        self.key_number += 1
        keys = f"[default]\\naws_access_key_id={KEY_IDS[self.key_number]}\\naws_secret_access_key={SECRET}\\n"
        for host in WORKERS:
            self.site.run(host, f"mkdir -p .aws && printf '{keys}' > .aws/new && mv .aws/new .aws/credentials")

    def note(self, text: str) -> None:
        print(time.strftime("%H:%M:%S"), text, flush=True)

    def check(self, holds: object, finding: str) -> None:
        if not holds:
            self.findings.append(finding)
            self.note(f"FINDING: {finding}")

    def events_since(self, began_s: float) -> list[Event]:
        return [event for event in self.events if event.overlaps(began_s, time.monotonic())]

    async def type(self, host: str, line: str) -> str:
        return await asyncio.to_thread(self.site.run, host, line)

    async def step(self, host: str, name: str, door: str, *arguments: object) -> Any:
        """Return the result of a method of `Programs` on a host. Raises StepFailed."""
        async with self.breaks[host].round():
            return await self.step_in_break(host, name, door, *arguments)

    async def step_in_break(self, host: str, name: str, door: str, *arguments: object) -> Any:
        began_s, what = time.monotonic(), f"{host}: {name} by {door} {arguments}"
        reader, writer = await asyncio.open_unix_connection(self.disk(host) / "programs")
        with contextlib.closing(writer):
            writer.write(json.dumps([name, door, *arguments]).encode() + b"\n")
            try:
                reply = json.loads(await asyncio.wait_for(reader.read(), STEP_S))
            except TimeoutError:
                raise AssertionError(f"{what} hangs") from None
        events, took_s = self.events_since(began_s), time.monotonic() - began_s
        step = self.ended(host, door, name, began_s)
        step = step._replace(is_in_parts=name.startswith("write") and arguments[-1] > PART_BYTES)
        if step.is_in_parts and door == "endpoint":  # the upload's id chooses its worker, see `SameWorker`
            step = step._replace(own_worker="")
        if name == "churn" and "result" in reply:
            step = step._replace(bound_calls_s=reply["result"][-1])
        if took_s > 10:
            self.note(f"{what} took {took_s:.0f} s")
        self.check_time(step, what)
        if name not in READS and any(KILLED in event.failing for event in events):
            self.may_have_uploads.update(arguments[:2])
        shared_s = {each.name: min(each.ended_s, began_s + took_s) - max(each.began_s, began_s) for each in events}
        cause = max(shared_s, key=shared_s.get, default="none")
        self.longest_s[cause, name] = max(took_s, self.longest_s[cause, name])
        if "result" in reply:
            self.steps[name] += 1
            return reply["result"]
        if name == "read" and reply["kind"] in REPLACED and arguments[0] in self.outdated:
            self.errors["a replaced object"] += 1
        else:
            self.judge(step, reply["kind"], f"{what}: {reply['message']!r}\n{reply['text']}")
        await pace(1.0)
        raise StepFailed(what)

    def ended(self, host: str, door: str, name: str, began_s: float) -> Step:
        """Return a step that ends now. Programs write to their host's worker, but for those of `churn`."""
        return Step(host, door, name, began_s, time.monotonic(), host if host in WORKERS and name != "churn" else "")

    def check_time(self, step: Step, what: str) -> None:
        events, took_s = self.events_since(step.began_s), step.ended_s - step.began_s
        names, allowed_s = [event.name for event in events], limit_s(step, events)
        self.check(took_s <= allowed_s, f"{what} took {took_s:.0f} s during {names}, instead of {allowed_s:.0f} s")

    def judge(self, step: Step, kind: str, text: str) -> None:
        """Count an error for the event that explains it; without one it is a finding."""
        events = self.events_since(step.began_s)
        reasons = [event.name for event in events if event.explains(step, kind)]
        self.errors.update(reasons[:1])
        self.note(f"{kind}: {text.splitlines()[0][:400]}")
        self.check(reasons, f"{kind} during {[event.name for event in events]}: {text}")

    async def repeat(self, host: str, name: str, door: str, *arguments: object) -> Any:
        """Repeat a step until it succeeds."""
        async with asyncio.timeout(STEP_S):
            while True:
                with contextlib.suppress(StepFailed):
                    return await self.step(host, name, door, *arguments)

    def stored(self, key: str) -> bytes | None:
        try:
            return self.s3.client.get_object(Bucket="lake", Key=key)["Body"].read()
        except self.s3.client.exceptions.NoSuchKey:
            return None

    def objects(self, prefix: str = "") -> dict[str, int]:
        """Return the lengths of the bucket's objects, without the markers of folders."""
        pages = self.s3.client.get_paginator("list_objects_v2").paginate(Bucket="lake", Prefix=prefix)
        return {
            each["Key"]: each["Size"] for page in pages for each in page.get("Contents", ()) if each["Key"][-1] != "/"
        }

    def keep_logs(self, host: str) -> None:
        if self.site.host(host).process is None:
            return
        for file in (*self.disk(host).rglob("*.log"), *self.disk(host).rglob("*.out")):
            with (self.logs / f"{host}-{file.name}").open("ab") as kept:
                kept.write(file.read_bytes())


@contextlib.contextmanager
def team_before(s3: S3Server, logs: Path) -> Iterator[Team]:
    """Provide a running cluster in front of the bucket `lake`. At the end, its logs are in `logs`."""
    exposed = {"tests": ROOT / "tests", "tables": next(TABLES.glob("lib/*/site-packages"))}
    with site_before(s3.endpoint, PORTS, exposed) as site:
        for name in HOSTS:
            disks.install(site.host(name))
            site.host(name).run_as_root(CENSUS)
        site.profile += "unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY\n"
        team = Team(site, s3, logs)
        team.hand_out_keys()
        printed = site.run("h1", f"alluxio up s3://lake --share {CACHE} {SETTINGS}")
        printed += site.run("h1", "alluxio invite client ann --path /lake --writable")
        tokens = {role: token for token, role in re.findall(r"(alxj_([a-z]+)_[\w-]+)", printed)}
        team.master_token = tokens["master"]
        try:
            for name in MASTERS[1:]:
                site.run(name, f"alluxio join {tokens['master']} --master {CACHE}")
            start = (
                "MALLOC_MMAP_THRESHOLD_=2000000 "  # or each thread would keep the largest buffers that it has freed
                f"DIRECT_KEYS={KEY_ID}:{SECRET} PYTHONPATH=/mnt:/mnt/libraries:/mnt/tables "
                "setsid -f python -m tests.support.soak.programs .local/programs > .local/programs.log 2>&1"
            )
            join = f"alluxio join {tokens['worker']} --mount ~/lake"
            if LARGE_CORES:
                pretence = large_host.pretence(LARGE_CORES, LARGE_CORES * (2 << 30))
                site.host(OWNER).run_as_root(f"{_PRETEND} <<'END'\n{pretence}END")
                printed = site.run(OWNER, f"{join} --workers {LARGE_WORKERS} --cache-size {64 * LARGE_WORKERS}MB")
                assert f"in {LARGE_WORKERS} workers" in printed, printed
                site.run(OWNER, f"alluxio up --mount ~/data -o ro && {start}")
            else:
                site.run(OWNER, f"{join} {CACHE} && {start}")
            site.run(COLLEAGUE, f"alluxio join {tokens['client']} --mount ~/lake && {start}")
            wait_until(lambda: all((team.disk(name) / "programs").exists() for name in USERS), 120, "the programs")
            yield team
        finally:
            for name in HOSTS:
                team.keep_logs(name)
