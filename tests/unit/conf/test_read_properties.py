"""The page of properties says of each whether anything reads it."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from pyalluxio.conf import TABLE

ROOT = Path(__file__).resolve().parents[3]
KEY = "alluxio.worker.tieredstore.level0.alias"


@pytest.mark.parametrize(
    ("code", "is_read"),
    [
        (f'conf.text("{KEY}")', True),
        ('conf.text(f"alluxio.worker.tieredstore.level{level}.alias")', True),
        ('prefix = f"alluxio.worker.tieredstore.level{level}"\nconf.text(f"{prefix}.alias")', True),
        ('prefix = "alluxio.worker.tieredstore.level0."\nconf.text(prefix + "alias")', True),
        (f'raise ValueError("{KEY} is wrong")', False),
        ('conf.text(f"alluxio.worker.tieredstore.level{level}.quota")', False),
    ],
)
def test_a_key_is_read(code: str, is_read: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "path", [str(ROOT / "tools"), *sys.path])
    from read_properties import read_properties

    (tmp_path / "module.py").write_text(code)
    assert read_properties([KEY], tmp_path) == ({KEY} if is_read else set())


def test_the_table_knows_what_has_no_effect(monkeypatch: pytest.MonkeyPatch) -> None:
    """Messages advise properties by this column; advice that changes nothing costs an evening."""
    monkeypatch.setattr(sys, "path", [str(ROOT / "tools"), *sys.path])
    from read_properties import read_properties

    read = read_properties(TABLE.names)
    without_effect = {prop.name for prop in TABLE if not prop.has_effect}
    assert not without_effect & read
    # What clients may read, official ones do; the rest is for servers.
    assert {prop.name for prop in TABLE if prop.scope not in ("ALL", "CLIENT")} - read <= without_effect
    assert {prop.name for prop in TABLE if "java-only" in prop.flags} == set(TABLE.names) - read - without_effect
