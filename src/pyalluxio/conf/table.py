"""Every property that exists: the table `properties.tsv` as objects, by name, alias, or pattern.

The table is the only source of the reference page, of `--help`, and of every default. Rules of this file:

- A row is split only when its property is needed, since a command line reads a dozen of the 876.
- A default in angle brackets, `<max(4,cpus)>`, is computed from the machine (`computed.py`).
- `official` is Alluxio 2.9.6's default where this product has its own. A value that a user sets overrides both.
- A name resolves in this order: the name itself, an alias, a template (`templates.py`).
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from functools import lru_cache
from typing import NamedTuple

from pyalluxio.runtime.forks import cached_property

COLUMNS = (
    "name",
    "default",
    "type",
    "scope",
    "consistency",
    "dynamic",
    "flags",
    "aliases",
    "official",
    "description",
)

# Names that users type by mistake after reading installation guides; they work, with a warning that shows the right
# one.
MISTAKEN = {"alluxio.master.embedded.journal.address": "alluxio.master.embedded.journal.addresses"}

_SLIP_CHARACTERS_MAX = 4
_SLIP_RATIO_MIN = 0.7

_SERVERS = frozenset({"MASTER", "WORKER", "JOB_MASTER", "JOB_WORKER"})


class Property(NamedTuple):
    """The definition of one key; `name` is the canonical one."""

    name: str
    default: str | None  # None: unset; `<...>`: computed from the machine
    kind: str  # BOOLEAN DURATION DATASIZE INTEGER LONG DOUBLE ENUM LIST CLASS STRING
    choices: tuple[str, ...]  # the constants of an ENUM, as the table spells them
    delimiter: str  # of a LIST
    scope: str  # ALL CLIENT MASTER WORKER SERVER NONE
    consistency: str  # ENFORCE WARN IGNORE
    dynamic: bool  # may change while the process runs
    flags: frozenset[str]  # hidden deprecated credential ignored-in-site-file cluster-default no-effect java-only
    aliases: tuple[str, ...]
    official: str | None  # the default of Alluxio 2.9.6 where ours differs
    description: str

    @property
    def is_credential(self) -> bool:
        return "credential" in self.flags

    @property
    def is_deprecated(self) -> bool:
        return "deprecated" in self.flags

    @property
    def has_effect(self) -> bool:
        """Return whether this program reads it, or official clients do, which get it from the masters."""
        return "no-effect" not in self.flags

    @property
    def is_sent(self) -> bool:
        """Whether masters send this product's own default to others as a cluster default."""
        return "cluster-default" in self.flags

    @property
    def is_computed(self) -> bool:
        """Return whether the default depends on the machine that asks."""
        return self.default is not None and self.default.startswith("<")

    @property
    def is_for_site_file(self) -> bool:
        """Return whether the site file may set it; it cannot set its own location, for example."""
        return "ignored-in-site-file" not in self.flags

    def reaches(self, scope: str) -> bool:
        """Return whether a role (`CLIENT`, `MASTER`, `WORKER`) is within this property's scope."""
        return self.scope in ("ALL", scope) or (self.scope == "SERVER" and scope in _SERVERS)

    def concerns(self, server: str) -> bool:
        """Return whether a server (`MASTER`, `WORKER`) uses it: masters need those of clients to pass them on."""
        return self.reaches(server) or (server == "MASTER" and self.reaches("CLIENT"))


class Table:
    """The rows of one table file; `TABLE` below is the shipped one."""

    def __init__(self, text: str) -> None:
        header, *lines = text.splitlines()
        assert header == "\t".join(COLUMNS), "properties.tsv: unexpected columns"
        self._lines = {line[: line.index("\t")]: line for line in lines}
        self._parsed: dict[str, Property] = {}

    def __iter__(self) -> Iterator[Property]:
        """Yield all properties, sorted by name."""
        return (self[name] for name in self._lines)

    def __len__(self) -> int:
        return len(self._lines)

    def __contains__(self, name: object) -> bool:
        return name in self._lines

    def __getitem__(self, name: str) -> Property:
        known = self._parsed.get(name)
        if known is None:
            known = self._parsed[name] = _parse_row(self._lines[name])
        return known

    @cached_property
    def names(self) -> tuple[str, ...]:
        return tuple(self._lines)

    @cached_property
    def aliases(self) -> dict[str, str]:
        """Map every old name to the canonical one, deprecated keys that have a successor included."""
        found: dict[str, str] = dict(MISTAKEN)
        # Only the needed columns are read: every start uses this, and whole rows cost some milliseconds.
        for name, line in self._lines.items():
            columns = line.split("\t", 8)
            for alias in columns[7].split(",") if columns[7] else ():
                # A deprecated key that is also an alias resolves to its successor, which therefore takes precedence.
                if "deprecated" not in columns[6] or alias not in found:
                    found[alias] = name
        return found

    @cached_property
    def _first_words(self) -> dict[str, list[str]]:
        """Group all names by the part before their first dot: `alluxio`, `fs`, `s3a` and few others."""
        found: dict[str, list[str]] = {}
        for name in (*self._lines, *self.aliases):
            found.setdefault(_first_word(name), []).append(name)
        return found

    def find(self, name: str) -> Property | None:
        """Return the property of a name, an alias or a parameterised name; None if there is none.

        A deprecated key with a successor is found under its own name; see `successor`.
        """
        if name in self._lines:
            return self[name]
        canonical = self.aliases.get(name)
        if canonical is not None:
            return self[canonical]
        return _from_template(name)

    def successor(self, name: str) -> str | None:
        """Return the canonical name that a setting under `name` is meant for, if it is another one."""
        return self.aliases.get(name)

    def nearest(self, name: str) -> str | None:
        """Return the known name that is most like a misspelt one, or None when nothing is close.

        Cost: some 50 ms for a name that begins like ours, as all of them are compared; only mistakes pay it.
        """
        from difflib import get_close_matches

        first = get_close_matches(_first_word(name), self._first_words, n=3, cutoff=0.6)
        candidates = [known for word in first for known in self._first_words[word]]
        near = get_close_matches(name, candidates, n=3, cutoff=0.8)
        return next((self.aliases.get(known, known) for known in near if _is_misspelling(name, known)), None)

    def advisable(self, name: str) -> str | None:
        """Return the known name that a misspelt one was meant for, if setting that has an effect; None otherwise."""
        near = self.nearest(name)
        return near if near is not None and self[near].has_effect else None


def _first_word(name: str) -> str:
    return name.partition(".")[0]


def _is_misspelling(written: str, known: str) -> bool:
    """Return whether two names differ by a typing error, not by another word between long equal parts."""
    from difflib import SequenceMatcher

    start = _common_length(written, known)
    written, known = written[start:], known[start:]
    end = _common_length(written[::-1], known[::-1])
    written, known = written[: len(written) - end], known[: len(known) - end]
    is_short = max(len(written), len(known)) <= _SLIP_CHARACTERS_MAX
    if is_short and (not written or not known or sorted(written) == sorted(known)):
        return True  # characters are missing, too many, or exchanged
    if not written and not end:
        return True  # the last word is missing
    return SequenceMatcher(None, written, known).ratio() >= _SLIP_RATIO_MIN


def _common_length(one: str, other: str) -> int:
    """Return how many characters two texts have in common at their start."""
    pairs = enumerate(zip(one, other, strict=False))
    return next((at for at, (left, right) in pairs if left != right), min(len(one), len(other)))


def _parse_row(line: str) -> Property:
    name, default, kind, scope, consistency, dynamic, flags, aliases, official, description = line.split("\t")
    kind, _, argument = kind.partition("(")
    argument = argument.removesuffix(")")
    return Property(
        name=name,
        default=default or None,
        kind=kind,
        choices=tuple(argument.split("|")) if kind == "ENUM" else (),
        delimiter=argument if kind == "LIST" else "",
        scope=scope,
        consistency=consistency,
        dynamic=dynamic == "true",
        flags=frozenset(flags.split(",")) if flags else frozenset(),
        aliases=tuple(aliases.split(",")) if aliases else (),
        official=official or None,
        description=description,
    )


@lru_cache(maxsize=1024)
def _from_template(name: str) -> Property | None:
    from pyalluxio.conf import templates  # only unusual names need it, and compiling it costs a start 2 ms

    match = templates.match(name)
    if match is None:
        return None
    template, parts = match
    flags = {"dynamic-name"}
    inner = template.inner_key(parts)
    if template.is_credential or (inner is not None and is_secret(inner)):
        flags.add("credential")
    return Property(
        name=name,
        default=template.default,
        kind=template.kind,
        choices=(),
        delimiter="," if template.kind == "LIST" else "",
        scope=template.scope,
        consistency=template.consistency,
        dynamic=True,
        flags=frozenset(flags),
        aliases=(),
        official=None,
        description=template.description,
    )


def is_secret(name: str) -> bool:
    """Return whether a value of this name must never be shown: it is a credential in the table, or looks like one."""
    known = TABLE.find(name)
    if known is not None:
        return known.is_credential
    squeezed = name.lower().replace(".", "").replace("_", "").replace("-", "")
    return any(word in squeezed for word in _SECRET_WORDS)


_SECRET_WORDS: tuple[str, ...] = ("secret", "password", "passphrase", "token", "credential")
_SECRET_WORDS += ("accesskey", "accountkey", "apikey", "authkey", "encryptionkey", "privatekey")

with open(os.path.join(os.path.dirname(__file__), "properties.tsv"), encoding="utf-8") as _file:
    TABLE = Table(_file.read())
