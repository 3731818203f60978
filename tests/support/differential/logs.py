"""A logger on each mount appends to one file, which all clients rotate. No call may fail, and no line may be lost."""

from __future__ import annotations

import contextlib
import itertools
import os
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from io import FileIO

from tests.support.differential.programs import MOUNTS, Group, Step
from tests.support.differential.site import Allowed, Place, files_in, outcome

LOG = "job.log"
BURST_LINES_MAX = 2000


class Logs:
    def __init__(self, place: Place, group: Group, files: contextlib.ExitStack) -> None:
        self._place, self._group, self._files = place, group, files
        self._loggers: dict[str, tuple[FileIO, FileIO]] = {}  # by mount, with the reference
        self._numbers = itertools.count()
        self._unstored: dict[str, list[bytes]] = {mount: [] for mount in MOUNTS}
        self._optional: set[bytes] = set()  # lines that may have been stored before or after a truncation
        self._adrift: set[str] = set()  # the loggers whose file was replaced or deleted
        self._anywhere: set[bytes] = set()  # their lines, which go to the file that has the name
        self._compressed: dict[str, bytes] = {}

    def run(self) -> None:
        place = self._place
        for step in self._group.steps:
            place.compare(step.call, outcome(self._run_step, step), None, step)
        place.compare("close", outcome(self._files.close), None, "the end")
        actual = {name: (data or b"").splitlines() for name, data in place.stored().items()}
        actual |= {name: data.splitlines() + actual.get(name, []) for name, data in self._compressed.items()}
        expected = {name: (data or b"").splitlines() for name, data in files_in(place.local).items()}
        counts, due = Counter(itertools.chain(*actual.values())), {*itertools.chain(*expected.values())}
        for line in sorted(counts.keys() | due):
            is_due = line in counts if line in self._optional else line in due
            place.compare("lines", counts[line] and line * counts[line], is_due and line, "the end")
        for name, lines in actual.items():
            misplaced = {*lines} - {*expected.get(name, ())} - self._optional - self._anywhere
            place.compare("place of lines", misplaced, set(), name)
            for mount in MOUNTS:
                own = [line for line in lines if line.startswith(mount.encode())]
                place.compare("order of lines", own, sorted(own), name)

    def _run_step(self, step: Step) -> None:
        place, client, log = self._place, step.client, self._place.local / LOG
        if step.call in ("line", "sync", "reopen") or not log.exists():
            self._log(step)
        elif step.call in ("rotate", "rotate_and_create", "compress"):
            with self._while_others_store(step):
                place.rename(client, LOG, rotated := f"{LOG}.{step.number}")
            if step.call == "compress":  # by a client without a logger: on its own mount, the lines would vanish
                self._cast_adrift()
                self._compressed[rotated] = self._take(rotated)
            log.rename(log.with_name(rotated))
            if step.call == "rotate_and_create":
                place.append(client, LOG, b"")
                log.touch()
        elif step.call in ("delete", "replace"):
            self._remove(step)
        else:
            with self._while_others_store(step):
                self._empty(step)
            self._note_emptied(client)

    @contextlib.contextmanager
    def _while_others_store(self, step: Step) -> Iterator[None]:
        """Let every second rotation race with the loggers of the other mounts."""

        def store(mount: str) -> None:
            for _ in range(2):
                self._write_line(mount)
                os.fsync(self._loggers[mount][0])

        others = [mount for mount in self._loggers if mount != step.client and step.number % 2]
        with ThreadPoolExecutor(len(MOUNTS)) as threads:
            results = [threads.submit(outcome, store, mount) for mount in others]
            yield
        for result in results:
            self._place.compare("racing sync", result.result(), None, step)

    def _remove(self, step: Step) -> None:
        """Delete the file at the log's name, or rename an empty one onto it."""
        place, log = self._place, self._place.local / LOG
        client = step.client if step.client in MOUNTS else "python"
        if self._has_log(client) and client not in self._adrift:  # its lines would vanish, so it first gets rotated
            self._run_step(step._replace(client="python", call="rotate_and_create"))
        if step.call == "delete":
            place.unlink(client, LOG)
        else:
            place.write(client, "next", b"")
            place.rename(client, "next", LOG)
        self._cast_adrift()
        self._note_emptied(client)
        log.rename(log.with_name(f"removed.{step.number}"))  # it collects the lines that are still due
        if step.call == "replace":
            log.touch()

    def _take(self, name: str) -> bytes:
        """Read and delete a file. Unlike `gzip`, lose no line that is stored in between."""
        fs, path = self._place.site.fs, f"{self._place.path}/{name}"
        for _ in range(len(MOUNTS) + 1):
            file_id, data = fs.get_status(path).file_id, outcome(fs.read_bytes, path)
            if isinstance(data, bytes) and outcome(lambda known=file_id: fs.delete(path, file_id=known)) is None:
                return data
        raise AssertionError(f"{path} keeps changing")

    def _log(self, step: Step) -> None:
        client = step.client
        if client not in MOUNTS:
            self._place.append(client, LOG, line := b"%s %06d\n" % (client.encode(), next(self._numbers)))
            with (self._place.local / LOG).open("ab") as file:
                file.write(line)
            return
        if step.call == "reopen" or client not in self._loggers:
            self._reopen(client)
        self._write_line(client, min(step.size, 5000))
        if step.call == "sync":
            os.fsync(self._loggers[client][0])
            self._unstored[client].clear()

    def _reopen(self, mount: str) -> None:
        """As nginx does, open the new file before closing the old one."""
        former, folders = self._loggers.get(mount, ()), (self._place.on(mount), self._place.local)
        actual, local = (self._files.enter_context(FileIO(folder / LOG, "a")) for folder in folders)
        self._loggers[mount] = actual, local
        for file in former:
            file.close()
        self._adrift.discard(mount)

    def _write_line(self, mount: str, size: int = 0) -> None:
        line = (b"%s %06d" % (mount.encode(), next(self._numbers))).ljust(size, b".")
        for file in self._loggers[mount]:
            file.write(line + b"\n")
        self._unstored[mount].append(line)
        if mount in self._adrift:
            self._anywhere.add(line)

    def _has_log(self, mount: str) -> bool:
        """Return whether a mount's logger has the file that is at the log's name."""
        status = (self._place.local / LOG).stat()
        return mount in self._loggers and os.path.samestat(status, os.fstat(self._loggers[mount][1].fileno()))

    def _cast_adrift(self) -> None:
        for mount in filter(self._has_log, MOUNTS):
            self._place.allow(Allowed.LOGS)
            self._adrift.add(mount)
            self._anywhere.update(self._unstored[mount])

    def _empty(self, step: Step) -> None:
        place, client = self._place, step.client
        has_log = self._has_log(client) and client not in self._adrift
        if step.call == "burst" and has_log:
            with ThreadPoolExecutor(1) as thread:
                emptied = thread.submit(place.write, client, LOG, b"")
                for _ in itertools.takewhile(lambda _: not emptied.done(), range(BURST_LINES_MAX)):
                    self._write_line(client)
                emptied.result()
        elif step.call == "ftruncate" and has_log:
            self._loggers[client][0].truncate(0)
        elif step.call == "truncate" and client in MOUNTS:
            os.truncate(place.on(client) / LOG, 0)
        else:
            place.write(client, LOG, b"")

    def _note_emptied(self, client: str) -> None:
        place = self._place
        if client not in MOUNTS:
            self._cast_adrift()
        place.allow(Allowed.UNSTORED)
        self._optional.update(self._anywhere, *(self._unstored[mount] for mount in filter(self._has_log, MOUNTS)))
        os.truncate(place.local / LOG, 0)
