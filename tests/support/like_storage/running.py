"""Takes each step through the cache and on the twin, and compares the answers and the storages."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from tests.support.differential.programs import shrink
from tests.support.like_storage import allowed, comparing
from tests.support.like_storage.allowed import Mismatch, Situation
from tests.support.like_storage.calls import Failure, outcome
from tests.support.like_storage.programs import LISTINGS, ON_FOLDERS, OTHER, Program, Step
from tests.support.like_storage.site import MAX_AGE_S, PROGRAMS_AT_ONCE, Place, Site
from tests.support.like_storage.twins import Contents, with_other_names
from tests.support.scale import rounds
from tests.support.waiting import wait_until

KERNEL_AGE_S = 1  # for which a mount keeps names and attributes
MARGIN_S = 0.1
LINK_BYTES = 1067
REFUSAL_MAX_S = 20  # a call that takes this long has waited as for an outage
SHRINKING_S = rounds("PYALLUXIO_SHRINKING_S", 90)
_READS = {"read", "stat", "pin", *LISTINGS}


class Finding(NamedTuple):
    """A step after which the cache was unlike its storage."""

    storage: str
    step: Step
    text: str

    def __str__(self) -> str:
        return f"{self.storage}: {self.step}: {self.text}"


@dataclass
class Result:
    """`counts` has the calls that have succeeded, as `mount rename`, and the subjects of `allowed.py` in use."""

    program: Program
    findings: list[Finding] = field(default_factory=list)
    counts: Counter[str] = field(default_factory=Counter)


def run_all(site: Site, programs: Iterable[Program]) -> list[Result]:
    """Run programs side by side, so that one works while another waits for the maximum age."""
    with ThreadPoolExecutor(PROGRAMS_AT_ONCE) as threads:
        return list(threads.map(lambda program: _Run(site, program).result(), programs))


def shrunk(site: Site, result: Result) -> Program:
    """Return a short program in which the step of the first finding still has one."""
    step, ends_s = result.findings[0].step, time.monotonic() + SHRINKING_S

    def still_fails(candidates: list[Program]) -> bool:
        runs = run_all(site, candidates) if time.monotonic() < ends_s else []
        return any((it.step.call, it.step.number) == (step.call, step.number) for run in runs for it in run.findings)

    return shrink([result.program], still_fails)[0]


def _is_made_first(step: Step, wrong: Mismatch) -> bool:
    """Return whether this is a folder that a step on a mount has made by a call of its own, as `mkdir -p` does."""
    is_parent = wrong.name.endswith("/") and any(name.startswith(wrong.name) for name in (step.name, step.other))
    return step.by == "mount" and is_parent and not wrong.part and wrong.expected is None


class _Run:
    """One run of a program. After a finding the twin gets what the storage holds, so later steps can find more."""

    def __init__(self, site: Site, program: Program) -> None:
        self._site, self._storage, self._result = site, program.storage, Result(program)
        self._place = Place(site, program.storage)
        self._twins = self._place.twins
        self._contents: Contents = {}
        self._unseen: set[str] = set()
        self._read_by_mount: dict[str, bytes | None] = {}  # it remembers these, whatever others have read since
        self._moved: set[str] = set()
        self._linked: set[str] = set()
        self._uploads: set[int] = set()  # the numbers of those that have begun
        self._fresh_s = self._mount_fresh_s = 0.0  # from when on no answer may be outdated
        self._bytes_by_etag: dict[tuple[str, str, str], bytes] = {}

    def result(self) -> Result:
        has_begun = False
        for step in self._result.program.steps:
            if step.by == OTHER:
                self._change_directly(step)
                continue
            if not has_begun:
                self._twins.make_old()
                self._contents, has_begun = self._twins.contents()[0], True
                self._unseen.clear()
            if self._has_a_meaning(step):
                self._take_with_event(step)
        if not self._result.findings:
            self._twins.remove()
        return self._result

    def _has_a_meaning(self, step: Step) -> bool:
        """Return False if the interfaces themselves disagree about a step, as about `cp FILE FOLDER`."""
        if step.call == "complete":
            return step.number in self._uploads
        folder = step.other[: step.other.rfind("/") + 1]
        if (step.by, step.call) == ("shell", "rename") and not any(each.startswith(folder) for each in self._contents):
            return False  # like `mv`, it makes no folder
        if step.call in ("copy", "rename", "link", "pin") or (step.by == "shell" and step.call not in ON_FOLDERS):
            is_folder = any(each.startswith((f"{step.name}/", f"{step.other}/")) for each in self._contents)
            return step.by == "endpoint" or not is_folder
        return True

    def _change_directly(self, step: Step) -> None:
        for side in (self._twins.cached, self._twins.alone):
            outcome(side, step)
        self._contents = self._twins.contents()[0]
        self._note_unseen({step.name} | with_other_names(self._contents))

    def _note_unseen(self, names: set[str]) -> None:
        self._unseen |= names
        self._fresh_s = time.monotonic() + MAX_AGE_S + MARGIN_S
        self._mount_fresh_s = self._fresh_s + KERNEL_AGE_S

    def _wait_for_age(self, step: Step) -> None:
        fresh_s = self._mount_fresh_s if step.by == "mount" else self._fresh_s
        wait_until(lambda: time.monotonic() > fresh_s)

    def _take_with_event(self, step: Step) -> None:
        read = Step(step.by, "list" if step.call == "list" else "read", step.name, number=step.number)
        size = len(self._contents.get(step.name, {}).get("bytes", b""))
        name = f"{step.name}/new".lstrip("/") if step.call == "list" else step.name
        replacement = Step(OTHER, "write", name, size=size or 9, number=step.number + 100)
        if "if_match" in step.options:
            self._take(read._replace(call="stat"))  # for the ETag
        if step.event == "replaced" and size and self._take(read):
            self._change_directly(replacement)
            self._take(step, waits=False)
        elif step.event == "damaged":
            self._change_directly(replacement._replace(options=("kms",) * (step.number % 2)))
            self._wait_for_age(step)
            with self._place.damaged(step.name):
                self._take(step)
            self._take(read)
        elif step.event == "expired":
            self._take(read)
            with self._place.expired():
                self._change_directly(replacement)
                self._wait_for_age(step)
                self._compare(step)
        elif step.event == "added":
            self._move_folder_out(step)
        else:
            self._take(step._replace(event=""))

    def _move_folder_out(self, deletion: Step) -> None:
        """The copy may lack a new file for the maximum age. The deletion must then leave that file."""
        size = LINK_BYTES if deletion.number % 2 else 9  # a mount fetches such a file, to see whether it is a link
        added = Step(OTHER, "write", f"{deletion.name}/added", size=size, number=deletion.number + 100)
        self._take(deletion._replace(call="list", event=""))
        self._change_directly(added)
        was_added = added.name in self._contents
        with self._place.turn():
            copy = self._place.through_cache(deletion._replace(call="download"))
        self._wait_for_age(deletion)
        self._take(deletion._replace(call="list", event=""))
        if deletion.number % 3 == 0 and deletion.by != "shell":  # the consumer of a spool is not refused
            for call in ("read", "delete"):
                self._take(Step(deletion.by, call, added.name, number=deletion.number))
            return
        self._take(deletion)
        if was_added and isinstance(copy, dict) and "added" not in copy and added.name not in self._contents:
            self._result.findings.append(Finding(self._storage, deletion, "destroys a file that the copy lacks"))

    def _take(self, step: Step, *, waits: bool = True) -> bool:
        """Take a step, and return whether it has succeeded."""
        if waits:
            self._wait_for_age(step)
        with self._place.turn():
            return self._compare(step)

    def _compare(self, step: Step) -> bool:
        situation = Situation(self._storage, step, self._contents, self._unseen_by(step.by), self._moved, self._linked)
        counts, began_s = self._result.counts, time.monotonic()
        answer = self._place.through_cache(step)
        has_failed, texts, mismatches = isinstance(answer, Failure), [], []
        if has_failed and time.monotonic() - began_s > REFUSAL_MAX_S:
            texts.append(f"fails only after {time.monotonic() - began_s:.0f} s")
        if step.by != "mount" and step.call not in _READS:
            self._mount_fresh_s = max(self._mount_fresh_s, time.monotonic() + KERNEL_AGE_S + MARGIN_S)

        refusal = allowed.refusal_for(situation, answer) if has_failed else None
        if refusal:
            counts[refusal] += 1  # the twin stays as it is, so any effect shows
        else:
            expected = outcome(self._twins.direct, step)
            mismatches += [*comparing.of_answers(situation, answer, expected), *self._reused_etag(step, answer)]
            counts[f"{step.by} {step.call}"] += not has_failed
            if not has_failed:
                self._note_success(step)
        self._contents, expected_contents = self._twins.contents()
        linked = with_other_names(situation.contents) | with_other_names(self._contents)
        is_rewritten = step.call == "copy" and not has_failed and step.other in linked  # perhaps with the same bytes
        if is_rewritten or any(situation.contents.get(name) != self._contents.get(name) for name in linked):
            self._note_unseen(linked)  # a file's other names show a change within the maximum age
        if situation.contents.get(step.name) != self._contents.get(step.name):
            if step.name not in self._contents and any(name.startswith(f"{step.name}/") for name in self._contents):
                self._note_unseen(set())  # and so does a folder that a deleted object has hidden
            self._read_by_mount.pop(step.name, None)
        if self._contents != expected_contents:
            unlike = comparing.of_contents(self._contents, expected_contents)
            mismatches += [each for each in unlike if not (refusal and _is_made_first(step, each))]
            self._twins.make_equal()

        for mismatch in mismatches:
            if difference := allowed.difference_for(situation, mismatch):
                counts[difference] += 1
            else:
                texts.append(comparing.in_words(mismatch))
        if texts:
            self._result.findings.append(Finding(self._storage, step, "; ".join(texts)))
        return not has_failed

    def _unseen_by(self, interface: str) -> set[str]:
        read = self._read_by_mount if interface == "mount" else {}
        return self._unseen | {name for name, data in read.items() if self._contents.get(name, {}).get("bytes") != data}

    def _note_success(self, step: Step) -> None:
        if step.by == "mount" and step.call in ("read", "link"):  # a link is a copy, for which the mount reads
            self._read_by_mount[step.name] = self._contents.get(step.name, {}).get("bytes")
        if step.call == "begin":
            self._uploads.add(step.number)
        elif step.call == "rename":
            self._moved.add(step.other)
            if step.name in self._unseen:
                self._unseen.add(step.other)
            if step.by == "mount" and step.name in self._read_by_mount:
                self._read_by_mount[step.other] = self._read_by_mount[step.name]
            if step.name in self._linked:
                self._linked.add(step.other)
        elif step.call == "link":
            self._linked.update((step.name, step.other))
        elif step.call in ("read", "write"):
            self._unseen.discard(step.name)

    def _reused_etag(self, step: Step, answer: Any) -> Iterator[Mismatch]:
        """An ETag need not be the twin's, but programs keep their copy of a file until it changes."""
        data = self._contents.get(step.name, {}).get("bytes")
        has_etag = step.call == "stat" and isinstance(answer, dict) and "etag" in answer and data is not None
        if has_etag and self._bytes_by_etag.setdefault((step.by, step.name, answer["etag"]), data) != data:
            yield Mismatch("answer", "", "etag", answer["etag"], "one that no other version has had")
