"""How a started process reports to its starter that it serves, or why it does not.

The starter names a file in the environment (`PYALLUXIO_READY_FILE`). The process writes it once, atomically: when it
serves (a worker: when it is registered), `{"pid": 1, "start_ticks": 2, "version": "0.1.0", "rpc": …, "web": …,
"journal": …}`; when it cannot, `error`, a sentence, and `kind`, its class, in place of the addresses. Process id and
start time together identify a process until the host restarts, so a file left by a crash is never attributed to a new
process with the same id. The version is that of the running program; the disk may have a newer one.
"""

from __future__ import annotations

import contextlib
import json
import os
from pathlib import Path
from typing import Any

from pyalluxio import __version__
from pyalluxio.processes.local import proc

READY_FILE_VARIABLE = "PYALLUXIO_READY_FILE"
# The serving processes of a worker have this one instead, with the id of its main process. The further workers of a
# large host have both, with the id of the first one.
SERVES_FOR_VARIABLE = "PYALLUXIO_SERVES_FOR"


def announce(**facts: object) -> None:
    """Notify the starter, if there is one, that this process serves now.

    `facts` are addresses and folders by name (`rpc="127.0.0.1:19998", web=…, journal=…`); None is left out.
    """
    _write({name: _plain(value) for name, value in facts.items() if value is not None})


def failed(reason: str, kind: str = "") -> None:
    """Notify the starter, if there is one, why this process ends instead of serving; `kind` is the error's class."""
    # Best effort: the sentence is in the process's output as well, and the exit code says the rest.
    with contextlib.suppress(OSError):
        _write({"error": reason, "kind": kind})


def read(path: Path) -> dict[str, Any] | None:
    """Return the report of the process, None before it exists. Files are replaced atomically."""
    try:
        content = json.loads(path.read_text())
    except (FileNotFoundError, ValueError):
        return None
    return content if isinstance(content, dict) else None


def _plain(value: object) -> object:
    return value if isinstance(value, int) else str(value)


def _write(content: dict[str, object]) -> None:
    name = os.environ.get(READY_FILE_VARIABLE)
    if not name:
        return
    path = Path(name)
    pid = os.getpid()
    temporary = path.with_name(f"{path.name}.{pid}")
    identity = {"pid": pid, "start_ticks": proc.start_ticks(pid), "version": __version__}
    temporary.write_text(json.dumps({**identity, **content}))
    temporary.replace(path)
