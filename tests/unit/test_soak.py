"""The soak's own judgement: it must excuse only what Guarantees names, and tell a leak from a cache that fills."""

from __future__ import annotations

import pytest

from tests.support.soak.errors import BUCKET, MASTER, MOUNT, WORKER, Event
from tests.support.soak.resources import Use, excesses


@pytest.mark.parametrize(
    ("failing", "error", "is_allowed"),
    [
        (WORKER, ("c1", "mount", "write", "EIO"), True),
        (WORKER, ("c1", "mount", "read", "EIO"), False),
        (WORKER, ("c1", "python", "rename", "UNAVAILABLE"), False),
        (MASTER, ("c1", "python", "write", "UNAVAILABLE"), False),
        (MOUNT, ("g1", "mount", "write", "EIO"), True),
        (MOUNT, ("c1", "mount", "write", "EIO"), False),
        (BUCKET, ("c1", "endpoint", "read", "503"), True),
        (WORKER, ("c1", "endpoint", "write", "unanswered"), False),
        (WORKER, ("c1", "mount", "count", "ESTALE"), False),
        (BUCKET, ("c1", "mount", "names", "ENOENT"), False),
    ],
)
def test_an_event_explains_only_its_own_errors(failing, error, is_allowed):
    assert Event("", "g1", (failing,), 0.0).explains(*error) == is_allowed


def test_steady_growth_is_a_finding_and_a_plateau_is_none():
    uses = [Use(memory_mb=min(80 + n, 300), descriptors=40 + n // 10, threads=12, logged_kb=1) for n in range(720)]
    assert [phrase.split()[:2] for phrase in excesses(uses)] == [["descriptors", "grew"]] * 2  # also in its later half
    assert "memory_mb grew" in next(excesses([Use(max(100, 2 * n - 620), 40, 12, 1) for n in range(720)]))
    assert next(excesses([Use(100, 40, 12, 1900)] * 720)) == "logged_kb stayed at 1900"
    assert list(excesses([Use(80, 40, 900, 0)])) == ["threads reached 900"]
