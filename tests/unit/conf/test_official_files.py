"""People who bring the whole `conf/` of an official installation learn which files have no effect."""

from __future__ import annotations

from pathlib import Path

import pytest

from pyalluxio.conf import validate
from tests.support.configuration import conf_of


def warnings(folder: Path) -> list[str]:
    conf = conf_of({"alluxio.conf.dir": str(folder)}, role="master")
    problems = validate.problems(conf)
    assert not [problem for problem in problems if problem.is_error]
    return [str(problem) for problem in problems]


def test_metrics_that_are_sent_nowhere_are_named(tmp_path: Path) -> None:
    """Graphs that stay empty are noticed when they are needed."""
    file = tmp_path / "metrics.properties"
    file.write_text(
        "*.sink.graphite.class=alluxio.metrics.sink.GraphiteSink\nsink.graphite.host=g1\n"
        "sink.csv.class=alluxio.metrics.sink.CsvSink\nsink.prometheus.class=alluxio.metrics.sink.PrometheusMetricsServlet\n"
    )
    (warning,) = warnings(tmp_path)
    assert warning.startswith(f"{file}: Metrics are not sent to the sinks of this file (graphite, csv).")
    assert "/metrics" in warning


@pytest.mark.parametrize(
    "text", ["", "# sink.csv.class=x", "sink.p.class=alluxio.metrics.sink.PrometheusMetricsServlet"]
)
def test_metrics_that_are_served_are_no_matter(tmp_path: Path, text: str) -> None:
    """The template of 2.9 has comments only, and its servlets answer here as well."""
    (tmp_path / "metrics.properties").write_text(text)
    assert warnings(tmp_path) == []


def test_levels_of_log4j_are_elsewhere(tmp_path: Path) -> None:
    """A level set in a file without effect is noticed during an incident."""
    (tmp_path / "log4j.properties").write_text("log4j.rootLogger=DEBUG")
    (warning,) = warnings(tmp_path)
    assert "log4j.properties: This file has no effect here. Set the levels of logs in log.properties" in warning
