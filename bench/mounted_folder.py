"""The speed of `cp` on a mounted folder, beside the official FUSE mount of 2.9.6.

    python bench/mounted_folder.py [--megabytes 1024] [--files 1000] [--rounds 3] [--remote] [--folder DIR]

Needs root, the package fuse3, and for the official programs Java and .peer/jars. Three set-ups run in turn within each
round: our mount on our cluster, the official mount on our cluster, and the official mount on an official cluster
(ports 19991, 29999 and 30000). Each cluster has one master and one worker, with its cache in the same folder. Files are
written with MUST_CACHE, so that nothing is persisted during a later step, and are dropped from the kernel's page cache
before they are read. Each mount has its own default options. A first round warms up the JVMs and is not counted.
Prints medians: seconds, and in brackets the processor seconds of the mount's process.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import random
import shlex
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from tests.peer import official
from tests.support.e2e import cluster as clusters
from tests.support.e2e import mounted
from tests.support.e2e.mounted import Host
from tests.support.waiting import wait_until

TICKS = os.sysconf("SC_CLK_TCK")
STEP_TIMEOUT_S = 1800
SMALL_BYTES = 4096


class Setup(NamedTuple):
    name: str
    folder: Path
    pid: int


def cpu_s(pid: int) -> float:
    """Return the processor time of a process so far."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / TICKS


@contextlib.contextmanager
def official_cluster(home: Path) -> Iterator[dict[str, str]]:
    """Start an official master and worker; return the properties of their clients."""
    script = ["bash", str(official.HERE / "cluster.sh"), str(official.jars()), str(home)]
    try:
        subprocess.run([*script, "format"], check=True, timeout=300)
        address = subprocess.run([*script, "start"], check=True, stdout=subprocess.PIPE, text=True, timeout=300).stdout
        yield {"alluxio.master.rpc.addresses": address.strip(), "alluxio.security.login.username": "root"}
    finally:
        subprocess.run([*script, "stop"], check=False, timeout=60)


@contextlib.contextmanager
def official_mount(host: Host, name: str, properties: Mapping[str, str]) -> Iterator[Setup]:
    """Start the official mount."""
    folder = host.new_folder()
    wanted = {**properties, "alluxio.fuse.jnifuse.libfuse.version": "3"}
    extra = shlex.quote(" ".join(f"-D{key}={value}" for key, value in wanted.items()))
    java = official.command(Path(f"{folder}-home"), "alluxio.fuse.AlluxioFuse", "-m", str(folder), "-a", "/")
    process = host.start(f"EXTRA={extra} exec {shlex.join(java)} > {folder}.out 2>&1")
    try:
        wait_until(lambda: process.poll() is not None or os.path.ismount(host.seen_here(folder)), 180, name)
        assert process.poll() is None, Path(f"{folder}.out").read_text()
        yield Setup(name, folder, process.pid)
    finally:
        process.send_signal(signal.SIGKILL)
        process.wait(60)


def forget_cached(top: Path) -> None:
    """Drop files from the kernel's page cache."""
    for file in top.rglob("*"):
        if file.is_file():
            with file.open("rb") as opened:
                os.posix_fadvise(opened.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def one_round(host: Host, setup: Setup, number: int, sizes: tuple[str, str]) -> Iterator[tuple[str, float, float]]:
    """Yield the name, the seconds and the processor seconds of each step; compare the copies."""
    top = setup.folder / f"{setup.folder.name}-{number}"

    def step(name: str, script: str) -> tuple[str, float, float]:
        began_s, before_s = time.monotonic(), cpu_s(setup.pid)
        host.run(script, timeout_s=STEP_TIMEOUT_S)
        return name, time.monotonic() - began_s, cpu_s(setup.pid) - before_s

    host.run(f"mkdir {top}")
    for what, size in zip(("large", "small"), sizes, strict=True):
        yield step(f"cp {size} in", f"cp -r {what} {top}/")
        forget_cached(host.seen_here(top))
        if what == "large":  # the next step mostly measures the local disk
            yield step(f"cp {size} to null", f"cp {top}/{what} /dev/null")
            forget_cached(host.seen_here(top))
        yield step(f"cp {size} out", f"cp -r {top}/{what} copy")
        host.run(f"diff -r {what} copy; rm -r copy", timeout_s=STEP_TIMEOUT_S)
    yield step("rm -r of all", f"rm -r {top}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--megabytes", type=int, default=1024, help="of the large file; up to 3072")
    parser.add_argument("--files", type=int, default=1000, help="small ones, of 4 kB")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--remote", action="store_true", help="reach the worker by network, as from another host")
    parser.add_argument("--folder", help="for the caches and the local copies; it needs five times the large file")
    parser.add_argument("--only-ours", action="store_true", help="without the official programs")
    arguments = parser.parse_args()
    if why := mounted.why_impossible() or (not arguments.only_ours and not official.jars() and official.why_missing()):
        sys.exit(why)
    common = {
        "alluxio.user.file.writetype.default": "MUST_CACHE",
        "alluxio.user.short.circuit.enabled": str(not arguments.remote).lower(),
    }
    results: dict[str, dict[str, list[tuple[float, float]]]] = defaultdict(lambda: defaultdict(list))
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=arguments.folder)))
        stack.enter_context(contextlib.redirect_stdout(stack.enter_context((folder / "logs").open("w"))))
        cluster = stack.enter_context(clusters.running(folder / "ours", worker={"alluxio.worker.ramdisk.size": "4GB"}))
        host = stack.enter_context(mounted.host(folder / "host", cluster.client | common))
        own = host.mount()
        setups = [Setup("ours", own.folder, own.process.pid)]
        if not arguments.only_ours:
            theirs = stack.enter_context(official_cluster(folder / "official"))
            for name, client in (("official mount, our cluster", cluster.client), ("official", theirs)):
                setups.append(stack.enter_context(official_mount(host, name, client | common)))
        host.run(f"head -c {arguments.megabytes}M /dev/urandom > large; mkdir small", timeout_s=STEP_TIMEOUT_S)
        for number in range(arguments.files):
            (host.folder / f"small/{number}").write_bytes(random.randbytes(SMALL_BYTES))
        sizes = f"{arguments.megabytes} MB", f"{arguments.files} x 4 kB"
        for number in range(arguments.rounds + 1):
            first = number % len(setups)  # in turn, since a step is slower if it gets memory that was long unused
            for setup in setups[first:] + setups[:first]:
                for name, wall_s, own_s in one_round(host, setup, number, sizes):
                    results[name][setup.name] += [(wall_s, own_s)] if number else []
    print(f"{f'load {os.getloadavg()[0]:.1f}':24}" + "".join(f"{setup.name:>30}" for setup in setups))
    for name, by_setup in results.items():
        medians = [map(statistics.median, zip(*taken, strict=True)) for taken in by_setup.values()]
        print(f"{name:24}" + "".join(f"{f'{wall_s:.2f} ({own_s:.2f})':>30}" for wall_s, own_s in medians))


if __name__ == "__main__":
    main()
