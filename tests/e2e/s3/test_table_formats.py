"""Tables with writers on both sides at once: one through the S3 endpoint, and one directly on the bucket.

The cluster has its default settings. Needs `sh tests/peer/fetch_tables.sh .peer/tables all`.
"""

from __future__ import annotations

import json
import os
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.e2e import cluster, proxy
from tests.support.scale import rounds
from tests.support.storage.odd_service import odd_service
from tests.support.storage.s3_server import KEY_ID, SECRET
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

ROOT = Path(__file__).resolve().parents[3]
TABLES = ROOT / ".peer/tables"
COMMITS = rounds("PYALLUXIO_TABLE_COMMITS", 5, 25)  # of each writer
LISTING_AGE_S, FILE_AGE_S = 5, 60  # the defaults
COMMAND_TIMEOUT_S = 180


def case(name, installed, *marks):
    is_missing = not (TABLES / installed).exists() and not os.environ.get("CI")
    why = "the table formats are missing: run `sh tests/peer/fetch_tables.sh .peer/tables all`"
    return pytest.param(name, marks=[pytest.mark.skipif(is_missing, reason=why), *marks])


FORMATS = [
    case("delta", ".delta"),
    *(case(name, ".all", pytest.mark.full) for name in ("iceberg", "lance", "icechunk")),
]


class Writer:
    def __init__(self, process):
        self.process = process

    def attempt(self, *command):
        print(json.dumps(command), file=self.process.stdin, flush=True)
        deadline = threading.Timer(COMMAND_TIMEOUT_S, self.process.kill)
        deadline.start()
        line = self.process.stdout.readline()
        deadline.cancel()
        assert line, f"the writer ended during {command}"
        return json.loads(line)

    def do(self, *command):
        answer = self.attempt(*command)
        assert "error" not in answer, (command, answer)
        return answer["result"]


@contextmanager
def writer(*arguments):
    command = [TABLES / "bin/python", "-I", ROOT / "tests/peer/table_writer.py", *arguments]
    key_id, secret = arguments[3:5]
    # Some libraries make a client of their own beside the one with their options.
    environment = {"AWS_ACCESS_KEY_ID": key_id, "AWS_SECRET_ACCESS_KEY": secret, "AWS_REGION": "us-east-1"}
    environment |= {"AWS_EC2_METADATA_DISABLED": "true", "HOME": str(arguments[5])}
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment
    ) as process:
        try:
            yield Writer(process)
        finally:
            process.kill()


@pytest.fixture(scope="module")
def bucket_service(s3):
    """Yield the emulator with atomic conditions: on its own, it lets two writers pass the same check."""
    one_at_a_time = threading.Lock()

    def alone(request):
        with one_at_a_time:
            return service.forwarded(request)

    with odd_service(s3.endpoint) as service:
        service.serve(lambda request: True, alone)
        yield service


@pytest.fixture(scope="module")
def endpoint(tmp_path_factory):
    folder = tmp_path_factory.mktemp("tables")
    with (
        cluster.spread(folder) as servers,
        servers.file_system() as fs,
        proxy.running(folder / "proxy", servers.client) as running,
    ):
        yield fs, running


@pytest.mark.parametrize("table_format", FORMATS)
def test_no_commit_is_lost_and_vacuum_keeps_what_is_live(table_format, s3, bucket_service, endpoint, tmp_path):
    """A cache that decides conditions acknowledges two commits of one version; an old view vacuums live files."""
    fs, running = endpoint
    bucket = s3.new_bucket()
    options = s3.options | {"alluxio.underfs.s3.endpoint": bucket_service.endpoint}
    fs.mount(f"/{bucket}", f"s3://{bucket}/", properties=options)
    with (
        writer(table_format, running.url, bucket, *proxy.KEYS["root"], tmp_path) as cached,
        writer(table_format, bucket_service.endpoint, bucket, KEY_ID, SECRET, tmp_path) as direct,
    ):
        cached.do("create")
        direct.do("numbers")  # its libraries are loaded now, so both begin together
        acknowledged, attempted = [], []

        def commit(side, first):
            """Attempt commits until enough are acknowledged; a race may be lost, but not every time."""
            refusals = []
            for number in range(first, first + 6 * COMMITS):
                attempted.append(number)
                answer = side.attempt("append", number)
                if "error" in answer:
                    refusals.append(answer["error"])
                else:
                    acknowledged.append(number)
                if number - first + 1 - len(refusals) == COMMITS:
                    return refusals
            raise AssertionError(f"too many commits were refused: {refusals[-3:]}")

        with ThreadPoolExecutor(2) as threads:
            print(
                "refused:", [[text[:200] for text in each] for each in threads.map(commit, (cached, direct), (0, 500))]
            )
        # The last commit is one that the cluster has not seen.
        direct.do("append", 999)
        direct.do("compact")
        changed_s = time.monotonic()
        stored = sorted(direct.do("numbers"))
        assert {*acknowledged, 999} <= set(stored) <= {*attempted, 999} and len(stored) == len(set(stored))

        # A retention time must be longer than the maximum age. This one is 0, so the test waits instead.
        age_s = FILE_AGE_S if table_format == "icechunk" else LISTING_AGE_S
        wait_until(lambda: time.monotonic() > changed_s + age_s, 2 * age_s, "the end of the maximum age")
        keys = set(s3.keys(bucket))
        cached.do("vacuum")
        # PyIceberg only forgets old snapshots, and deletes no files.
        assert keys - set(s3.keys(bucket)) or table_format == "iceberg"
        assert sorted(direct.do("numbers")) == stored
        assert sorted(cached.do("numbers")) == stored
