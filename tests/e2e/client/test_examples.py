"""The programs on the pages for data engineers, run as they stand there."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from importlib.util import find_spec
from pathlib import Path

import pytest

from tests.peer import spark
from tests.support.configuration import USERS_DEFAULTS
from tests.support.e2e import cluster
from tests.support.e2e.cluster import Cluster
from tests.support.e2e.released import client_properties
from tests.support.e2e.up import user_in
from tests.support.hosts import pages

pytestmark = pytest.mark.e2e

OPERATE = Path(__file__).resolve().parents[3] / "docs/operate"
LIBRARIES = "pandas, PyArrow, DuckDB and others"
PYTHON_TIMEOUT_S = 120.0
# A JVM and its first task take their time on a busy machine.
SPARK_TIMEOUT_S = 300.0
IS_CI = bool(os.environ.get("CI"))
needs_pandas = pytest.mark.skipif(
    find_spec("pandas") is None and not IS_CI, reason="needs pandas and PyArrow, which bin/test installs"
)


def program(page: str, heading: str) -> str:
    """Return the Python program under a heading of a page."""
    found = pages.blocks((OPERATE / page).read_text())
    (text,) = (block.text for block in found if (block.mark, block.heading) == ("python", heading))
    return text


@pytest.fixture(scope="module")
def running(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with cluster.running(tmp_path_factory.mktemp("examples"), master=USERS_DEFAULTS) as started:
        site = started.folder / "conf/alluxio-site.properties"
        site.parent.mkdir()
        site.write_text("".join(f"{key}={value}\n" for key, value in started.client.items()))
        yield started


def run(around: Cluster, text: str) -> str:
    """Run a program whose configuration names the cluster; return what it prints."""
    (script := around.folder / "example.py").write_text(text)  # from Python 3.14 on, a pool's processes import it
    done = subprocess.run(
        [sys.executable, "-P", script],
        env={**cluster.environment({}), "ALLUXIO_CONF_DIR": str(around.folder / "conf")},
        cwd=around.folder,
        capture_output=True,
        text=True,
        timeout=PYTHON_TIMEOUT_S,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_python_client(running: Cluster) -> None:
    """Readers run an example more than once, and find its files there the second time."""
    page = pages.blocks((OPERATE / "python-client.md").read_text())
    (shown,) = (block.text for block in page if block.mark == "text")
    for _ in range(2):
        assert run(running, program("python-client.md", "The Python client")) == shown
        printed = run(running, program("python-client.md", "Files")).splitlines()
        assert printed == ["0,name 0", "", r"b'999,name 999\n'", "b'name 0'"]
        printed = run(running, program("python-client.md", "Directories")).splitlines()
        assert printed[-5:] == [
            "6 of 6 bytes",
            "/examples/reports ['feb.txt', 'jan.txt']",
            "/examples/reports/feb.txt 3 100",
            "/examples/reports/jan.txt 3 100",
            "[b'feb', b'jan']",
        ]


def test_concepts(running: Cluster, tmp_path: Path) -> None:
    """A user sets a folder's write type as the page shows, and `close` still waits for the storage."""
    command = tmp_path / "bin/alluxio"
    command.parent.mkdir()
    command.write_text(f'#!/bin/sh\nexec "{sys.executable}" -m pyalluxio "$@"\n')
    command.chmod(0o755)

    def typed(text: str) -> str:
        env = {**cluster.environment({}), "ALLUXIO_CONF_DIR": str(running.folder / "conf")}
        done = subprocess.run(
            ["sh", "-ec", text], env=env, cwd=tmp_path, capture_output=True, text=True, timeout=PYTHON_TIMEOUT_S
        )
        assert done.returncode == 0, f"{text}\n{done.stderr}"
        return done.stdout

    (for_a_folder,) = pages.blocks((OPERATE.parent / "concepts.md").read_text())
    typed(for_a_folder.text)
    with running.file_system() as fs:
        for path, state in {"/raw/checkpoints/last": "TO_BE_PERSISTED", "/raw/result": "PERSISTED"}.items():
            fs.write_bytes(path, b"42", recursive=True, persistence_wait_ms=3_600_000)
            assert fs.get_status(path).persistence_state == state


def test_prefetching(running: Cluster) -> None:
    assert run(running, program("python-client.md", "Prefetching")) == "120\n60\n60\n"


def test_asyncio(running: Cluster) -> None:
    assert run(running, program("python-client.md", "asyncio")) == "3\n"


@needs_pandas
def test_pandas(running: Cluster) -> None:
    """PyArrow seeks in a file and reads its end first, which a plain stream would refuse."""
    assert run(running, program("python-data.md", LIBRARIES)).split()[:2] == ["total", "60"]


@needs_pandas
@pytest.mark.full
@pytest.mark.skipif(spark.home() is None and not IS_CI, reason=spark.why_missing())
def test_spark_reads_what_pandas_wrote(tmp_path: Path) -> None:
    """The cache of `up` has a read-only root, admits one user, and writes through."""
    blocks = pages.blocks((OPERATE / "clients.md").read_text())
    table, job_text = (block.text for block in blocks if (block.mark, block.heading) == ("python", "Spark"))
    script = tmp_path / "orders.py"
    script.write_text(job_text)
    with user_in(tmp_path / "home") as user:
        (user.home / "my-bucket").mkdir()
        user.up(user.home / "my-bucket")
        user.python(table)
        address = f"127.0.0.1:{client_properties(user.folder)['alluxio.master.rpc.port']}"
        with spark.submitted(tmp_path / "spark", f"-Dalluxio.master.rpc.addresses={address}", script) as job:
            assert job.process.wait(SPARK_TIMEOUT_S) == 0, job.last_words()
    totals: dict[str, int] = {}
    for part in (user.home / "my-bucket/examples/totals").glob("*.parquet"):
        totals |= read_totals(part.read_bytes())
    assert totals == {"NO": 40, "SE": 20}


def read_totals(content: bytes) -> dict[str, int]:
    """Return the two columns of a Parquet file as a dictionary."""
    from io import BytesIO

    import pandas

    rows = pandas.read_parquet(BytesIO(content))
    return dict(zip(rows["country"], rows["sum(total)"].tolist(), strict=True))
