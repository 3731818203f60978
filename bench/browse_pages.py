"""How long the pages of a large folder take in a real browser, one after the other by their links.

    python bench/browse_pages.py [--files 100000] [--pages 1000]

Needs chromium and chromedriver. Starts a master and a worker, puts the files into their under storage, and reads from
the browser's own clock how long each page took to load completely. The aim is less than 0.5 s for every one.
"""

from __future__ import annotations

import argparse
import os
import statistics
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT))

from tests.support.browser import DESKTOP, Window, browser  # noqa: E402
from tests.support.e2e import cluster  # noqa: E402
from tests.support.waiting import wait_until  # noqa: E402

TOOK_MS = "const took = performance.getEntriesByType('navigation')[0]; return [took.responseEnd, took.duration]"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--files", type=int, default=100_000)
    parser.add_argument("--pages", type=int, default=1_000)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, cluster.running(Path(folder)) as running, browser() as driver:
        many = running.ufs / "many"
        many.mkdir()
        for number in range(arguments.files):
            (many / f"part-{number:06}").touch()
        port = running.master.properties["alluxio.master.web.port"]
        window = Window(driver, DESKTOP)
        window.open(f"http://{cluster.HOST}:{port}/")
        began_s = time.perf_counter()
        window.open(f"http://{cluster.HOST}:{port}/browse?path=/many")
        print(f"first page of a folder that nobody has listed: {time.perf_counter() - began_s:.2f} s")
        last = f"{arguments.files:,} entries"
        wait_until(lambda: last in window.text(".sentence"), 600, "all files in the folder")
        print(f"all {last} there after {time.perf_counter() - began_s:.1f} s")
        measure(window, arguments.pages)
        window.close()


def measure(window: Window, pages: int) -> None:
    answered, taken = [], []
    address = window.run("return location.href")
    while address and len(taken) < pages:
        window.open(address)
        answered_ms, took_ms = window.run(TOOK_MS)
        answered.append(answered_ms)
        taken.append(took_ms)
        address = window.run("return document.querySelector('[rel=next]')?.href")
    load = os.getloadavg()[0]
    for what, times_ms in (("answer of the master", answered), ("page drawn", taken)):
        median_ms, *_, p99_ms = statistics.quantiles(times_ms, n=100)[49:]
        longest_ms = max(times_ms)
        print(
            f"{len(taken)} pages, {what}: median {median_ms:.0f}, 99 % below {p99_ms:.0f}, longest {longest_ms:.0f} ms"
        )
    print(f"{len(taken)} pages, {os.cpu_count()} CPUs, load {load:.1f}")


if __name__ == "__main__":
    main()
