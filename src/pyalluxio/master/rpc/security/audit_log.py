"""`master_audit.log`: one line per call that accesses the namespace, written outside the event loop.

A call only begins if it can be recorded: if the disk does not keep up, calls wait for space in the queue, and are
refused after a while. Files rotate like those of 2.9.
"""

from __future__ import annotations

import asyncio
import logging
import logging.handlers
import threading
import time
from pathlib import Path
from queue import Queue

from pyalluxio.conf import Configuration
from pyalluxio.errors import Unavailable

log = logging.getLogger(__name__)

ENABLED = "alluxio.master.audit.logging.enabled"
FILE_NAME = "master_audit.log"
FILE_SIZE_MAX_BYTES = 10 << 20
FILE_COUNT_MAX = 100
ROOM_WAIT_S = 30.0
POLL_S = 0.01
STOP_WAIT_S = 5.0


class AuditLog:
    """The file and its queue; used from one event loop."""

    def __init__(self, path: Path, capacity: int, room_wait_s: float = ROOM_WAIT_S) -> None:
        self._path = path
        self._capacity = capacity
        self._room_wait_s = room_wait_s
        # Bounded by `room`: calls that have begun can always be recorded.
        self._queue: Queue[tuple[float, str] | None] = Queue()
        self._file = _File(path)
        self._thread = threading.Thread(target=self._write, name="audit-log", daemon=True)
        self._thread.start()

    @classmethod
    def of(cls, conf: Configuration) -> AuditLog | None:
        """Return the audit log, None if the properties disable it."""
        if not conf.boolean(ENABLED):
            return None
        folder = Path(conf.text("alluxio.logs.dir"))
        folder.mkdir(parents=True, exist_ok=True)
        return cls(folder / FILE_NAME, conf.integer("alluxio.master.audit.logging.queue.capacity"))

    def __len__(self) -> int:
        """Return how many records wait for the disk."""
        return self._queue.qsize()

    def has_room(self) -> bool:
        return self._queue.qsize() < self._capacity

    async def room(self) -> None:
        """Wait until one more call can be recorded.

        Raises:   Unavailable: the disk has accepted no data for too long.
        """
        ends_s = time.monotonic() + self._room_wait_s
        while not self.has_room():
            if time.monotonic() >= ends_s:
                raise Unavailable(
                    f"{self._capacity} records wait to be written to {self._path}, whose disk does not keep up, and "
                    f"calls that cannot be recorded are refused. Check the disk, or set {ENABLED}=false."
                )
            await asyncio.sleep(POLL_S)

    def record(self, text: str) -> None:
        self._queue.put_nowait((time.time(), text))

    def close(self) -> None:
        """Write all queued records, for at most a few seconds."""
        self._queue.put_nowait(None)
        self._thread.join(STOP_WAIT_S)

    def _write(self) -> None:
        while (waiting := self._queue.get()) is not None:
            written_s, text = waiting
            moment = f"{time.strftime('%Y-%m-%d %H:%M:%S', time.localtime(written_s))},{int(written_s % 1 * 1000):03d}"
            self._file.emit(logging.makeLogRecord({"msg": f"{moment} INFO  AUDIT_LOG - {text}"}))
        self._file.close()


class _File(logging.handlers.RotatingFileHandler):
    """A file that rotates; each failure to write it is reported in the master's own log."""

    def __init__(self, path: Path) -> None:
        super().__init__(path, maxBytes=FILE_SIZE_MAX_BYTES, backupCount=FILE_COUNT_MAX, encoding="utf-8", delay=True)
        self._warned_s = float("-inf")

    def handleError(self, record: logging.LogRecord) -> None:  # noqa: N802 - logging's name
        if time.monotonic() - self._warned_s > 60:
            self._warned_s = time.monotonic()
            log.exception("A record of the audit log was lost: %s cannot be written.", self.baseFilename)
