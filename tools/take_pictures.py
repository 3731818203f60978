"""Take the pictures of `docs/operate/pages.md` from a cluster of three masters and two workers that runs for them.

    unshare --mount --map-root-user .venv/bin/python tools/take_pictures.py [FOLDER]

It takes two minutes, since charts need something to show. It needs chromium, chromedriver and the usual ports, and
sees another `/etc/hosts`, where this machine is five, and another `/mnt`, the under storage: hence `unshare`.
"""

from __future__ import annotations

import base64
import os
import random
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT))

from tests.support.browser import DESKTOP, PHONE, Window, browser  # noqa: E402
from tests.support.e2e.cluster import ServerProcess  # noqa: E402
from tests.support.waiting import wait_until  # noqa: E402

from pyalluxio.client import FileSystem  # noqa: E402
from pyalluxio.journal.disk.format import format_journal  # noqa: E402

FOLDER = ROOT / "docs" / "pictures"
MASTERS = ["master1", "master2", "master3"]
WORKERS = ["worker1", "worker2"]
STORAGE = "/mnt"
TOKEN = "0123456789abcdef"
LOAD_S = float(os.environ.get("LOAD_S", "90"))
# Until a file that is missing in the under storage has been given up, while the slow load still runs.
JOBS_S = 7
REPORTS_S = 3  # until the workers have reported the last reads
CLIENT = {
    "alluxio.master.rpc.addresses": ",".join(f"{host}:19998" for host in MASTERS),
    "alluxio.security.login.username": "root",
}


def main(folder: Path) -> None:
    """Run the cluster and take all pictures."""
    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as home, cluster(Path(home)), browser() as driver:
        files = FileSystem(properties=CLIENT)
        fill(files)
        leader = files.leader().partition(":")[0]
        with load(files):
            time.sleep(LOAD_S)
            take(driver, leader, folder)
        files.close()


def take(driver: str, leader: str, folder: Path) -> None:
    page = f"http://{leader}:19999"
    window = Window(driver, DESKTOP)
    window.command("Emulation.setScrollbarsHidden", hidden=True)
    window.open(page)
    drawn = "return document.querySelectorAll('.plot canvas').length"
    wait_until(lambda: window.run(drawn) == 4, 30, "the charts")
    picture(window, folder / "overview.webp", height=910)
    log_in(window, page)
    window.open(f"{page}/browse?path=/warehouse/orders")
    picture(window, folder / "folder.webp", height=620)
    window.open(f"{page}/browse?path=/warehouse/orders/2026-01.parquet")
    picture(window, folder / "file.webp", height=800)
    # The second one lacks a file in the under storage, and the last one takes some time.
    (Path(STORAGE) / "warehouse" / "archive" / "2024-07.parquet").unlink()
    for path, bandwidth in (("/warehouse/events", ""), ("/warehouse/archive", ""), ("/warehouse/clicks", "8MB")):
        window.open(f"{page}/jobs")
        window.run(START, path, bandwidth)
        wait_until(lambda: "is being loaded" in window.text(".notice"), 30, "the load")
    time.sleep(JOBS_S)
    window.open(f"{page}/jobs")
    picture(window, folder / "jobs.webp", height=720)
    train()
    wait_until(lambda: shows(window, f"{page}/hits", "/training"), 30, "the hits of the training")
    time.sleep(REPORTS_S)
    window.open(f"{page}/hits")
    picture(window, folder / "hits.webp", height=1030)
    window.close()
    window = Window(driver, PHONE)
    window.command("Emulation.setScrollbarsHidden", hidden=True)
    window.command("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": "dark"}])
    window.open(page)
    wait_until(lambda: window.run(drawn) == 4, 30, "the charts")
    picture(window, folder / "phone.webp", height=844)
    window.close()


START = """
const form = document.getElementById("new-load");
[form.path.value, form.bandwidth.value] = arguments;
form.submit();
"""


def shows(window: Window, url: str, text: str) -> bool:
    window.open(url)
    return text in window.text("main")


def train() -> None:
    """As another user, read files that are only in the under storage for three epochs."""
    with FileSystem(properties=CLIENT | {"alluxio.security.login.username": "ann"}) as files:
        for path in files.glob("/training/*") * 3:
            files.read_bytes(path)


def log_in(window: Window, page: str) -> None:
    window.open(f"{page}/login")
    window.run("document.getElementById('password').value = arguments[0]; document.forms[0].submit()", TOKEN)
    wait_until(lambda: "Log out" in window.text("header"), 30, "being logged in")


def picture(window: Window, file: Path, *, height: int) -> None:
    """Write a screenshot of a window with this height."""
    is_phone = window.width == PHONE[0]
    size = {"width": window.width, "height": height, "deviceScaleFactor": 1, "mobile": is_phone}
    window.command("Emulation.setDeviceMetricsOverride", **size)
    taken = window.command("Page.captureScreenshot", format="webp", quality=80)
    file.write_bytes(base64.b64decode(taken["data"]))
    print(f"{file.name}: {file.stat().st_size // 1024} kB")


def fill(files: FileSystem) -> None:
    for name in ("orders", "customers", "events"):
        for month in range(1, 13):
            files.write_bytes(
                f"/warehouse/{name}/2026-{month:02}.parquet",
                os.urandom(random.randrange(1 << 20, 8 << 20)),
                recursive=True,
            )
    for name, year in (("archive", 2024), ("clicks", 2025)):
        for month in range(1, 13):
            path = f"/warehouse/{name}/{year}-{month:02}.parquet"
            files.write_bytes(path, os.urandom(8 << 20), recursive=True, write_type="THROUGH")
    for shard in range(40):
        files.write_bytes(f"/training/{shard:03}.tar", os.urandom(4 << 20), recursive=True, write_type="THROUGH")
    files.write_bytes("/warehouse/orders/incoming.csv", b"id,amount\n" * 1_000, write_type="MUST_CACHE", overwrite=True)
    files.set_attribute("/warehouse/customers", pinned=True)


@contextmanager
def load(files: FileSystem) -> Iterator[None]:
    """Read and write during the block, with varying load."""
    is_over = threading.Event()

    def work() -> None:
        began_s = time.monotonic()
        while not is_over.is_set():
            step = (time.monotonic() - began_s) / 12
            name = random.choice(("orders", "customers", "events"))
            for _ in range(1 + int(5 * abs((step % 2) - 1) * random.random())):
                files.read_bytes(f"/warehouse/{name}/2026-{random.randint(1, 12):02}.parquet")
            for _ in range(random.randrange(40)):
                files.get_status(f"/warehouse/{name}")
            if random.random() < 0.2:
                files.write_bytes(
                    f"/warehouse/{name}/tmp-{random.randrange(5)}",
                    os.urandom(4 << 20),
                    write_type="MUST_CACHE",
                    overwrite=True,
                )
            is_over.wait(0.2)

    worker = threading.Thread(target=work)
    worker.start()
    try:
        yield
    finally:
        is_over.set()
        worker.join()


@contextmanager
def cluster(home: Path) -> Iterator[None]:
    """Run all processes on their usual ports, each host with its own address."""
    hosts = home / "hosts"
    names = {name: f"127.0.0.{number}" for number, name in enumerate((*MASTERS, *WORKERS), start=2)}
    hosts.write_text("127.0.0.1 localhost\n" + "".join(f"{address} {name}\n" for name, address in names.items()))
    subprocess.run(["mount", "--bind", hosts, "/etc/hosts"], check=True)
    (home / "storage").mkdir()
    subprocess.run(["mount", "--bind", home / "storage", STORAGE], check=True)
    processes = [process("master", name, names[name], home) for name in MASTERS]
    for master in processes:
        format_journal(master.home / "journal")
    processes += [process("worker", name, names[name], home) for name in WORKERS]
    try:
        for each in processes:
            each.spawn()
        for each in processes:
            each.wait_until_ready()
        yield
    finally:
        for each in processes:
            if each.is_running:
                each.kill()


def process(role: str, name: str, address: str, home: Path) -> ServerProcess:
    properties = {
        **CLIENT,
        "alluxio.home": str(home / name),
        f"alluxio.{role}.hostname": name,
        f"alluxio.{role}.bind.host": address,
        f"alluxio.{role}.web.bind.host": address,
        "alluxio.web.admin.token": TOKEN,
        "alluxio.master.embedded.journal.addresses": ",".join(f"{host}:19200" for host in MASTERS),
        "alluxio.master.journal.folder": str(home / name / "journal"),
        "alluxio.master.metastore.dir": str(home / name / "metastore"),
        "alluxio.master.mount.table.root.ufs": STORAGE,
        "alluxio.worker.ramdisk.size": "512MB",
        "alluxio.worker.tieredstore.level0.dirs.path": str(home / name / "tier"),
    }
    return ServerProcess(role, home / name, properties)


if __name__ == "__main__":
    main(Path(sys.argv[1]) if len(sys.argv) > 1 else FOLDER)
