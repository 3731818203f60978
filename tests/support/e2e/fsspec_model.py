"""Random calls of fsspec, on our file system and on fsspec's local one: results, errors and trees must be the same.

Both are called with the same relative paths below a folder of their own. `_is_different` lists the calls that differ on
purpose.
"""

from __future__ import annotations

import contextlib
import random
import re
import shutil
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from fsspec import AbstractFileSystem
from fsspec.implementations.local import LocalFileSystem

from pyalluxio.errors import AlluxioError

NAMES = ("a", "b", "a.csv", "b.csv", ".c", "d e", "k=ä+%20")
PATTERNS = ("*", "*", "**", "?", "*.csv", "[ab]*", "[!a]*", "a*", ".*")
# Programs catch these by their class. Of other errors it only counts that the call fails.
KINDS = (FileNotFoundError, FileExistsError, NotADirectoryError, IsADirectoryError)


class Relative(str):
    """An argument that is a path below the folder of either side."""

    __slots__ = ()


class OnDisk(str):
    """An argument that is a path below the local folder of either side, for `put` and `get`."""

    __slots__ = ()


@dataclass
class Side:
    """One file system, with its folder and a local one."""

    fs: AbstractFileSystem
    top: str
    disk: Path

    def call(self, name: str, args: tuple[Any, ...], options: dict[str, Any]) -> Any:
        """Return the comparable result of a call, or its error."""
        bound = partial(_STEPS[name], self.fs) if name in _STEPS else getattr(self.fs, name)
        try:
            result = bound(*self._absolute(args), **options)
            if name == "walk":
                result = sorted((at, sorted(folders), sorted(files)) for at, folders, files in result)
        except (OSError, ValueError, AlluxioError) as error:
            return error
        result = self._plain(result)
        return sorted(result, key=str) if name in ("ls", "listdir") else result

    def _absolute(self, value: Any) -> Any:
        if isinstance(value, list | tuple):
            return type(value)(map(self._absolute, value))
        if isinstance(value, Relative | OnDisk):
            return f"{self.top if isinstance(value, Relative) else self.disk}/{value}"
        return value

    def _plain(self, value: Any) -> Any:
        if isinstance(value, dict) and "type" in value:
            return self._plain(value["name"]), value["size"] if value["type"] == "file" else "directory"
        if isinstance(value, dict):
            return {self._plain(key): self._plain(one) for key, one in value.items()}
        if isinstance(value, list | tuple):
            return [self._plain(one) for one in value]
        if isinstance(value, Exception):
            return "error"
        return value.removeprefix(self.top) if isinstance(value, str) else value

    def tree(self) -> dict[str, bytes | None]:
        """Return the content of each file, and None for each directory."""
        return _tree(self.fs, self.top) | {f"disk{k}": v for k, v in _tree(LocalFileSystem(), str(self.disk)).items()}


class _Local(LocalFileSystem):
    """Lets a file be copied onto itself, as release 0.3 and fsspec's memory file system do."""

    def cp_file(self, path1: str, path2: str, **options: Any) -> None:
        with contextlib.suppress(shutil.SameFileError):
            super().cp_file(path1, path2, **options)


def _tree(fs: AbstractFileSystem, top: str) -> dict[str, bytes | None]:
    found = fs.find(top, withdirs=True, detail=True)
    files = [name for name, one in found.items() if one["type"] == "file"]
    contents = fs.cat(files) if files else {}
    return {name[len(top) :]: contents.get(name) for name in found}


def _read(fs: AbstractFileSystem, path: str, offset: int, count: int) -> Any:
    with fs.open(path, block_size=7) as file:
        return file.seek(offset), file.read(count), file.readline(), file.readline(3), file.tell(), file.readlines()


def _write(fs: AbstractFileSystem, path: str, mode: str, data: bytes) -> Any:
    with fs.open(path, mode, block_size=7) as file:
        return file.write(data), file.write(data), file.tell()


def _transaction(fs: AbstractFileSystem, paths: list[str], data: bytes, fails: bool) -> None:
    with contextlib.suppress(KeyError), fs.transaction:
        for number, path in enumerate(paths):
            fs.pipe(path, data * number) if number % 2 else fs.write_text(path, str(data))
        if fails:
            raise KeyError


_STEPS: dict[str, Callable[..., Any]] = {"read": _read, "write": _write, "in_transaction": _transaction}


class Calls:
    """Draws calls whose paths mostly exist in the current tree."""

    def __init__(self, chance: random.Random) -> None:
        self._chance = chance
        self.tree: dict[str, bytes | None] = {}

    def path(self, prefix: str = "/") -> Relative:
        chance = self._chance
        known = [name.removeprefix(prefix) for name in self.tree if name.startswith(prefix)]
        names = chance.choice(known).split("/") if known and chance.random() < 0.85 else [chance.choice(NAMES)]
        while chance.random() < 0.25:
            names.append(chance.choice(NAMES))
        return Relative("/".join(names))

    def new_path(self) -> Relative:
        folders = [name for name, content in self.tree.items() if content is None and not name.startswith("disk")]
        fresh = Relative(f"{self._chance.choice(folders)}/{self._chance.choice(NAMES)}"[1:])
        return self._chance.choice((fresh, fresh, self.path()))

    def pattern(self) -> Relative:
        chance = self._chance
        names = [chance.choice(PATTERNS) if chance.random() < 0.5 else name for name in self.path().split("/")]
        return Relative("/".join(names) + chance.choice(("", "", "", "/", "/*", "/**")))

    def data(self) -> bytes:
        return bytes(self._chance.choices(b"abc\n", k=self._chance.choice((0, 1, 10, 40))))

    def draw(self) -> tuple[str, tuple[Any, ...], dict[str, Any]]:
        pick = self._chance.choice
        path, other, new, pattern, data = self.path(), self.path(), self.new_path(), self.pattern(), self.data()
        flag, detail, depth = pick((True, False)), pick((True, False)), pick((None, None, 1, 2, 3))
        start, end, count = pick((None, 0, 3, -5, -100, 100)), pick((None, 0, 8, -2, 100)), pick((1, 5, 100))
        shown = Relative(path + pick(("", "", "/")))
        source, target = pick((path, shown, pattern, [path, other])), Relative(new + pick(("", "/")))
        on_disk = OnDisk(self.path("disk/") + pick(("", "/")))
        copying = {"recursive": flag, "maxdepth": depth}
        if isinstance(source, list):  # fsspec gives files with one name the same target, and any of a batch may be last
            copying["batch_size"] = 1
        in_order = {"batch_size": 1} if isinstance(source, str) and _may_overlap(source, target) else {}
        return pick(
            [
                *((name, (shown,), {}) for name in ("info", "exists", "lexists", "isfile", "isdir", "read_text")),
                *((name, (path, count), {}) for name in ("head", "tail")),
                ("ls", (shown,), {"detail": detail}),
                ("find", (shown,), {"maxdepth": depth, "withdirs": flag, "detail": detail}),
                ("walk", (shown,), {"maxdepth": depth, "topdown": flag, "on_error": pick(("omit", "raise"))}),
                *[("glob", (pattern,), {"maxdepth": depth, "detail": detail})] * 3,
                ("du", (path,), {"maxdepth": depth, "total": flag}),
                ("expand_path", (source,), {"maxdepth": depth, "recursive": flag}),
                ("cat", (source,), {"recursive": flag, "on_error": pick(("raise", "omit", "return"))}),
                ("cat_file", (path, start, end), {}),
                ("cat_ranges", ([path, other], [0, 2], [count, 9]), {}),
                ("read_block", (path, pick((0, 3)), count), {"delimiter": pick((None, b"\n"))}),
                ("read", (path, pick((0, 3, 100)), pick((0, 4, -1))), {}),
                ("write", (new, pick(("wb", "xb")), data), {}),
                *[("pipe_file", (new, data), {"mode": pick(("overwrite", "create"))})] * 2,
                ("in_transaction", ([new, pick((new, self.new_path()))], data, flag), {}),
                ("touch", (new,), {}),
                *[("mkdir", (new,), {"create_parents": flag})] * 2,
                ("makedirs", (new,), {"exist_ok": flag}),
                ("rmdir", (path,), {}),
                ("rm_file", (path,), {}),
                ("rm", (path,), {"recursive": flag}),
                *[("mv", (path, pick((new, other))), {})] * 3,
                ("cp_file", (path, new), {}),
                ("copy", (source, target), copying | in_order),
                ("get", (source, on_disk), copying),
                ("put", (on_disk, target), {"recursive": flag, "maxdepth": depth}),
            ]
        )


def _may_overlap(source: str, target: str) -> bool:
    """Return whether a copy may replace one of its sources. Its result then depends on the order within a batch."""
    fixed = re.split(r"[*?[]", source)[0]
    return target.startswith(fixed) or fixed.startswith(target)


def compare(fs: AbstractFileSystem, top: str, folder: Path, seed: int, count: int) -> list[str]:
    """Make `count` random calls on a random tree, and describe those whose outcomes differ."""
    chance = random.Random(seed)
    calls = Calls(chance)
    ours = Side(fs, top, folder / "ours")
    local = Side(_Local(auto_mkdir=True), str(folder / "top"), folder / "theirs")
    files = {"/".join([*chance.choices(NAMES[:2], k=chance.randrange(4)), chance.choice(NAMES[2:])]) for _ in range(9)}
    tree = {"": None, "disk": None, "disk/a/b.csv": b"disk"} | {f"/{name}": calls.data() for name in sorted(files)}
    _plant(tree, ours, local)
    calls.tree = local.tree()
    differences = []
    for _ in range(count):
        name, args, options = calls.draw()
        if _is_different(name, args, options, calls.tree):
            continue
        expected, actual = local.call(name, args, options), ours.call(name, args, options)
        has_failed = isinstance(expected, Exception)
        if has_failed:
            is_same = _is_same_error(actual, expected, args, calls.tree)
        else:
            is_same = not isinstance(actual, Exception) if name in _CHANGING else actual == expected
        if not is_same:
            differences.append(f"{name}{args} {options}: {actual!r} instead of {expected!r}")
        if name in _CHANGING or name == "write":
            calls.tree, our_tree = local.tree(), ours.tree()
            if our_tree != calls.tree:
                if is_same and not has_failed:
                    differences.append(f"{name}{args} {options}: {set(our_tree.items()) ^ set(calls.tree.items())}")
                _plant(calls.tree, ours)
    return differences


_CHANGING = frozenset(
    {"pipe_file", "in_transaction", "touch", "mkdir", "makedirs", "rmdir", "rm_file", "rm", "mv"}
    | {"cp_file", "copy", "get", "put"}
)


def _plant(tree: dict[str, bytes | None], *sides: Side) -> None:
    for side in sides:
        shutil.rmtree(side.disk, ignore_errors=True)
        if side.fs.exists(side.top):
            side.fs.rm(side.top, recursive=True)
        for fs, top, prefix in ((side.fs, side.top, ""), (LocalFileSystem(auto_mkdir=True), str(side.disk), "disk")):
            own = {top + name.removeprefix(prefix): one for name, one in tree.items() if name.split("/")[0] == prefix}
            for path in (path for path, content in own.items() if content is None):
                fs.makedirs(path, exist_ok=True)
            fs.pipe({path: content for path, content in own.items() if content is not None})


def _is_different(name: str, args: tuple[Any, ...], options: dict[str, Any], tree: dict[str, bytes | None]) -> bool:
    """Return whether the file systems answer a call differently on purpose."""

    def is_directory(path: str) -> bool:
        return tree.get(f"/{path}", b"") is None

    match name:
        case "lexists":  # the local one alone minds a slash after the name of a file
            return bool(args[0].endswith("/"))
        case "cat_file":  # the local one fails, or reads everything, if the end is before the start
            length = len(tree.get(f"/{args[0]}") or b"")
            start, end, _ = slice(*args[1:]).indices(length)
            return start > end or (args[1] or 0) > end or (args[2] or 0) < -length
        case "read_block":  # the local one fails beyond the end
            return bool(args[1] > len(tree.get(f"/{args[0]}") or b""))
        case "rm" | "rm_file":  # here they delete an empty directory, as fsspec's own `rm` expects
            return is_directory(args[0]) and not options.get("recursive")
        case "mv":  # a file replaces one in the target directory, as with the shell's `mv`
            return f"/{args[1]}/{args[0].rpartition('/')[2]}" in tree
        case "in_transaction":  # the local one finds a path that is a directory, or becomes one, only at the end
            first, second = (f"{path}/" for path in args[0])
            is_nested = first != second and (first.startswith(second) or second.startswith(first))
            return is_nested or any(map(is_directory, args[0]))
    return False


def _is_same_error(actual: Any, expected: Exception, args: tuple[Any, ...], tree: dict[str, bytes | None]) -> bool:
    """Return whether an error is of the expected class. If several things are wrong, each may be reported first."""
    kind = next((kind for kind in KINDS if isinstance(expected, kind)), None)
    if kind is None:
        return isinstance(actual, OSError if type(expected) is OSError else Exception)
    named = [one for one in args if isinstance(one, Relative | OnDisk | list)]
    files = tuple(f"{name}/" for name, content in tree.items() if content is not None)
    return isinstance(
        actual, KINDS if len(named) > 1 or isinstance(named[0], list) or f"/{named[0]}".startswith(files) else kind
    )
