"""All that the cache may do unlike its storage: a few differences, and refusals that have a name and no effect.

Each entry of the two tables is one line in docs/reference/rules/guarantees.md, under the same subject. A wrong result,
a loss or a leak does not belong here.
"""

from __future__ import annotations

import mimetypes
import posixpath
import re
from collections.abc import Callable
from typing import Any, NamedTuple

from tests.support.like_storage.calls import Failure
from tests.support.like_storage.programs import ON_FOLDERS, Step
from tests.support.like_storage.twins import OUTSIDE, Contents

_NO_TYPE = "binary/octet-stream"


class Situation(NamedTuple):
    """A step, and what the storage held before it.

    unseen  the names that another program has changed since the caller last read or wrote them
    moved   the names whose objects come from a rename
    linked  the names that have got a hard link on the mount
    """

    storage: str
    step: Step
    contents: Contents
    unseen: set[str]
    moved: set[str]
    linked: set[str]

    @property
    def is_same_api(self) -> bool:
        """Whether the interface is the storage's own, so that a program has changed only its address."""
        return (self.storage, self.step.by) in (("bucket", "endpoint"), ("folder", "mount"))

    @property
    def names(self) -> list[str]:
        """The names that the step is given, and for a folder also those below it."""
        step = self.step
        if step.call in ON_FOLDERS:
            return [step.name, *(name for name in self.contents if name.startswith(f"{step.name}/".lstrip("/")))]
        return [step.name, step.other] if step.other and step.call != "symlink" else [step.name]

    def is_hidden(self, name: str) -> bool:
        """Return whether the interface cannot name a key, because the key cannot be a path."""
        if (self.storage, self.step.by) == ("bucket", "endpoint") or name in ("", "./"):
            return False
        parts = name.removesuffix("/").split("/")
        return any(each in ("", ".", "..") or len(each.encode()) > 255 or {*each} & {*"?\\"} for each in parts)

    def is_broken_link(self, name: str) -> bool:
        for _ in range(len(self.contents) + 1):
            if (target := self.contents.get(name, {}).get("link")) is None:
                break
            name = target if target.startswith(OUTSIDE) else posixpath.join(posixpath.dirname(name), target)
            if name not in self.contents and f"{name}/" not in self.contents:
                return True
        return "link" in self.contents.get(name, {})

    def clashes(self, name: str) -> bool:
        """Return whether a file would have the name of a folder, or lie below a file."""
        if (self.storage, self.step.by) == ("bucket", "endpoint"):
            return False
        is_below_file = any(name.startswith(f"{each}/") and "link" not in it for each, it in self.contents.items())
        return is_below_file or any(each.startswith(f"{name}/") for each in self.contents)


class Mismatch(NamedTuple):
    """One value that is not the twin's, in the `answer` or in the `storage`. An absent value is None.

    name  of an object, a file or an entry of a listing; "" for the answer as a whole
    part  such as `bytes` or `mode`; "" for the object as a whole
    """

    where: str
    name: str
    part: str
    found: Any
    expected: Any


def _is_empty_folder(it: Situation, wrong: Mismatch) -> bool:
    is_folder = wrong.name.endswith("/") or (wrong.where == "storage" and not wrong.name)
    is_asked_for = it.step.call in ("mkdir", "rmdir") and wrong.name == f"{it.step.name}/"
    return wrong.where == "storage" and is_folder and not wrong.part and not is_asked_for and not it.is_same_api


def _is_unlisted_marker(it: Situation, wrong: Mismatch) -> bool:
    if (it.step.by, it.step.call) == ("endpoint", "delete_tree"):  # it deletes the keys that are listed
        key = wrong.name
        is_marker = key.endswith("/") and key in it.contents and not wrong.part and wrong.expected is None
    else:
        key = f"{it.step.name}/{wrong.name}".lstrip("/")
        is_marker = (key.endswith("/") or not key) and wrong[3:] == (None, 0) and it.step.call in ("list", "walk")
    return is_marker and any(name.startswith(key) and name != key for name in it.contents)


def _is_marker_without_slash(it: Situation, wrong: Mismatch) -> bool:
    key = f"{it.step.name}/{wrong.name}".lstrip("/")
    is_left_out = it.step.call == "download" and wrong[3:] == (None, b"")
    return is_left_out and any(name.startswith(f"{key}/") for name in it.contents)


def _has_type_of_name(it: Situation, wrong: Mismatch) -> bool:
    types = [mimetypes.guess_type(name)[0] or _NO_TYPE for name in (it.step.other, it.step.name)]
    return it.step.call in ("copy", "link") and not it.is_same_api and wrong[2:] == ("content-type", *types)


def _is_left_out(it: Situation, wrong: Mismatch) -> bool:
    name = f"{it.step.name}/{wrong.name}".lstrip("/")
    is_listed = it.step.call in ("list", "walk") and wrong.found is None
    return is_listed and (it.is_hidden(name) or it.clashes(name.removesuffix("/")))


def _has_outdated_attributes(it: Situation, wrong: Mismatch) -> bool:
    """A step waits until the age has passed, except after the event `replaced`."""
    is_rewrite = (it.step.by, it.step.call, it.step.event) == ("mount", "write", "replaced")
    return is_rewrite and it.storage == "bucket" and wrong.where == "storage" and wrong.part not in ("", "bytes")


def _has_no_type(it: Situation, wrong: Mismatch) -> bool:
    if wrong.expected != _NO_TYPE:
        return False
    if wrong.where == "answer":
        return wrong.found == "application/octet-stream"
    return not it.is_same_api and wrong.found == mimetypes.guess_type(wrong.name)[0]


def _is_deleted_in_part(it: Situation, wrong: Mismatch) -> bool:
    deleted = wrong.expected if wrong.part == "hard_link" else None if wrong.part else wrong.name
    return it.step.call == "delete_tree" and deleted in it.names and wrong.found is None


def _is_staged_upload(it: Situation, wrong: Mismatch) -> bool:
    """The parts of a key that no path can name reach the bucket at the completion, so such an upload always wins."""
    name, as_path = it.step.name, it._replace(step=it.step._replace(by="python"))
    is_completed = (it.step.call, wrong.where, wrong.name) == ("complete", "storage", name)
    has_won = wrong.part != "bytes" or wrong.found == it.step.data
    return is_completed and bool(wrong.part) and has_won and (as_path.is_hidden(name) or as_path.clashes(name))


def _is_about_broken_link(it: Situation, wrong: Mismatch) -> bool:
    """Such a link is not shown. So a deletion of its name leaves it, and a folder with only such links is empty."""
    if it.step.call == "rmdir":
        below = [name for name in it.names[1:] if name != f"{it.step.name}/"]
        return bool(below) and all(map(it.is_broken_link, below))
    if it.step.call == "abandon":  # only the program's exit status can report the refusal
        return it.is_broken_link(it.step.name) and not wrong.part and wrong.found is None
    is_by_keys = (it.step.by, it.step.call) == ("endpoint", "delete_tree")  # no request names the folder
    is_meant = wrong.name == it.step.name or (is_by_keys and wrong.name.startswith(f"{it.step.name}/"))
    return is_meant and not wrong.part and it.is_broken_link(wrong.name)


def _is_copy_for_link(it: Situation, wrong: Mismatch) -> bool:
    is_of_symlink = "link" in it.contents.get(it.step.name, {}) and wrong.name == it.step.other and bool(wrong.part)
    return _is_on_mounted_folder(it, wrong, "link") and (
        is_of_symlink or wrong.part in ("hard_link", "is_old", "xattrs")
    )


def _is_on_mounted_folder(it: Situation, wrong: Mismatch, call: str) -> bool:
    return (it.storage, it.step.by, it.step.call, wrong.where) == ("folder", "mount", call, "storage")


DIFFERENCES: dict[str, Callable[[Situation, Mismatch], bool]] = {
    "the maximum age": _has_outdated_attributes,
    "empty folders": _is_empty_folder,
    "markers of folders with files": _is_unlisted_marker,
    "an empty object with the name of a folder": _is_marker_without_slash,
    "a type that comes from a name": _has_type_of_name,
    "keys that are not paths": _is_left_out,
    "the time of a renamed object": lambda it, wrong: (
        wrong[:3] == ("answer", "", "is_old") and it.step.name in it.moved | it.linked
    ),
    "objects without a content type": _has_no_type,
    "a refused deletion of a folder": _is_deleted_in_part,
    "a symbolic link to a file": lambda it, wrong: wrong == ("answer", "", "is_link", False, True),
    "a link that leads nowhere": _is_about_broken_link,
    "an upload that the bucket will refuse": lambda it, wrong: (
        it.step.call == "begin" and wrong.where == "answer" and wrong.found is None
    ),
    "an unclosed file with the name of a folder": lambda it, wrong: (
        it.step.call == "abandon" and it.clashes(it.step.name) and wrong[:4] == ("storage", it.step.name, "", None)
    ),
    "the order of staged uploads": _is_staged_upload,
    "new symbolic links": lambda it, wrong: _is_on_mounted_folder(it, wrong, "symlink") and wrong.name == it.step.name,
    "new hard links": _is_copy_for_link,
    "new extended attributes": lambda it, wrong: (
        _is_on_mounted_folder(it, wrong, "setxattr") and wrong.part == "xattrs"
    ),
}


class Refusal(NamedTuple):
    """`errors` is a pattern for the name of a Failure, followed by a colon and its text."""

    errors: str
    applies: Callable[[Situation], object]


REFUSALS = {
    "a name that is not a path": Refusal(
        "EINVAL|ENAMETOOLONG|ENOENT|PathTooLong|KeyTooLong|InvalidPath|InvalidArgument|CommandFailed"
        "|.*cannot be (a path|paths)|ImportError.*install s3fs",  # `cache_s3` leaves such keys to s3fs
        lambda it: it.step.call not in ON_FOLDERS and any(map(it.is_hidden, it.names)),
    ),
    "a copy or deletion of a folder with such names": Refusal(
        "ENOTEMPTY|ENOENT|ENAMETOOLONG|InvalidPath|InvalidArgument|FailedPrecondition|CommandFailed"
        "|.*cannot be (a path|paths)",
        lambda it: (
            it.step.call in ("download", "delete_tree", "rename_folder")
            and any(it.is_hidden(name) or (not name.endswith("/") and it.clashes(name)) for name in it.names[1:])
        ),
    ),
    "a file and a folder with one name": Refusal(
        "ENOTDIR|EISDIR|ENOTEMPTY|EEXIST|ENOENT|(CommandFailed|Internal).*not a directory"
        "|FailedPrecondition.*Cannot delete non-empty directory",  # `unlink` refuses that, too
        lambda it: it.step.call not in ON_FOLDERS and any(map(it.clashes, it.names)),
    ),
    "a version that the caller has not seen": Refusal(
        "ESTALE|EBUSY|FileReplaced|.*had not shown yet", lambda it: it.unseen.intersection(it.names)
    ),
    "request options": Refusal(
        "NotImplemented",
        lambda it: (
            "customer_key" in it.step.options
            or (it.step.call in ("read", "delete") and {"owner", "wrong_owner"} & {*it.step.options})
        ),
    ),
    "a deletion behind a symbolic link": Refusal(
        "AccessDenied.*link", lambda it: it.step.by == "endpoint" and it.step.call.startswith(("delete", "take"))
    ),
    "a damaged download": Refusal("DataLoss", lambda it: it.step.event == "damaged"),
    "a change of a file with a hard link": Refusal(
        "EPERM|.*HardLinked",
        lambda it: (
            it.step.call in (("write", "append", "edit") if it.step.by == "mount" else ("append",))
            and it.step.name in it.linked
        ),
    ),
    "a write through a link that leads nowhere": Refusal(
        "EEXIST|ENOENT|EIO|ESTALE|PreconditionFailed|CommandFailed.*already exists|.*which does not exist",
        lambda it: any(map(it.is_broken_link, it.names)),
    ),
    "`chown` of a link to a file": Refusal(
        "EPERM", lambda it: it.step.call == "chown" and "link" in it.contents.get(it.step.name, {})
    ),
    "`fs cp` and `fs mv` onto a file": Refusal(
        "CommandFailed.*(already exists|Cannot overwrite)", lambda it: it.names[-1] in it.contents
    ),
}


def difference_for(situation: Situation, mismatch: Mismatch) -> str | None:
    """Return the subject of the difference that allows a mismatch."""
    return next((subject for subject, allows in DIFFERENCES.items() if allows(situation, mismatch)), None)


def refusal_for(situation: Situation, failure: Failure) -> str | None:
    """Return the subject of the refusal that allows a failure."""
    for subject, refusal in REFUSALS.items():
        if re.match(refusal.errors, f"{failure.name}: {failure.text}", re.DOTALL) and refusal.applies(situation):
            return subject
    return None
