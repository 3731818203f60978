"""Several machines that see one folder; `tests/e2e/install/test_sharing_events.py` has real ones."""

from __future__ import annotations

import socket
from pathlib import Path

import pytest

from pyalluxio.errors import FailedPrecondition
from pyalluxio.processes.local import folder_claim
from pyalluxio.processes.up import host_cache
from pyalluxio.processes.up.host_cache import HostCache


@pytest.mark.parametrize("other", [1, 4, 6, 1 << 32])
def test_a_folder_is_used_by_one_machine_at_a_time(other: int, tmp_path: Path, monkeypatch) -> None:
    """The second one would start servers on the same journal, or delete it. A new container has to get it, though."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setattr(folder_claim, "_own_offset", lambda: 5)
    first = host_cache.default_folder()
    with host_cache.claimed(first):
        with HostCache.locked(first, print) as cache:
            cache.save()
        assert host_cache.default_folder() == first
        monkeypatch.setattr(folder_claim, "_own_offset", lambda: other)
        assert host_cache.default_folder() == first.with_name(f"up-{socket.gethostname()}")
        with pytest.raises(FailedPrecondition, match="Another host runs"), HostCache.locked(first, print):
            pass
    assert host_cache.default_folder() == first
    assert not HostCache.at(first, print).why_foreign()


def test_a_folder_with_other_files_gets_no_lock_file(tmp_path: Path) -> None:
    (tmp_path / "thesis").touch()
    with HostCache.locked(tmp_path, print):
        assert [each.name for each in tmp_path.iterdir()] == ["thesis"]
