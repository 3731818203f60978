"""A program is plain data, and every part of its steps is a program, too. So a failing one can shrink."""

from __future__ import annotations

import random
from typing import NamedTuple

OTHER = "other"  # another program, which uses the storage directly
STORAGES = ("bucket", "folder")

_OF_ALL = "read read stat stat list write write delete take delete_tree"
_OF_FILES = f"{_OF_ALL} create append rename rename_folder mkdir rmdir"
# By interface; a repeated call is more frequent.
CALLS = {
    "endpoint": f"{_OF_ALL} write write create walk walk copy copy tag begin begin delete_many",
    "mount": f"{_OF_FILES} append edit edit link link chmod chown setxattr",
    "python": f"{_OF_FILES} download abandon pin",
    "fsspec": f"{_OF_FILES} download abandon copy copy",
    "cache_s3": f"{_OF_ALL} write download abandon copy rename",
    "shell": "write copy rename delete_tree download pin",
    OTHER: "write write write delete tag link symlink symlink setxattr chmod",
}
_ONLY_IN = {"bucket": {"tag"}, "folder": {"symlink", "chmod", "chown", "setxattr"}}
_WITH_BYTES = {"write", "create", "append", "edit", "abandon", "begin"}
LISTINGS = {"list", "walk", "download"}
ON_FOLDERS = {*LISTINGS, "delete_tree", "rename_folder", "mkdir", "rmdir"}

_FILES = ("a", "b.html", "c.json", "d/a", "d/b.html", "d/e/a", "f/a")
_FOLDERS = ("d", "d", "d/e", "f", "g")
_ODD_NAMES = ("why?.jpg", "back\\slash", "line\r", "é +%41&", ".hidden", "n" * 300, "a/below")
_ODD_KEYS = ("two//slashes", "./dot", "up/../down")  # as paths, they would name other files
_LINK_TARGETS = ("OUTSIDE/set", "OUTSIDE/set", "OUTSIDE/set", "OUTSIDE/set/a", "OUTSIDE/set/a", "a", "missing")
_SIZES = (0, 9, 9, 9, 9, 30, 5000, 70_000)
LARGE_BYTES = 17 << 20  # an upload of this size has parts, and a mount does not keep it in memory

# The names of `calls.OPTIONS`.
_ATTRIBUTES = ("type", "metadata", "encoding", "tags", "aes", "kms", "kms", "class")
_OF_UPLOADS = (*_ATTRIBUTES, "acl", "owner", "wrong_owner", "customer_key")
_OF_BODIES = ("crc64nvme", "wrong_crc64nvme", "sha256", "wrong_sha256", "wrong_crc32")
_CONDITIONS = ("if_match", "if_match", "if_wrong_match")
_OPTIONS = {
    ("bucket", OTHER, "write"): _ATTRIBUTES,
    ("bucket", "cache_s3", "write"): (*_ATTRIBUTES, "acl"),
    ("bucket", "endpoint", "write"): (*_OF_UPLOADS, *_OF_BODIES, *_CONDITIONS),
    ("bucket", "endpoint", "begin"): _OF_UPLOADS,
    ("bucket", "endpoint", "copy"): ("aes", "kms", "class", "acl", "wrong_owner"),
    ("bucket", "endpoint", "read"): ("range", "owner", "wrong_owner", *_CONDITIONS),
    ("bucket", "endpoint", "delete"): ("owner", "wrong_owner", *_CONDITIONS),
    ("bucket", "endpoint", "delete_many"): _CONDITIONS,
    ("folder", "endpoint", "write"): ("aes", "kms", *_OF_BODIES, *_CONDITIONS),
    ("folder", "endpoint", "read"): ("range", *_CONDITIONS),
    ("folder", "endpoint", "delete"): _CONDITIONS,
}
_EXCLUSIVE = ({"aes", "kms", "customer_key"}, {"owner", "wrong_owner"}, set(_OF_BODIES), set(_CONDITIONS))

# What may happen right before a step, and to which calls.
EVENTS = {
    # The caller reads the file, and another program replaces it. The step does not wait for the maximum age.
    "replaced": {"write", "create", "append", "edit", "rename", "delete", "delete_many", "take"},
    # The caller reads the file, the keys of the cache expire, and another program replaces the file.
    "expired": {"read", "stat", "list", "write", "delete"},
    # Another program replaces the file, and a bit flips in its next download.
    "damaged": {"read"},
    # The caller lists the folder, another program adds a file, and the caller copies the folder at once, as `mv` does.
    "added": {"delete_tree"},
}
_EVENT_SHARES = {"replaced": 0.2, "expired": 0.03, "damaged": 0.2, "added": 0.4}
_EVENT_STORAGES = {"replaced": STORAGES, "expired": ("bucket",), "damaged": ("bucket",), "added": STORAGES}


class Step(NamedTuple):
    """One call through an interface. `other` is a second name, and `number` makes its bytes unlike those of others."""

    by: str
    call: str
    name: str
    other: str = ""
    size: int = 0
    number: int = 0
    options: tuple[str, ...] = ()
    event: str = ""

    @property
    def data(self) -> bytes:
        word = b"%d;" % self.number
        return (word * (self.size // len(word) + 1))[: self.size]

    def __repr__(self) -> str:
        named = (
            f"{name}={value!r}"
            for name, usual in self._field_defaults.items()
            if (value := getattr(self, name)) != usual
        )
        return f"Step({', '.join([*map(repr, self[:3]), *named])})".replace("n" * 300, "' + 'n' * 300 + '")


class Program(NamedTuple):
    """Steps in a new folder of a storage."""

    storage: str
    steps: list[Step]

    def __repr__(self) -> str:
        return "\n".join([f"Program({self.storage!r}, [", *(f"    {step}," for step in self.steps), "])"])


def generate(seed: int, length: int = 24) -> Program:
    """Return the program of a seed: another program fills the storage, and then mostly one interface works in it."""
    chance = random.Random(seed)
    storage = chance.choice(["bucket", *STORAGES])
    interfaces = [each for each in CALLS if each != OTHER and (each != "cache_s3" or storage == "bucket")]
    main = chance.choice([each for each in interfaces if each != "shell"] + ["endpoint", "mount"])
    author = _Author(chance, storage)
    for name in author.names[1:]:
        author.add(OTHER, "write", name)
    if storage == "folder":
        for call in chance.choices(["symlink", "symlink", "link", "setxattr"], k=chance.randint(1, 5)):
            author.add(OTHER, call)
    while len(author.steps) < length:
        by = chance.choices([main, OTHER, chance.choice(interfaces)], [78, 7, 15])[0]
        call = chance.choice(CALLS[by].split())
        is_possible = all(call not in calls or storage == only for only, calls in _ONLY_IN.items())
        if is_possible and (storage, by, call) != ("bucket", OTHER, "link"):
            author.add(by, call)
    if storage == "folder" and chance.random() < 0.3:
        author.add_link_beside_its_file(main)
    if (storage, main) == ("folder", "mount"):
        author.add(main, "symlink")  # at the end, since the twin cannot follow: see `allowed.py`
    steps = author.steps
    for step in [each for each in steps if each.call == "begin"]:
        steps.insert(steps.index(step) + chance.randint(1, 8), step._replace(call="complete", options=()))
    return Program(storage, steps)


class _Author:
    """Adds random steps. It has few names, and prefers those that probably exist, so one file meets many calls."""

    def __init__(self, chance: random.Random, storage: str) -> None:
        self._chance, self._storage = chance, storage
        odd = chance.sample(_ODD_NAMES + _ODD_KEYS * (storage == "bucket"), chance.choice([0, 0, 1, 2]))
        self.names = chance.sample(_FILES, 4) + [chance.choice(["", "d/"]) + name for name in odd]
        self.steps: list[Step] = []
        self._existing: set[str] = set()

    def add(self, by: str, call: str, name: str = "") -> None:
        chance = self._chance
        name, other = (name, "") if name else self._names_for(by, call)
        options = self._options_for(by, call)
        events = [each for each, calls in EVENTS.items() if call in calls and chance.random() < _EVENT_SHARES[each]]
        events = [each for each in events if by not in (OTHER, "shell") and self._storage in _EVENT_STORAGES[each]]
        size = chance.choice(_SIZES) if call in _WITH_BYTES else 0
        if size and not options and chance.random() < 0.005 and call != "create":  # a bucket would hang up on it
            size = LARGE_BYTES
        self.steps.append(Step(by, call, name, other, size, len(self.steps), options, events[0] if events else ""))
        if call in _WITH_BYTES or call in ("copy", "rename", "link", "symlink"):
            self._existing.add(name if call == "symlink" else other or name)
        if call in ("delete", "delete_many", "take", "rename", "delete_tree", "rename_folder"):
            self._existing -= {each for each in self._existing if f"{each}/".startswith(f"{name}/")}

    def add_link_beside_its_file(self, by: str) -> None:
        """Add a call for two names of one file, which names that are drawn one by one rarely are."""
        self.add(OTHER, "write", "linked")
        self.steps.append(Step(OTHER, "symlink", "link", "linked", number=len(self.steps)))
        if "rename" in CALLS[by].split():
            self.steps.append(Step(by, "rename", *self._chance.sample(["link", "linked"], 2), number=len(self.steps)))

    def _names_for(self, by: str, call: str) -> tuple[str, str]:
        chance = self._chance
        if call in LISTINGS:
            return chance.choice([*_FOLDERS, "", "", ""]), ""
        if call in ON_FOLDERS:
            return chance.choice(_FOLDERS), f"moved{len(self.steps)}" if call == "rename_folder" else ""
        names = [each for each in self.names if by in ("endpoint", "cache_s3", OTHER) or not each.endswith(_ODD_KEYS)]
        if call == "symlink":
            target = chance.choice(_LINK_TARGETS)
            free = [each for each in names if each not in self._existing] or names
            return chance.choice(["d/e", "d/data", "f/data", "g"] if target.endswith("set") else free), target
        name = chance.choice([each for each in names for _ in range(6 if each in self._existing else 1)])
        others = [each for each in names if each != name]
        if call == "link":
            others = [each for each in others if each not in self._existing] or others
        return name, chance.choice(others) if call in ("copy", "rename", "link") else ""

    def _options_for(self, by: str, call: str) -> tuple[str, ...]:
        offered, options = _OPTIONS.get((self._storage, by, call), ()), []
        count = self._chance.choice([1, 3, 5] if by == OTHER else [0, 0, 1, 1, 2])
        for option in self._chance.sample(offered, min(count, len(offered))):
            if option not in options and not any(option in group and group & {*options} for group in _EXCLUSIVE):
                options.append(option)
        return tuple(options)
