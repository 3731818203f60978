"""Fingerprints: one line of text that shows whether a file of the under storage is still the one that the master knows.

    TYPE|FILE UFS|local OWNER|o GROUP|g MODE|420 CONTENT_HASH|h ACL|a

Each tag ends with a blank, including the last one. A blank or a bar inside a value becomes an underscore, and so does
an empty value. The empty text means "no valid fingerprint". Source: Alluxio 2.9 `alluxio.underfs.Fingerprint`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from functools import lru_cache
from hashlib import blake2b

from msgspec import Struct

from pyalluxio.ufs.interface import UfsStatus

INVALID = ""

_TAGS = ("TYPE", "UFS", "OWNER", "GROUP", "MODE", "CONTENT_HASH", "ACL")
_REQUIRED = _TAGS[:5]
_PAIR = re.compile(r"([A-Z_]+)\|([^| ]+) ")
_EMPTY = "_"


class Fingerprint(Struct, frozen=True):
    """The values of one fingerprint, already made safe for the text form."""

    is_directory: bool
    ufs: str
    owner: str
    group: str
    mode: str
    content_hash: str | None = None
    acl: str | None = None

    def text(self) -> str:
        """Return the line that goes into the inode."""
        values = ("DIRECTORY" if self.is_directory else "FILE", self.ufs, self.owner, self.group, self.mode)
        line = "".join(f"{tag}|{value} " for tag, value in zip(_REQUIRED, values, strict=True))
        if self.content_hash is not None:
            line += f"CONTENT_HASH|{self.content_hash} "
        if self.acl is not None:
            line += f"ACL|{self.acl} "
        return line

    def matches_content(self, other: Fingerprint) -> bool:
        """Return whether both mean the same content: kind, store and content hash agree."""
        return (self.is_directory, self.ufs, self.content_hash or _EMPTY) == (
            other.is_directory,
            other.ufs,
            other.content_hash or _EMPTY,
        )

    def matches_metadata(self, other: Fingerprint) -> bool:
        """Return whether owner, group, mode and extended ACL agree."""
        return (self.owner, self.group, self.mode, self.acl or _EMPTY) == (
            other.owner,
            other.group,
            other.mode,
            other.acl or _EMPTY,
        )


def of_status(ufs_type: str, status: UfsStatus, content_hash: str | None = None) -> Fingerprint:
    """Return the fingerprint of what a store reports; `content_hash` overrides the reported one for a file."""
    content = None if status.is_directory else (content_hash or status.content_hash)
    return Fingerprint(
        is_directory=status.is_directory,
        ufs=escaped(ufs_type),
        owner=escaped(status.owner),
        group=escaped(status.group),
        mode=escaped(str(status.mode)),
        content_hash=None if content is None else escaped(content),
    )


def text_of(ufs_type: str, status: UfsStatus, content_hash: str | None = None) -> str:
    """Return the text of `of_status`; a sync of a large bucket needs a million of them, which have the same owner."""
    text = _beginning(status.is_directory, ufs_type, status.owner, status.group, status.mode)
    content = None if status.is_directory else (content_hash or status.content_hash)
    return text if content is None else f"{text}CONTENT_HASH|{escaped(content)} "


def with_hashes(text: str, content_hashes: Sequence[str]) -> list[str]:
    """Return the results of `text_of` for other files with the same owner and mode."""
    beginning = text.partition("CONTENT_HASH|")[0]
    return [f"{beginning}CONTENT_HASH|{content} " for content in all_escaped(content_hashes)]


@lru_cache(maxsize=4096)
def _beginning(is_directory: bool, ufs_type: str, owner: str, group: str, mode: int) -> str:
    return of_status(ufs_type, UfsStatus("", is_directory, owner=owner, group=group, mode=mode)).text()


def parse(text: str) -> Fingerprint | None:
    """Return the fingerprint written as `text`, or None if it is empty or damaged."""
    values: dict[str, str] = {}
    position = 0
    for pair in _PAIR.finditer(text):
        if pair.start() != position:
            return None
        position = pair.end()
        values[pair[1]] = pair[2]
    complete = position == len(text) and all(tag in values for tag in _REQUIRED)
    if not complete or values["TYPE"] not in ("FILE", "DIRECTORY"):
        return None
    return Fingerprint(
        is_directory=values["TYPE"] == "DIRECTORY",
        ufs=values["UFS"],
        owner=values["OWNER"],
        group=values["GROUP"],
        mode=values["MODE"],
        content_hash=values.get("CONTENT_HASH"),
        acl=values.get("ACL"),
    )


def is_same_content(text: str, other_text: str) -> bool:
    """Return whether two fingerprints prove that they mean the same version of a file."""
    one, other = parse(text), parse(other_text)
    return one is not None and other is not None and one.content_hash is not None and one.matches_content(other)


def stable_id(parent_id: int, name: str, text: str, length_bytes: int) -> int:
    """Return a number for a name in a folder and a version of its file ("" and 0: a directory); no id is as large."""
    content_hash = text.partition("CONTENT_HASH|")[2].partition(" ")[0]
    return stable_ids(parent_id, [(name, content_hash, length_bytes)])[0]


def stable_ids(parent_id: int, files: Iterable[tuple[str, str, int]]) -> list[int]:
    """Return the `stable_id` of each name with its escaped hash and its length."""
    beginning, ids = blake2b(f"{parent_id} ".encode(), digest_size=8), []
    for name, content_hash, length_bytes in files:
        digest = beginning.copy()
        digest.update(f"{length_bytes} {content_hash} {name}".encode("utf-8", "surrogatepass"))
        ids.append(1 << 62 | int.from_bytes(digest.digest()) >> 3)
    return ids


def written_hash(content_hash: str) -> str:
    """Return a store's content hash as written in a fingerprint."""
    return escaped(content_hash)


def all_escaped(values: Sequence[str]) -> Sequence[str]:
    """Return the results of `escaped`, which changes hardly any hash."""
    letters = "".join(values)
    return values if all(values) and escaped(letters) == letters else [escaped(value) for value in values]


def escaped(value: str) -> str:
    """Return a value as a fingerprint has it."""
    return value.replace(" ", "_").replace("|", "_") or _EMPTY
