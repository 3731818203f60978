"""The recipes of "Training and serving", typed as they stand there, on mounts of a bucket.

Those with PyTorch need `sh tests/peer/fetch_torch.sh .peer/torch`.
"""

from __future__ import annotations

import shlex
import sys
from collections.abc import Iterator
from typing import NamedTuple

import numpy
import pytest
import safetensors.numpy

from tests.peer.pytorch import TORCH, needs_torch
from tests.support.e2e import cluster, mounted
from tests.support.e2e.mounted import ROOT, Host, needs_fuse
from tests.support.hosts import pages
from tests.support.storage.s3_server import S3Server

pytestmark = [pytest.mark.e2e, needs_fuse]

BLOCKS = pages.blocks((ROOT / "docs/operate/training.md").read_text())
IMAGES = 40
TIMEOUT_S = 300


class Site(NamedTuple):
    host: Host
    s3: S3Server
    bucket: str

    def type(self, heading: str, mark: str, number: int = 0) -> str:
        """Run a block of the page, and return its last line of output."""
        text = [block.text for block in BLOCKS if (block.heading, block.mark) == (heading, mark)][number]
        if mark == "python":
            python = TORCH if "torch" in text or "transformers" in text else sys.executable
            text = shlex.join([str(python), "-W", "ignore", "-c", text])
        return self.host.run(text.replace("bin/alluxio", "alluxio"), timeout_s=TIMEOUT_S).strip().rpartition("\n")[2]

    def stored(self, prefix: str) -> list[str]:
        return [key for key in self.s3.keys(self.bucket) if key.startswith(prefix)]


@pytest.fixture(scope="module")
def site(s3: S3Server, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder, bucket = tmp_path_factory.mktemp("training"), s3.new_bucket()
    for number in range(IMAGES):
        s3.put(bucket, f"data/images/{number % 4}/{number}.jpg", bytes(1000))
    tensors = {name: numpy.ones((512, 256), "float32") for name in ("embedding", "head")}
    s3.put(bucket, "data/models/small-v1/model.safetensors", safetensors.numpy.save(tensors))
    s3.put(bucket, "runs/", b"")
    with cluster.running(folder / "cluster") as servers, mounted.host(folder / "host", servers.client) as host:
        with servers.file_system() as fs:
            fs.mount("/my-bucket", f"s3://{bucket}/", properties=s3.options)
        made = Site(host, s3, bucket)
        made.type("Training and serving", "sh", 1)
        yield made


def test_checkpoints(site: Site) -> None:
    """The recipe deletes the previous checkpoint, so the bucket must have all of the new one by then."""
    assert site.type("Checkpoints", "python") == "step-200"
    assert site.stored("runs/step") == [f"runs/step-200/rank-{rank}.safetensors" for rank in range(4)]
    content = site.s3.client.get_object(Bucket=site.bucket, Key="runs/step-200/rank-3.safetensors")["Body"].read()
    assert (safetensors.numpy.load(content)["weights"] == 203).all()


def test_model_loading(site: Site) -> None:
    """The first program that people copy must work, from a cold cache and from a warm one."""
    assert site.type("Model loading", "python") == "2 (256, 256)"
    assert "pinned" in site.type("Model loading", "sh")


@pytest.mark.full
@needs_torch
def test_data_loader(site: Site) -> None:
    """Forked workers open files at the same time, by statuses that the mount has kept."""
    assert site.type("Data loaders", "sh") == "/my-bucket/data/images loaded"
    assert site.type("Data loaders", "python") == f"1 {IMAGES * 1000} bytes"


@pytest.mark.full
@needs_torch
def test_checkpoints_of_pytorch(site: Site) -> None:
    """Its formats seek back in their files, rename some, and map them."""
    assert site.type("Checkpoints", "python", 1) == "True"
    assert site.stored("runs/linear") == [f"runs/linear/{name}" for name in (".metadata", "__0_0.distcp", "whole.pt")]


@pytest.mark.full
@needs_torch
def test_logs(site: Site) -> None:
    """TensorBoard opens and closes its file for each record."""
    site.type("Logs", "python")
    site.host.run("alluxio fs persist /my-bucket/runs/events /my-bucket/runs/rank-0.log")
    keys = [*site.stored("runs/events/rank-0/events"), "runs/rank-0.log"]
    events, log = (site.s3.client.get_object(Bucket=site.bucket, Key=key)["Body"].read() for key in keys)
    assert events.count(b"loss") == log.count(b":step ") == 500


@pytest.mark.full
@needs_torch
def test_shared_model_cache(site: Site) -> None:
    """It consists of lock files, renamed downloads and symbolic links. `test_training_job.py` has two hosts on it."""
    assert site.type("A shared model cache", "python") == "bert"


def test_every_block_is_typed() -> None:
    """`test_first_minutes.py` types the first, which is for `up`."""
    assert [block.mark for block in BLOCKS] == ["sh", "sh", "sh", *["python"] * 6, "sh"]
