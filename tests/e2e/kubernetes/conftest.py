"""A test that fails on the node of a fixture shows its pods, events and logs."""

from __future__ import annotations

from collections.abc import Generator

import pytest

from tests.support.hosts.kubernetes.node import Node


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed and Node.current is not None:
        report.sections.append(("the Kubernetes node", Node.current.report()))
    return report
