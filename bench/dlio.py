"""DLIO's training load U-Net3D, scaled down, on a local disk, our mount and `rclone mount`.

    python bench/dlio.py [--files 280] [--megabytes 4] [--epochs 3]

Needs root, rclone, and `sh tests/peer/fetch_torch.sh .peer/torch`. One simulated accelerator takes 0.323 s for a batch
of 7 samples, which 4 PyTorch workers read. The mounts are before the distant bucket of `folder_bucket.py`, and are cold
in the first epoch; our mount has its default options, and reaches its worker by network. The later epochs come from the
page cache. Prints DLIO's utilisation of the accelerator in each epoch.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import shlex
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from cache_loads import BUCKET, rclone_mount
from folder_bucket import folder_bucket
from tests.support.e2e import cluster, mounted
from tests.support.storage.s3_server import S3Server

DLIO = Path(os.environ.get("PYALLUXIO_TORCH") or mounted.ROOT / ".peer/torch") / "bin/dlio_benchmark"
TIMEOUT_S = 1800


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--files", type=int, default=280)
    parser.add_argument("--megabytes", type=int, default=4, help="of a sample; the original has 140")
    parser.add_argument("--epochs", type=int, default=3)
    arguments = parser.parse_args()
    if why := mounted.why_impossible() or (not DLIO.exists() and "Run `sh tests/peer/fetch_torch.sh .peer/torch`."):
        sys.exit(why)
    rows = {}
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        stack.enter_context(contextlib.redirect_stdout(stack.enter_context((folder / "logs").open("w"))))

        def dlio(host: mounted.Host, name: str, data: Path, *, trains: bool) -> Path:
            settings = {
                "workflow.generate_data": not trains,
                "workflow.train": trains,
                "workflow.checkpoint": False,
                "dataset.data_folder": data,
                "dataset.num_files_train": arguments.files,
                "dataset.record_length": arguments.megabytes << 20,
                "dataset.record_length_stdev": 0,
                "train.epochs": arguments.epochs,
                "output.folder": folder / f"{name}-results",
            }
            words = [str(DLIO), "workload=unet3d_h100", *(f"++workload.{key}={to}" for key, to in settings.items())]
            host.run(shlex.join(words), timeout_s=TIMEOUT_S)
            return folder / f"{name}-results/summary.json"

        with mounted.host(folder / "generator", {}) as host:
            dlio(host, "generated", folder / "data", trains=False)
        (folder / "data/valid/none").touch()  # DLIO lists this folder, and the bucket has no empty ones
        bucket = S3Server(stack.enter_context(folder_bucket(folder / "data")).endpoint)
        size = {"alluxio.worker.ramdisk.size": f"{2 * arguments.files * arguments.megabytes + 256}MB"}
        servers = stack.enter_context(cluster.running(folder / "cluster", worker=size))
        with servers.file_system() as fs:
            fs.mount("/data", f"s3://{BUCKET}/", read_only=True, properties=bucket.options)
        tops = {"local disk": folder / "data", "rclone": stack.enter_context(rclone_mount(folder / "rclone", bucket))}
        remote = {"alluxio.user.short.circuit.enabled": "false"}
        host = stack.enter_context(mounted.host(folder / "host", servers.client | remote))
        tops["pyalluxio"] = host.mount(path="/data").folder
        for name, top in tops.items():
            summary = json.loads(dlio(host, name.split()[0], top, trains=True).read_text())
            rows[name] = summary["metric"]["train_au_percentage"]
    for name, percentages in rows.items():
        print(f"{name:12}" + "".join(f"{each:8.1f} %" for each in percentages))


if __name__ == "__main__":
    main()
