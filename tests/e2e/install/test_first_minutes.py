"""docs/start.md and the README's lines for `alluxio up`, typed with the default ports in namespaces of their own."""

from __future__ import annotations

import re
import shlex
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from pyalluxio.processes.up.host_cache import HostCache
from tests.support.e2e import mounted
from tests.support.e2e.up import PROGRAM, TIMEOUT_S, shell_of
from tests.support.hosts import pages

pytestmark = [pytest.mark.e2e, pytest.mark.full, mounted.needs_fuse, mounted.needs("ip")]

ROOT = Path(__file__).resolve().parents[3]
Shell = Callable[[str], str]
# The reader's bucket. The service ends with the namespaces' first process, and so does everything else in them.
BUCKET = """
import io, logging, sys, boto3, pandas
from moto.server import ThreadedMotoServer
logging.getLogger("werkzeug").setLevel(logging.ERROR)
ThreadedMotoServer("127.0.0.1", 9000, verbose=False).start()
s3 = boto3.client("s3")
s3.create_bucket(Bucket="my-bucket")
s3.put_object(Bucket="my-bucket", Key="orders.parquet", Body=pandas.DataFrame({"total": [10, 20]}).to_parquet())
print("ready", flush=True)
sys.stdin.read()
"""


@pytest.fixture
def shell(tmp_path: Path) -> Iterator[Shell]:
    """Runs commands in a clone, for a user who has a bucket, and a Python with pandas and boto3."""
    clone, variables = tmp_path / "clone", shell_of(tmp_path, "http://127.0.0.1:9000")
    (clone / "bin").mkdir(parents=True)
    (clone / "examples").symlink_to(ROOT / "examples")
    # test_bootstrap.py covers the real script, which would install the libraries first.
    (clone / "bin/alluxio").write_text(f'PYALLUXIO_CALLED_AS=$0 exec {shlex.join(PROGRAM)} "$@"')
    (clone / "bin/alluxio").chmod(0o755)
    variables["PATH"] = f"{Path(sys.executable).parent}:{variables['PATH']}"
    unshare = ["unshare", "--net", "--mount", "--propagation", "private"]
    command = [*unshare, "sh", "-c", 'ip link set lo up && exec python3 -c "$0"', BUCKET]
    with subprocess.Popen(command, env=variables, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as holder:

        def run(script: str) -> str:
            inside = ["nsenter", "-m", "-n", "-t", str(holder.pid), "bash", "-ec", f"cd {clone}\n{script}"]
            done = subprocess.run(inside, env=variables, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
            assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
            return done.stdout

        assert holder.stdout is not None and holder.stdout.readline() == "ready\n"
        try:
            yield run
        finally:
            run("bin/alluxio down --force --wait 0 || true")
            HostCache.at(tmp_path / ".local/state/pyalluxio/up", print).stop()


def check_typed(shell: Shell, blocks: list[pages.Block], is_wanted: Callable[[pages.Block], object]) -> list[str]:
    """Type blocks of shell and Python; a block marked `text` right after one is its output. Return the outputs."""
    outputs = []
    for block, following in zip(blocks, [*blocks[1:], None], strict=True):
        if block.mark in ("sh", "python") and is_wanted(block):
            outputs.append(shell(block.text if block.mark == "sh" else f"python3 -c {shlex.quote(block.text)}"))
            if following is not None and following.mark == "text":
                assert pages.is_as_printed(following.text, outputs[-1]), f"line {block.line} prints:\n{outputs[-1]}"
    return outputs


def test_first_five_minutes(shell: Shell) -> None:
    """A newcomer gives up at the first line that does not work as the page shows it."""
    outputs = check_typed(shell, pages.blocks((ROOT / "docs/start.md").read_text()), bool)
    first_s = float(re.findall(r"first read: .* in (\S+) s", outputs[1])[0])
    assert first_s > 2, "the sample's storage is not slow"
    assert outputs[3:5] == ["b'hello'\n", "   total\n0     10\n1     20\n"]
    assert outputs[5].endswith("hello")


def test_readme(shell: Shell) -> None:
    """Its first screen promises a second read in one command, and the same start for a bucket."""
    blocks = pages.blocks((ROOT / "README.md").read_text())
    demo, bucket = check_typed(shell, blocks, lambda block: "alluxio up" in block.text)
    assert re.search(r"first read, from the storage +[\d.]+ s\n +second read, from the cache +[\d.]+ s", demo)
    assert "s3://my-bucket is cached on this host" in bucket
    assert "Stopped the cache" in bucket
