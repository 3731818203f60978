"""The alert rules under `promtool`, as a file and from the chart. `e2e/monitoring/test_dashboard.py` sees them fire."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml

from pyalluxio.obs.known_metrics import known
from tests.peer import helm
from tests.support import alerts
from tests.support.chart import LEAST

pytestmark = pytest.mark.skipif(
    not shutil.which("promtool") and not os.environ.get("CI"), reason="needs Debian's package prometheus"
)

# Series have one value a minute: `1x5` is six times 1, `_` a gap. `@a` stands for the labels of the server a.
SERVES, LOST = "alluxio_master_is_serving{@%s}", 'alluxio_problem{@%s,kind="lost-files",severity="error"}'
EXPIRY, DAY_S = 'alluxio_certificate_expiry_timestamp_seconds{@a,certificate="own"}', 86_400
FSYNC, BACKUPS = 'alluxio_journal_fsync_seconds_bucket{@a,le="%s"}', 'alluxio_backups_total{@a,result="%s"}'
EXPIRES = 'alluxio_problem{@a,kind="certificate-expires",severity="warning"}'
LAG = 'alluxio_journal_member_lag_entries{@a,member="b"}'
HEALTHY = {
    SERVES % "a": "1x30",
    SERVES % "b": "0x30",
    "up{@a}": "1x30",
    LAG: "90000x30",
    FSYNC % 0.1: "0+995x30",
    FSYNC % 1.0: "0+1000x30",
    FSYNC % "+Inf": "0+1000x30",
    BACKUPS % "Completed": "0+1x30",
    BACKUPS % "Failed": "1x30",
    EXPIRY: f"{15 * DAY_S}x30",
    'alluxio_master_is_serving{job="other",namespace="data",pod="other-master-0"}': "1x30",
    'up{job="other",namespace="other",pod="alluxio-master-0"}': "0x30",
}
# The changes to a healthy cluster, the first minute in which alerts fire, and their names and severities.
CASES: dict[str, tuple[dict[str, str], int, list[str]]] = {
    "healthy": ({}, 30, []),
    "a fail-over": ({SERVES % "a": "1 0x29", SERVES % "b": "0 0 1x28"}, 30, []),
    "a worker restarts": ({LOST % "a": "1x3 stale", "up{@a}": "0x3 1x26"}, 30, []),
    "a standby is cut off": ({'alluxio_problem{@b,kind="no-leader",severity="error"}': "1x30"}, 30, []),
    "no majority": ({SERVES % "a": "1 0x29"}, 2, ["NoLeader critical"]),
    "all masters are gone": ({SERVES % "a": "1 stale", SERVES % "b": "0 stale"}, 2, ["NoLeader critical"]),
    "an error under two leaders": ({LOST % "a": "1 1 stale", LOST % "b": "_ _ 1x28"}, 5, ["Error critical"]),
    "a warning": ({'alluxio_problem{@a,kind="lost-workers",severity="warning"}': "1x30"}, 15, ["Warning warning"]),
    "a dead server": ({"up{@a}": "0x30"}, 5, ["ServerDown warning"]),
    "a slow standby": ({LAG: "110000x30"}, 5, ["MasterLags warning"]),
    "a slow disk": ({FSYNC % 0.1: "0+980x30"}, 16, ["JournalSlow warning"]),
    "a failed backup": ({BACKUPS % "Failed": "0 0 1x28"}, 2, ["BackupFailed warning"]),
    "13 days left": ({EXPIRY: f"{13 * DAY_S}x30", EXPIRES: "1x30"}, 15, ["CertificateExpires warning"]),
    "a day left": ({EXPIRY: f"{DAY_S}x30"}, 15, ["CertificateExpires warning", "CertificateExpires critical"]),
}


def promtool(*words: str | Path) -> None:
    done = subprocess.run(["promtool", *words], capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def check_cases(rules: Path, target: str, folder: Path) -> None:
    """Run all cases, with servers that have the labels `target`."""

    def fired_until(minute: int, expected: list[str]) -> dict[str, Any]:
        labels = [f'{{alertname="Alluxio{name}",severity="{severity}"}}' for name, severity in map(str.split, expected)]
        return {
            "expr": 'count by (alertname, severity) (max_over_time(ALERTS{alertstate="firing"}[1h]))',
            "eval_time": f"{minute}m",
            "exp_samples": [{"labels": each, "value": 1} for each in labels],
        }

    tests = [
        {
            "name": name,
            "interval": "1m",
            "input_series": [
                {"series": re.sub(r"@(\w)", rf'{target},instance="\1"', series), "values": values}
                for series, values in (HEALTHY | changes).items()
            ],
            "promql_expr_test": [fired_until(minute - 1, []), fired_until(minute, expected)],
        }
        for name, (changes, minute, expected) in CASES.items()
    ]
    (folder / "tests.yaml").write_text(yaml.safe_dump({"rule_files": [str(rules)], "tests": tests}))
    promtool("check", "rules", "--lint-fatal", rules)
    promtool("test", "rules", folder / "tests.yaml")


def test_each_rule_fires_when_it_should_and_not_before(tmp_path: Path) -> None:
    """A restart must wake no operator, and a cluster that has vanished must."""
    check_cases(alerts.FILE, 'job="alluxio-masters"', tmp_path)
    tested = {f"Alluxio{each}" for _, _, expected in CASES.values() for each in expected}
    assert tested == {f"{rule['alert']} {rule['labels']['severity']}" for rule in alerts.rules()}


@helm.needs("helm")
@pytest.mark.parametrize("selector", ["", 'team="a: b"'])
def test_the_chart_has_the_same_rules_for_its_own_pods(selector: str, tmp_path: Path) -> None:
    """The leader of another release must not hide that this one has none."""
    values = {"enabled": True, "labels": {"release": "prometheus"}, "selector": selector}
    rule = helm.render({**LEAST, "metrics": {"alerts": values}})["PrometheusRule/alluxio-alerts"]
    assert rule["metadata"]["labels"]["release"] == "prometheus"
    for rendered, source in zip(rule["spec"]["groups"][0]["rules"], alerts.rules(), strict=True):
        assert rendered["labels"] == source["labels"] | {"namespace": "data", "alluxio_cluster": "alluxio"}
        assert rendered["annotations"] == source["annotations"]
    (tmp_path / "rules.yaml").write_text(yaml.safe_dump(rule["spec"]))
    check_cases(tmp_path / "rules.yaml", selector or 'namespace="data",pod="alluxio-master-0"', tmp_path)


def test_rules_name_only_metrics_and_labels_that_exist() -> None:
    """`e2e/monitoring/test_watching.py` shows that the servers export all metrics of that table."""
    for rule, (name, selector) in zip(alerts.rules(), alerts.selectors(), strict=True):
        metric = known(name.removesuffix("_bucket"))
        assert metric is not None or name == "up", name
        labels = re.findall(r"(\w+)!?=", selector) + re.findall(r"(?:\$labels\.|by \()(\w+)", str(rule))
        assert set(labels) <= {"job", "instance", *(metric.labels if metric else ())}, name
