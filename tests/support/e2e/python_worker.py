"""One of our workers under an official master."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import urllib.request
from pathlib import Path
from typing import Any

from tests.peer import official
from tests.support.ports import free_port
from tests.support.waiting import wait_until

READY_TIMEOUT_S = 60.0


class PythonWorker:
    """A worker process that can be killed and started again on the same ports and directory."""

    def __init__(self, folder: Path, master: official.OfficialMaster) -> None:
        self.folder = folder
        self.web_port = free_port()
        self.tier = folder / "tier"
        self._properties = {
            **master.properties,
            "alluxio.home": str(folder),
            "alluxio.worker.hostname": "127.0.0.1",
            "alluxio.worker.rpc.port": str(free_port()),
            "alluxio.worker.web.port": str(self.web_port),
            "alluxio.worker.tieredstore.level0.dirs.path": str(self.tier),
            "alluxio.worker.ramdisk.size": "400MB",
        }
        self._process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        options = [f"-D{name}={value}" for name, value in self._properties.items()]
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("ALLUXIO_")}
        self._process = subprocess.Popen(
            [sys.executable, "-P", "-m", "pyalluxio", "process", "run", "worker", *options], env=inherited
        )
        process = self._process
        wait_until(
            lambda: self.info().get("isRegistered") or process.poll() is not None,
            READY_TIMEOUT_S,
            "the worker being registered",
        )
        assert process.poll() is None, "the worker ended instead of registering"

    def info(self) -> dict[str, Any]:
        """Return what the worker says of itself; nothing while it does not answer."""
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.web_port}/api/v1/worker/info", timeout=60) as answer:
                found: dict[str, Any] = json.load(answer)
                return found
        except OSError:
            return {}

    def end(self, number: signal.Signals) -> int:
        assert self._process is not None
        self._process.send_signal(number)
        return self._process.wait(20)
