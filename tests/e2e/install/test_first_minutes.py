"""The manual's examples for `alluxio up`, typed with the default ports in namespaces of their own."""

from __future__ import annotations

import ast
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from pyalluxio.processes.up.host_cache import HostCache
from tests.peer import spark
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
s3.put_object(Bucket="my-bucket", Key="data/images/1.jpg", Body=b"image")
print("ready", flush=True)
sys.stdin.read()
"""
# By task page: a command that shows the effect of its first example, and what that prints.
EFFECTS = {
    "python-client": ("cat ~/examples/hello.txt", "hello"),
    "python-data": ("cat ~/examples/reports/total.txt", "42"),
    "s3": ("aws s3 ls s3://my-bucket/", "README.md"),
    "mounted-folder": ("cmp README.md ~/my-bucket/README.md && ls -A ~/mnt | wc -l", "0"),
    "locks": ("aws s3 ls s3://my-bucket/", "turns.txt"),
    "under-storage": ("alluxio status", "region=us-east-1"),
    "metadata-sync": ("alluxio fsadmin pathConf show /my-bucket/datasets", "max.age=immutable"),
    "loading": ("alluxio fs ls /my-bucket/data/images", "100%"),
    "copying": ("aws s3 cp s3://my-bucket/archive/images/1.jpg -", "image"),
    "replication": ("alluxio fs stat /my-bucket/data/images/1.jpg", "replicationMin=2"),
    "shares": ("alluxio quota list", "folder /my-bucket/data"),
    "masters": ("alluxio quorum info", "leader"),
    "logs": ("ls ~/.local/state/pyalluxio/up/mount", ".log"),
    "outages": ("alluxio conf get alluxio.user.ufs.fallback.enabled", "true"),
    "configure": ("alluxio conf get alluxio.worker.serving.processes", "2"),
    "tuning": ("alluxio status", "of 2 GB"),
    "training": ("cat ~/data/images/1.jpg > ~/runs/copy && cat ~/runs/copy", "image"),
}
TYPED_WHOLE = ("python-client", "python-data")


@pytest.fixture
def shell(tmp_path: Path) -> Iterator[Shell]:
    """Runs commands in a clone, for a user who has a bucket, and a Python with pandas and boto3."""
    clone, variables = tmp_path / "clone", shell_of(tmp_path, "http://127.0.0.1:9000")
    (clone / "bin").mkdir(parents=True)
    (clone / "examples").symlink_to(ROOT / "examples")
    shutil.copy(ROOT / "README.md", clone)
    # test_bootstrap.py covers the real script, which would install the libraries first.
    (clone / "bin/alluxio").write_text(f'#!/bin/sh\nPYALLUXIO_CALLED_AS=$0 exec {shlex.join(PROGRAM)} "$@"')
    (clone / "bin/alluxio").chmod(0o755)
    variables["PATH"] = f"{clone / 'bin'}:{Path(sys.executable).parent}:{variables['PATH']}"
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
            # From Python 3.14 on, the processes of a pool import the program, so it has to be a file.
            program = f"printf %s {shlex.quote(block.text)} > example.py; python3 example.py"
            outputs.append(shell(block.text if block.mark == "sh" else program))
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


@mounted.needs("aws")
def test_task_pages(shell: Shell) -> None:
    """Most readers have a cache of `up`, whose root is read-only, and whose servers are not started by hand."""
    for name, (command, printed) in EFFECTS.items():
        blocks = blocks_of(name)
        first = next(block for block in blocks if block.mark in ("sh", "python"))
        # The second example of training.md is for other clusters.
        wanted = [first] if name == "training" else [each for each in blocks if each.heading == first.heading]
        print(name, *check_typed(shell, blocks if name in TYPED_WHOLE else wanted, bool), sep="\n")
        assert printed in shell(command), name


def blocks_of(name: str) -> list[pages.Block]:
    return pages.blocks((ROOT / f"docs/operate/{name}.md").read_text())


@mounted.needs("aws")
@mounted.needs("rsync")
def test_pages_on_data(shell: Shell) -> None:
    """Each command has to do to the bucket what its page says, and uninstalling must leave the files there."""

    def keys_below(folder: str) -> list[str]:
        listing = shell(f"aws s3 ls --recursive s3://my-bucket/{folder}/ || true")
        return re.findall(rf"(?m) {folder}/(.*[^/\n])$", listing)

    check_typed(shell, blocks_of("data-sets"), bool)
    assert keys_below("sets/current") == keys_below("sets/v3") == ["2.txt", "3.txt", "4.txt"]
    assert keys_below("sets/v2") == keys_below("sets/backup") == []

    check_typed(shell, blocks_of("cached"), bool)
    assert shell("alluxio fs ls -R -p /my-bucket") == ""

    shell("echo last | alluxio fs cp -Dalluxio.user.file.writetype.default=MUST_CACHE file:///dev/stdin /my-bucket/a/b")
    assert keys_below("a") == []
    check_typed(shell, blocks_of("uninstall"), bool)
    assert shell("ls -A ~/.local/state/pyalluxio; ls -d ~/my-bucket 2> /dev/null || true") == ""
    assert (keys_below("a"), keys_below("data")) == (["b"], ["images/1.jpg"])


@mounted.needs("aws")
@mounted.needs("javac")
@pytest.mark.skipif(spark.home() is None, reason=spark.why_missing())
def test_spark_in_a_shared_cache(shell: Shell) -> None:
    """A shared cache has no local folders, and refuses a Java client without a certificate."""
    home, blocks = spark.home(), blocks_of("clients")
    table, job, submit = (block for block in blocks if block.heading == "Spark")
    shell(f"ln -s {ROOT}/docs {home}/client/*.jar .; printf %s {shlex.quote(job.text)} > orders.py")
    shell("ip address add 10.9.0.1/32 dev lo; alluxio up s3://my-bucket --share --host 10.9.0.1")
    steps = [
        f"export SPARK_HOME={home}/deps SPARK_LOCAL_IP=127.0.0.1 PYTHONPATH={home}:$(echo {home}/lib/py4j-*.zip)",
        'spark-submit() { bash $SPARK_HOME/bin/spark-submit --master "local[1]" "$@"; }',
        *(block.text for block in blocks if block.heading == "A shared cache"),
        f"python3 -c {shlex.quote(table.text)}",
        submit.text,
    ]
    shell("\n".join(steps))
    assert "_SUCCESS" in shell("aws s3 ls s3://my-bucket/examples/totals/")
    totals = 'import pandas; print(dict(pandas.read_parquet("alluxio:///my-bucket/examples/totals").values.tolist()))'
    assert ast.literal_eval(shell(f"python3 -c {shlex.quote(totals)}")) == {"NO": 40, "SE": 20}


def test_pages_on_users(shell):
    """A shared cache has its storages below a read-only root, and their tops are closed to other users."""

    def block_of(name, heading):
        blocks = blocks_of(name)
        return next(block.text for block in blocks if (block.mark, block.heading) == ("sh", heading))

    def as_user(name, line):
        return shell(f"ALLUXIO_CONF_DIR=$PWD/alluxio-{name} alluxio {line} 2>&1 || echo failed")

    shell("ip address add 10.9.0.1/32 dev lo; alluxio up s3://my-bucket --share --host 10.9.0.1")
    shell("for name in alice ann bob; do alluxio auth certificate create $name; done")
    shell(block_of("access", "Who may do what") + "alluxio down; alluxio up")
    assert "failed" not in as_user("ann", "fs cp file://$PWD/README.md /my-bucket/vision/notes")
    assert as_user("bob", "fs cat /my-bucket/vision/notes") == (ROOT / "README.md").read_text()
    for name, line in (("bob", "rm /my-bucket/vision/notes"), ("bob", "cat /my-bucket/orders.parquet")):
        assert "Permission denied" in as_user(name, f"fs {line}")
    assert "Permission denied" in as_user("alice", "fs ls /my-bucket/vision")

    shell(block_of("users", "Certificates"))
    assert "revoked" in as_user("alice", "auth whoami")

    create, list_all, revoke = block_of("users", "Tokens").splitlines()
    token_id = re.findall(r"Created token (\w+)", shell(f"{create} 2>&1"))[0]
    assert token_id in shell(list_all)
    with_token = "ALLUXIO_TOKEN=$(cat ~/.alluxio-token) alluxio fs cat /my-bucket/{} 2>&1 || true".format
    assert shell(with_token("data/images/1.jpg")) == "image"
    assert "Permission denied" in shell(with_token("orders.parquet"))
    shell(re.sub(r"\w+$", token_id, revoke))
    assert "revoked" in shell(with_token("data/images/1.jpg"))
