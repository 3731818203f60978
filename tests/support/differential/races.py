"""All clients work at once. The results must be those of the local folder for some order of the calls.

Each kind of call has its own files, so that the possible results are easy to tell: one creation of a name succeeds, all
appends and increments count, and a rewritten file is one client's last version. A mode stays with its file.
"""

from __future__ import annotations

import contextlib
import os
from concurrent.futures import ThreadPoolExecutor
from io import FileIO
from pathlib import Path

from tests.support.differential.programs import CLIENTS, MOUNTS, Group, Step
from tests.support.differential.site import Allowed, Place, outcome
from tests.support.differential.turns import content, lock

_REPLACING = ("write", "publish")
_PRIVATE = 0o600


def _name(step: Step) -> str:
    return step.name if step.call in (*_REPLACING, "read") else f"{step.call}-{step.name}"


def _line(step: Step) -> bytes:
    return b"%d %s\n" % (step.number, step.data[:70_000])


class Races:
    def __init__(self, place: Place, group: Group, files: contextlib.ExitStack) -> None:
        self._place, self._group = place, group

    def run(self) -> None:
        place, steps = self._place, self._group.steps
        with ThreadPoolExecutor(len(CLIENTS)) as threads:
            results = {step: result for part in threads.map(self._run_client, CLIENTS) for step, result in part}
        for step in steps:
            if step.call == "read":
                self._check_read(step, results[step])
            elif step.call == "chmod":
                place.compare("racing chmod", results[step], oct(_PRIVATE), step)
        for name in sorted({_name(step) for step in steps if step.call not in ("read", "chmod")}):
            self._check_changes(name, {step: results[step] for step in steps if _name(step) == name})
        place.compare_trees()

    def _run_client(self, client: str) -> list[tuple[Step, object]]:
        return [(step, outcome(self._run_step, step)) for step in self._group.steps if step.client == client]

    def _run_step(self, step: Step) -> object:
        place, client, name = self._place, step.client, _name(step)
        match step.call:
            case "read":
                return place.read(client, name)
            case "write" | "create":
                place.write(client, name, _line(step), is_exclusive=step.call == "create")
            case "publish":
                place.write(client, f"new{step.number}", _line(step))
                place.rename(client, f"new{step.number}", name)
            case "append":
                place.append(client, name, _line(step))
            case "chmod":
                return self._chmod_during_replacement(step)
            case _:
                self._run_in(place.on(client if client in MOUNTS else "A"), step)
        return None

    def _chmod_during_replacement(self, step: Step) -> str:
        """Change the mode of an open file until a private one has taken its name; return the mode of that one."""
        place, fs, name = self._place, self._place.site.fs, f"chmod{step.number}"
        path, mode = f"{place.path}/{name}", 0o666
        fs.write_bytes(path, b"old")
        fs.write_bytes(f"{path}.next", b"private", mode=_PRIVATE)
        folder = place.on(step.client if step.client in MOUNTS else "A")
        with FileIO(folder / name) as file, ThreadPoolExecutor(1) as thread:
            replacement = thread.submit(fs.replace, f"{path}.next", path)
            while not replacement.done():
                if (result := outcome(os.fchmod, file.fileno(), mode := mode ^ 1)) == "ESTALE":
                    place.allow(Allowed.VERSION)
                    break
                place.compare("fchmod", result, None, step)
            replacement.result()
        mode = fs.get_status(path).mode
        fs.delete(path)
        return oct(mode)

    def _run_in(self, folder: Path, step: Step) -> None:
        path = folder / _name(step)
        if step.call == "mkdir":
            path.mkdir()
        elif step.call == "count":
            with FileIO(os.open(path, os.O_RDWR | os.O_CREAT, 0o644), "r+") as file:
                lock(file, self._group.variant, is_held=True)
                file.write(content(file) + b"+")
                lock(file, self._group.variant, is_held=False)
        else:
            with path.open({"append": "ab", "create": "xb"}.get(step.call, "wb")) as written:
                written.write(_line(step))

    def _check_read(self, step: Step, result: object) -> None:
        writes = [each for each in self._group.steps if each.call in _REPLACING and each.name == step.name]
        own = [each for each in writes if each.client == step.client and each.number < step.number]
        rivals = [each for each in writes if each.client != step.client]
        if rivals and result in ("ESTALE", "EBUSY"):
            self._place.allow(Allowed.VERSION if result == "ESTALE" else Allowed.UNSTORED)
        elif result not in map(_line, rivals):
            self._place.compare("racing read", result, _line(own[-1]) if own else "ENOENT", step)

    def _check_changes(self, name: str, results: dict[Step, object]) -> None:
        """Repeat the changes of a file in the local folder, in the order that its content shows."""
        place, data = self._place, outcome(self._place.read, "python", name)
        lines = data.splitlines(keepends=True) if isinstance(data, bytes) else []
        steps = [step for step in results if step.call != "read"]
        steps.sort(
            key=lambda step: (results[step] is not None, lines.index(_line(step)) if _line(step) in lines else -1)
        )
        for step in steps:
            place.compare(f"racing {step.call}", results[step], outcome(self._run_in, place.local, step), step)
        for client in CLIENTS:
            numbers = [step.number for step in steps if step.client == client]
            place.compare("order of calls", numbers, sorted(numbers), name)
