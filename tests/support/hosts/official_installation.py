"""An official 2.9.6 cluster on test hosts, installed and started as its documentation says."""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from pathlib import Path

from tests.support.hosts.network import HOME, UID, Host, Network

FOLDER = f"{HOME}/alluxio-2.9.6"
SCRIPTS = Path(__file__).with_suffix(".sh")
START_TIMEOUT_S = 300.0
SITE = """\
alluxio.master.hostname={master}
alluxio.master.journal.type=EMBEDDED
alluxio.master.embedded.journal.addresses={journals}
alluxio.master.mount.table.root.ufs=/mnt/ufs
alluxio.worker.tieredstore.level0.dirs.path=/mnt/ramdisk
alluxio.worker.ramdisk.size=100MB
"""


def install(network: Network, masters: Sequence[str], workers: Sequence[str]) -> None:
    """Install and start a cluster. The network exposes the official jars as `jars`, and tests/peer as `peer`."""
    journals = ",".join(f"{name}:19200" for name in masters)
    for name in (*masters, *workers):
        host = network[name]
        folder = host.root / FOLDER[1:]
        for part in ("bin", "conf"):
            (folder / part).mkdir(parents=True)
        for script in ("alluxio", "alluxio-start.sh", "alluxio-stop.sh"):
            shutil.copy(SCRIPTS, folder / "bin" / script)
            (folder / "bin" / script).chmod(0o755)
        site = SITE.format(master=name if name in masters else masters[0], journals=journals)
        (folder / "conf/alluxio-site.properties").write_text(site)
        (folder / "conf/masters").write_text("".join(f"{master}\n" for master in masters))
        (folder / "conf/workers").write_text("".join(f"{worker}\n" for worker in workers))
        host.run_as_root(f"chown -R {UID}:{UID} {FOLDER}")
        if name in workers:
            host.run_as_root("mkdir -p /mnt/ramdisk && mount -t tmpfs -o size=200m,mode=1777 tmpfs /mnt/ramdisk")
    first = network[masters[0]]
    type_in(network[workers[0]], "alluxio formatWorker")
    for line in ("alluxio formatMasters", "alluxio-start.sh masters", "alluxio-start.sh workers"):
        type_in(first, line)


def type_in(host: Host, line: str) -> None:
    done = host.run(f"{FOLDER}/bin/{line}", START_TIMEOUT_S)
    assert done.returncode == 0, done.stdout
