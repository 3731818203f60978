"""Tests that mount file systems, each in a process and mount namespace of its own: nothing is mounted elsewhere."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

UNSHARE = ("unshare", "--user", "--map-root-user", "--mount")
TIMEOUT_S = 180.0


def _may_mount() -> bool:
    try:
        return subprocess.run([*UNSHARE, "true"], capture_output=True, timeout=10, check=False).returncode == 0
    except OSError:
        return False


needs_mounts = pytest.mark.skipif(not _may_mount(), reason="user and mount namespaces are not available")


def mount(folder: Path, size: str) -> None:
    """Mount an empty file system of this size, in memory."""
    command = ["mount", "-t", "tmpfs", "-o", f"size={size}", "under-storage", str(folder)]
    subprocess.run(command, check=True, timeout=10)


def call(function: Callable[[Path], None], folder: Path) -> None:
    """Call a function of a test module where it may mount. Raises AssertionError, with its output, if it fails."""
    program = (
        f"from pathlib import Path; import {function.__module__} as it; it.{function.__name__}(Path({str(folder)!r}))"
    )
    command = [*UNSHARE, sys.executable, "-c", program]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert ended.returncode == 0, f"{ended.stdout}\n{ended.stderr}"
