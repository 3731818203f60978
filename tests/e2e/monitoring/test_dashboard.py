"""The dashboard and the alert rules, asked of a real Prometheus that watches a real cluster."""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import subprocess
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from tests.support import alerts
from tests.support.e2e import quorum
from tests.support.e2e.cluster import HOST, Cluster
from tests.support.ports import free_port
from tests.support.waiting import wait_until

ROOT = Path(__file__).resolve().parents[3]
PROMETHEUS = shutil.which("prometheus")

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.full,
    # In CI a missing program is a failure of the set-up.
    pytest.mark.skipif(PROMETHEUS is None and not os.environ.get("CI"), reason="needs Debian's package prometheus"),
]

TIMEOUT_S = 60
# What Grafana puts into queries.
RANGE = "30s"
# Rates of what did not happen: these may have no value.
SILENT = {"Fail-overs", "Calls that failed"}
Ask = Callable[[str], list[Any]]


@pytest.fixture(scope="module")
def watched(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Cluster, Ask]]:
    """Return a cluster at work, and what asks a Prometheus that has scraped it, twice at least."""
    assert PROMETHEUS is not None
    folder = tmp_path_factory.mktemp("watched")
    with quorum.running(folder) as masters:
        cluster = Cluster(tmp_path_factory.mktemp("worker"), masters.client, masters.masters[0])
        worker = cluster.add_worker()
        ports = {
            "masters": [master.properties["alluxio.master.web.port"] for master in masters.masters],
            "workers": [worker.properties["alluxio.worker.web.port"]],
        }
        jobs = [
            {"job_name": f"alluxio-{role}", "static_configs": [{"targets": [f"{HOST}:{port}" for port in found]}]}
            for role, found in ports.items()
        ]
        settings = folder / "prometheus.yml"
        # YAML reads JSON.
        intervals = {"scrape_interval": "1s", "evaluation_interval": "1s"}
        settings.write_text(json.dumps({"global": intervals, "scrape_configs": jobs, "rule_files": ["alerts.yaml"]}))
        # The real waits are tested by `tests/unit/test_alerts.py`.
        (folder / "alerts.yaml").write_text(re.sub(r"for: \d+m", "for: 2s", alerts.FILE.read_text()))
        port = free_port()
        command = [PROMETHEUS, f"--config.file={settings}", f"--storage.tsdb.path={folder / 'data'}"]
        with (folder / "prometheus.log").open("wb") as log:
            process = subprocess.Popen([*command, f"--web.listen-address={HOST}:{port}"], stdout=log, stderr=log)
        try:

            def query(text: str) -> list[Any]:
                address = f"http://{HOST}:{port}/api/v1/query?{urllib.parse.urlencode({'query': text})}"
                try:
                    with urllib.request.urlopen(address, timeout=30) as response:
                        found: list[Any] = json.load(response)["data"]["result"]
                        return found
                except urllib.error.HTTPError as error:
                    if error.code == 503:
                        return []  # its port is open before it is ready
                    raise AssertionError(f"{text}: {error.read().decode()}") from error
                except OSError:
                    return []  # it is starting

            with cluster.file_system() as files:

                def is_watched() -> bool:
                    files.write_bytes("/watched", b"x" * 1000, overwrite=True)
                    files.read_bytes("/watched")
                    up = query("sum(up)")
                    twice = query(f'min(count_over_time(up{{job=~"alluxio.*"}}[{RANGE}])) > 4')
                    return bool(up) and up[0]["value"][1] == "4" and bool(twice)

                wait_until(is_watched, TIMEOUT_S, "Prometheus to see all four processes")
            yield cluster, query
        finally:
            print((folder / "prometheus.log").read_text()[-3000:])
            process.kill()
            process.wait(TIMEOUT_S)
            worker.kill()


@pytest.fixture
def ask(watched: tuple[Cluster, Ask]) -> Ask:
    return watched[1]


def test_every_panel_has_data(ask: Ask) -> None:
    """A panel whose metric was renamed is empty, and looks as if all were quiet."""
    dashboard = json.loads((ROOT / "deploy/grafana/alluxio.json").read_text())
    queries = [(panel["title"], target["expr"]) for panel in dashboard["panels"] for target in panel.get("targets", ())]
    assert len(queries) > 30
    empty: list[tuple[str, str]] = []

    def is_filled() -> bool:
        # One server that was slow to answer leaves a gap in what is asked for now.
        empty[:] = [
            (title, text)
            for title, text in queries
            if not ask(text.replace("$__rate_interval", RANGE)) and title not in SILENT
        ]
        return not empty

    with contextlib.suppress(AssertionError):
        wait_until(is_filled, TIMEOUT_S)
    assert not empty
    assert "$" not in "".join(text.replace("$__rate_interval", "") for _, text in queries)


def test_the_servers_export_every_metric_of_the_alerts(ask: Ask) -> None:
    """A rule with a wrong name or label never fires."""
    for name, selector in alerts.selectors():
        # The next test has a problem, and `security/test_secure_setup.py` has certificates.
        if name not in ("alluxio_problem", "alluxio_certificate_expiry_timestamp_seconds"):
            wait_until(partial(ask, name + selector), TIMEOUT_S, f"a value of {name}{selector}")


def test_an_alert_fires_for_a_problem_of_the_doctor_and_ends_with_it(watched: tuple[Cluster, Ask]) -> None:
    """A lost file has to reach the operator, and a healthy cluster must not."""
    cluster, ask = watched

    def firing() -> set[tuple[str, str]]:
        # The disk of this machine may really be slow, or almost full.
        series = ask('ALERTS{alertstate="firing",alertname!="AlluxioJournalSlow",kind!~".*-disk-low"}')
        return {(each["metric"]["alertname"], each["metric"].get("kind", "")) for each in series}

    wait_until(lambda: not firing(), TIMEOUT_S, "no alert")
    with cluster.file_system() as files:
        files.write_bytes("/only-copy", b"x", write_type="MUST_CACHE")
    cluster.worker.kill()
    expected = {("AlluxioServerDown", ""), ("AlluxioError", "lost-files"), ("AlluxioWarning", "silent-workers")}
    expected.add(("AlluxioError", "no-workers"))
    wait_until(lambda: firing() == expected, 2 * TIMEOUT_S, "the alerts of a dead worker")
    problems = json.loads(cluster.alluxio("info", "doctor", "problems", "--json").stdout)["problems"]
    assert {each["kind"] for each in problems} == {each["metric"]["kind"] for each in ask("alluxio_problem")}
    cluster.worker.start()
    wait_until(lambda: not firing(), TIMEOUT_S, "the end of the alerts")
