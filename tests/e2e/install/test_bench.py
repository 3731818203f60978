"""`alluxio bench` on a real bucket: it only reads unless asked, and leaves nothing behind."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from collections import Counter
from pathlib import Path
from statistics import median

import pytest

from pyalluxio.cli.bench.loads import LOADS, MB
from tests.support.storage.odd_service import odd_service
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.full]

FILES, FILE_BYTES = 24, 50_000
WAYS = ("direct", "Python", "endpoint", "mount")


def start(temporary: Path, *words: str) -> subprocess.Popen[str]:
    temporary.mkdir(exist_ok=True)
    variables = os.environ | {"TMPDIR": str(temporary), "ALLUXIO_CONF_DIR": str(temporary)}
    command = [sys.executable, "-m", "pyalluxio", "bench", *words]
    return subprocess.Popen(command, env=variables, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def bench(temporary: Path, *words: str) -> tuple[int, str, str]:
    with start(temporary, *words) as program:
        out, err = program.communicate(timeout=240)
    assert not list(temporary.iterdir())
    return program.returncode, out, err


def fill(folder: Path) -> Path:
    folder.mkdir()
    for number in range(FILES):
        (folder / f"{number} ä").write_bytes(os.urandom(FILE_BYTES))
    return folder


def test_a_bucket_is_only_read(s3: S3Server, tmp_path: Path):
    """People point it at their production data."""
    bucket = s3.new_bucket()
    for number in range(FILES):
        s3.put(bucket, f"data/{number}", os.urandom(FILE_BYTES))
    with odd_service(s3.endpoint) as odd:
        options = [f"--option={name}={value}" for name, value in S3Server(odd.endpoint).options.items()]
        words = ("--load", "repeat", "--load", "columns", "--json", *options)
        code, out, err = bench(tmp_path / "tmp", f"s3://{bucket}/data", *words)
        assert (code, err) == (0, "")
        assert not odd.seen(lambda request: request.method not in ("GET", "HEAD"))
    repeat, columns = json.loads(out)
    assert (repeat["bytes"], repeat["fetchedBytes"]) == (FILES * FILE_BYTES, 0)
    assert columns["skipped"] == "it needs a file of 16 MB or more"


def test_all_loads_and_writes_on_a_folder(tmp_path: Path):
    """The large file has a block that does not fit into the caches of some loads."""
    data = fill(tmp_path / "data")
    (data / "table").write_bytes(os.urandom(17 * MB))
    before = sorted(data.iterdir())
    code, out, err = bench(tmp_path / "tmp", str(data), "--write", "--size", "64MB")
    assert (code, err) == (0, "")
    rows = {line.split()[0]: line for line in out.splitlines()[3:-2]}
    assert list(rows) == [*LOADS, "write"]
    assert "skipped" not in out
    assert rows["first_read"].endswith(" 100 %")
    assert sorted(data.iterdir()) == before


def test_the_rates_of_a_host(s3: S3Server, tmp_path: Path, monkeypatch):
    """A cached rate that came from the bucket, or an uncached one from the cache, would mislead whoever sizes hosts."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    bucket = s3.new_bucket()
    for number in range(FILES):
        s3.put(bucket, f"data/{number}", os.urandom(FILE_BYTES))
    with odd_service(s3.endpoint) as odd:
        options = [f"--option={name}={value}" for name, value in S3Server(odd.endpoint).options.items()]
        options.append("--option=alluxio.underfs.object.store.hedging.enabled=false")
        code, out, err = bench(tmp_path / "tmp", f"s3://{bucket}/data", "--host", "--processes=3", "--json", *options)
        assert (code, err) == (0, "")
        assert not odd.seen(lambda request: request.method not in ("GET", "HEAD"))
        gets = Counter(each.path for each in odd.requests if each.method == "GET" and "/data/" in each.path)
    skipped, *rows = json.loads(out)
    assert skipped == {"load": "large_files", "skipped": "it needs a file of 16 MB or more"}
    assert [(row["way"], row["processes"]) for row in rows] == [(way, 3) for way in WAYS]
    assert "skipped" not in rows[-1] or not os.access("/dev/fuse", os.W_OK)
    cached = [row["cached"] for row in rows if "cached" in row]
    assert all(rate["bytesPerSecond"] == pytest.approx(FILE_BYTES * rate["readsPerSecond"], 0.01) for rate in cached)
    assert all(rate["readsPerSecond"] * rate["seconds"] > 3 * FILES for rate in cached)
    # For a first byte, directly, to fill the cache, and by each interface; `up` also reads one file as a check.
    assert len(gets) == FILES
    assert min(gets.values()) == median(gets.values()) == 3 + len(cached)
    assert not (tmp_path / "state").exists(), "clients of this user would find the temporary cache"


WRITING = ("--load", "columns", "--write")
MOMENTS = {
    "tmp/*/cluster/run/worker1.ready": WRITING,
    "data/alluxio-test-*/through": WRITING,
    "tmp/*/cache/run/worker1.ready": ("--host",),
    "tmp/*/cache/worker1/tier/alluxioworker/[0-9]*": ("--host",),
}


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
@pytest.mark.parametrize("moment", MOMENTS)
def test_an_interruption_leaves_nothing_behind(tmp_path: Path, number, moment):
    temporary, data = tmp_path / "tmp", fill(tmp_path / "data")
    with start(temporary, str(data), *MOMENTS[moment]) as program:
        wait_until(lambda: list(tmp_path.glob(moment)), 120, moment)
        program.send_signal(number)
        _, err = program.communicate(timeout=120)
    assert (program.returncode, err.strip()) == (130, "Interrupted.")
    assert not list(temporary.iterdir())
    assert len(list(data.iterdir())) == FILES
    processes = list(Path("/proc").glob("[0-9]*/environ"))
    wait_until(lambda: not any(names(each, temporary) for each in processes), 60, "the end of all its processes")


def names(environment: Path, folder: Path) -> bool:
    try:
        return bytes(folder) in environment.read_bytes()
    except OSError:
        return False


@pytest.mark.parametrize(("name", "words"), [("missing", "does not exist"), ("", "has no files"), (".f", "is a file")])
def test_a_place_without_data_is_refused(tmp_path: Path, name, words):
    (tmp_path / ".f").write_text("hidden")
    code, out, err = bench(tmp_path / "tmp", str(tmp_path / name))
    assert (code, out) == (1, "")
    assert words in err
