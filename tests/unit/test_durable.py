"""Files that are replaced durably: at no step may a power cut leave a part of one."""

from __future__ import annotations

import errno
import os
from pathlib import Path

import pytest

from pyalluxio.runtime.durable import replace_file


def test_the_content_is_synced_before_the_rename_and_the_folder_after_it(tmp_path, monkeypatch) -> None:
    """In any other order, a master could find its vote empty or forgotten."""
    file, syncs = tmp_path / "vote", []
    file.write_bytes(b"old")

    def note(descriptor: int) -> None:
        synced = Path(f"/proc/self/fd/{descriptor}").readlink()
        syncs.append((synced, synced.is_file() and synced.read_bytes(), file.read_bytes()))

    monkeypatch.setattr(os, "fsync", note)
    replace_file(file, b"new")
    assert syncs == [(tmp_path / "vote.new", b"new", b"old"), (tmp_path, False, b"new")]


def test_a_failure_leaves_the_old_file_alone(tmp_path, monkeypatch) -> None:
    def refuse(descriptor: int) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    (file := tmp_path / "vote").write_bytes(b"old")
    monkeypatch.setattr(os, "fsync", refuse)
    with pytest.raises(OSError, match="No space"):
        replace_file(file, b"new")
    assert [(each, each.read_bytes()) for each in tmp_path.iterdir()] == [(file, b"old")]


def test_a_secret_is_never_open_to_others(tmp_path, monkeypatch) -> None:
    """Neither through the draft of an interrupted attempt, nor before it has its mode."""
    (other := tmp_path / "other").write_bytes(b"")
    (tmp_path / "key.new").symlink_to(other)
    modes, fchmod = [], os.fchmod
    monkeypatch.setattr(os, "fchmod", lambda at, mode: modes.append(os.fstat(at).st_mode & 0o777) or fchmod(at, mode))
    replace_file(file := tmp_path / "key", b"secret", mode=0o640)
    assert (modes, file.stat().st_mode & 0o777) == ([0o600], 0o640)
    assert (file.read_bytes(), other.read_bytes()) == (b"secret", b"")
