"""The dashboard and the alarms of the documentation, asked of a real Prometheus that watches a real cluster."""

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
from pathlib import Path
from typing import Any

import pytest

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
def ask(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Ask]:
    """Return what asks a Prometheus that has scraped a cluster at work, twice at least."""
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
        settings.write_text(json.dumps({"global": {"scrape_interval": "1s"}, "scrape_configs": jobs}))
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
            yield query
        finally:
            print((folder / "prometheus.log").read_text()[-3000:])
            process.kill()
            process.wait(TIMEOUT_S)
            worker.kill()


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


def test_alarms_of_the_documentation(ask: Ask) -> None:
    """They are copied as they are: each must be understood, know its metric, and be quiet on a healthy cluster."""
    page = (ROOT / "docs/operate/watching.md").read_text()
    rows = re.findall(r"^\| `([^`]+)`(?: for (\d+) min)? \| ", page, re.MULTILINE)
    alarms = [(text, 60 * int(minutes or 0)) for text, minutes in rows if re.search(r" (<|>|==) ", text)]
    assert len(alarms) >= 6
    for text, lasts_s in alarms:
        if "fsync" in text:
            ask(text)  # the disk of this machine may be as slow as the alarm says
        else:
            wait_until(lambda text=text: ask(text) == [], lasts_s, f"quiet of {text}")  # type: ignore[misc]
        metric = re.split(r" (?:<|>|==) ", text)[0]
        wait_until(lambda metric=metric: ask(metric), TIMEOUT_S, f"a value of {metric}")  # type: ignore[misc]
