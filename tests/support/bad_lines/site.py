"""`alluxio up` and a direct client, each behind its own line to one bucket, and the comparison of what they achieve."""

from __future__ import annotations

import json
import os
import subprocess
from collections import Counter, defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, nullcontext, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from tests.support.bad_lines import programs
from tests.support.bad_lines.clients import DIRECT, INTERFACES, Order, Outcome
from tests.support.bad_lines.conditions import NAME, Condition, DeadAddress, RenewedKeys, Route, Slow
from tests.support.bad_lines.programs import Program, content, digest
from tests.support.certificates import Authority
from tests.support.e2e import mounted, proxy
from tests.support.e2e.up import User, user_in
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

BYTES_FACTOR_MAX = 1.1
DEAD_WAIT_MAX_S = 4  # a whole connect timeout is 5 s, which obstore divides among the addresses
TIMEOUT_S = 780  # of one program


@dataclass
class Run:
    """What a program has done on one route.

    failures    by interface and task: the number of the step that failed or never ended, and why
    mistakes    wrong answers, and wrong objects of tasks that have succeeded
    line_bytes  in both directions, with headers and TLS
    body_bytes  by interface, and "sent" or "fetched"
    """

    failures: dict[tuple[str, str], tuple[int, str]]
    mistakes: list[str]
    line_bytes: int
    body_bytes: dict[tuple[str, str], int]


@dataclass
class Site:
    """A running cache, its route to the bucket, and that of the direct client."""

    server: S3Server
    bucket: str
    user: User
    interfaces: tuple[str, ...]
    cached: Route
    direct: Route
    rounds: int = 0

    def findings(self, program: Program, condition: Condition) -> list[str]:
        """Run a program on both routes, and return in what the cache was worse."""
        self.rounds += 1
        with ThreadPoolExecutor(2) as threads:
            cached, direct = threads.map(lambda route: self.run(route, program, condition), (self.cached, self.direct))
        assert not direct.mistakes and len(direct.failures) <= 1, f"This line is too bad for a comparison: {direct}"
        findings = cached.mistakes + [
            f"{interface}/{task}: {program[task][number]} {why}"
            for (interface, task), (number, why) in cached.failures.items()
            if (DIRECT, task) not in direct.failures or number < direct.failures[DIRECT, task][0]
        ]
        if isinstance(condition, Slow):
            factors = {"the line carried": cached.line_bytes / len(self.interfaces) / direct.line_bytes}
            for (interface, verb), count in cached.body_bytes.items():
                if direct.body_bytes[DIRECT, verb]:
                    factors[f"{interface} {verb}"] = count / direct.body_bytes[DIRECT, verb]
            print(", ".join(f"{what} {factor:.2f}" for what, factor in factors.items()))
            findings += [
                f"{what} {factor:.2f} times the bytes" for what, factor in factors.items() if factor > BYTES_FACTOR_MAX
            ]
        if isinstance(condition, RenewedKeys):
            refused = Counter(it.target for it in self.cached.exchanges if it.fault and "uploadId" in it.target)
            findings += [f"{target} was sent {n} times with the old keys" for target, n in refused.items() if n > 2]
        if isinstance(condition, DeadAddress):
            assert self.direct.dead_waits_s, "The resolver has not returned the dead address first."
            wait_s = max(self.cached.dead_waits_s, default=0)
            print(f"the longest wait for the dead address took {wait_s} s")
            if wait_s > DEAD_WAIT_MAX_S:
                findings.append(f"a connection waited {wait_s:.0f} s for the dead address")
        return findings

    def run(self, route: Route, program: Program, condition: Condition) -> Run:
        """Run a program on one route, in the folder of this round."""
        is_direct, folder = route is self.direct, f"round{self.rounds}"
        interfaces, endpoint = ((DIRECT,), route.endpoint) if is_direct else (self.interfaces, self.user.endpoint)
        prefixes = {(each, task): f"{folder}/{each}/{task}/" for each in interfaces for task in program}
        for (_, task), prefix in prefixes.items():
            for name, size in programs.files_before(program[task]).items():
                self.server.put(self.bucket, prefix + name, content(size))
        route.exchanges.clear()
        route.line.uplink.carried_bytes = route.line.downlink.carried_bytes = 0
        connect_timeout_s = 2 if isinstance(condition, DeadAddress) else 60
        order = Order(interfaces, program, self.bucket, folder, endpoint, connect_timeout_s)
        # boto3 reads its file only once, so its keys stay valid.
        with nullcontext() if is_direct and isinstance(condition, RenewedKeys) else condition.on(route):
            outcomes = self._outcomes(route, order)

        run = Run({}, [], route.line.uplink.carried_bytes + route.line.downlink.carried_bytes, {})
        for interface in interfaces:
            own = [each for each in route.exchanges if f"{folder}/{interface}/" in each.target]
            run.body_bytes[interface, "sent"] = sum(each.request_bytes for each in own)
            run.body_bytes[interface, "fetched"] = sum(map(route.fetched_bytes, own))
        for (interface, task), prefix in prefixes.items():
            answers, files = programs.expected(program[task])
            done = [each.answer for each in outcomes[interface, task] if not each.error]
            if done != answers[: len(done)]:
                run.mistakes.append(f"{interface}/{task}: the answers are {done} instead of {answers}")
            if len(done) < len(answers):
                errors = (
                    f"fails after {it.duration_s:.0f} s: {it.error}" for it in outcomes[interface, task][len(done) :]
                )
                run.failures[interface, task] = len(done), next(errors, f"has not ended after {TIMEOUT_S} s")
            elif (stored := self._settled(prefix)) != {name: digest(content(size)) for name, size in files.items()}:
                run.mistakes.append(f"{interface}/{task}: the bucket has {stored} instead of {files}")
        self._record(route, outcomes, run)
        return run

    def _outcomes(self, route: Route, order: Order) -> dict[tuple[str, str], list[Outcome]]:
        command = [*route.python, "-m", "tests.support.bad_lines.clients", json.dumps(order)]
        with self.user.start(command, AWS_SHARED_CREDENTIALS_FILE=str(route.keys)) as process:
            try:
                printed, errors = process.communicate(timeout=TIMEOUT_S)
                assert process.returncode == 0, errors
            except subprocess.TimeoutExpired as timeout:
                printed = (timeout.stdout or b"").decode()
            finally:
                process.kill()
        outcomes = defaultdict(list)
        for outcome in (Outcome(*json.loads(line)) for line in printed.splitlines()):
            outcomes[outcome.interface, outcome.task].append(outcome)
        return outcomes

    def _settled(self, prefix: str) -> dict[str, str]:
        """Like `_stored`, but let a probe of the service's conditions end: it may outlast the call that began it."""
        if not _has_probe(stored := self._stored(prefix)):
            return stored
        with suppress(AssertionError):
            wait_until(lambda: not _has_probe(self._stored(prefix)))
        return self._stored(prefix)

    def _stored(self, prefix: str) -> dict[str, str]:
        """Return the digests of the objects below a prefix. SeaweedFS needs the delimiter to list all of them."""
        listing = self.server.client.list_objects_v2(Bucket=self.bucket, Prefix=prefix, Delimiter="/")
        sizes = {each["Key"]: each["Size"] for each in listing.get("Contents", ()) if not each["Key"].endswith("/")}
        read = partial(proxy.content, self.server.client, self.bucket)
        stored = {key: digest(read(key) if size else b"") for key, size in sizes.items()}
        for folder in (each["Prefix"] for each in listing.get("CommonPrefixes", ())):
            stored |= {folder + name: text for name, text in self._stored(folder).items()}
        return {key.removeprefix(prefix): text for key, text in stored.items()}

    def _record(self, route: Route, outcomes: dict[tuple[str, str], list[Outcome]], run: Run) -> None:
        """Write all requests and steps to a file, and print a summary."""
        exchanges, steps = list(route.exchanges), [each for task in outcomes.values() for each in task]
        lines = [
            f"{each.began_s - exchanges[0].began_s:6.1f} s +{(each.ended_s or each.began_s) - each.began_s:5.1f} s "
            f"{each.method} {each.target} {each.headers.get('range', '')} -> {each.status}, "
            f"{each.request_bytes} up, {route.fetched_bytes(each)} down "
            f"{each.fault or ('' if each.is_complete else 'broken off')}"
            for each in exchanges
        ]
        log = route.folder / f"round{self.rounds}.log"
        log.write_text("".join(f"{line}\n" for line in [*lines, *steps]))
        faults = sum(each.fault is not None for each in exchanges)
        longest_s = max((sum(each.duration_s for each in task) for task in outcomes.values()), default=0)
        print(f"{longest_s:.0f} s, {len(lines)} requests, {faults} faults, {len(run.failures)} failures: {log}")


def _has_probe(stored: dict[str, str]) -> bool:
    return any(".alluxio_probe" in name for name in stored)


@contextmanager
def running(
    folder: Path, server: S3Server, interfaces: tuple[str, ...] = INTERFACES, source: Path | None = None
) -> Iterator[Site]:
    """Start a cache with its default settings in front of a new bucket.

    source  the packages of another version, for the servers and their clients
    """
    certificate, bucket = Authority(folder).issue("bucket", NAME), server.new_bucket()
    with ExitStack() as parts:
        cached = Route(parts, server.endpoint, certificate, folder / "cached", len(interfaces))
        direct = Route(parts, server.endpoint, certificate, folder / "direct", 1)
        user = parts.enter_context(user_in(cached.folder / "home", cached.endpoint))
        user.program = [*cached.python, "-m", "pyalluxio"]
        del user.variables["AWS_ACCESS_KEY_ID"], user.variables["AWS_SECRET_ACCESS_KEY"]
        user.variables |= dict.fromkeys(("NO_PROXY", "no_proxy"), f"127.0.0.1,{NAME}") | {
            "AWS_SHARED_CREDENTIALS_FILE": str(cached.keys),
            "AWS_CA_BUNDLE": str(certificate.authority),
            "PYTHONPATH": os.pathsep.join(map(str, [source or mounted.ROOT / "src", mounted.ROOT])),
        }
        mount = ["--mount", user.home / "mounted"] if "mount" in interfaces else []
        user.up(f"s3://{bucket}", "--cache-size", "2GB", *mount)
        yield Site(server, bucket, user, interfaces, cached, direct)
