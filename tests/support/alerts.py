"""The alert rules that the project ships."""

from __future__ import annotations

import re
from typing import Any

import yaml

from tests.peer.helm import CHART

FILE = CHART / "files/alerts.yaml"


def rules() -> list[dict[str, Any]]:
    return [rule for group in yaml.safe_load(FILE.read_text())["groups"] for rule in group["rules"]]


def selectors() -> list[tuple[str, str]]:
    """Return the metric of each rule, and its matchers in braces."""
    found = [each for rule in rules() for each in re.findall(r"(\w+)(\{[^}]*\})", rule["expr"])]
    assert len(found) == len(rules())
    return found
