"""The types of the client's options: a type checker finds a user's mistakes, and rejects nothing that works."""

from __future__ import annotations

import inspect
import re
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import get_type_hints

from pyalluxio import AsyncFileSystem, FileSystem
from pyalluxio.client import arguments, file_info, policy
from pyalluxio.client.path_calls import _InternalOptions
from pyalluxio.wire.gen.block_worker_pb2 import CopyOf

# With those that are imported only for type checkers.
NAMES = vars(file_info) | vars(policy) | vars(arguments) | {"CopyOf": CopyOf}
PROGRAM = """
import array, io
from typing import assert_type
from pyalluxio import AsyncFileSystem, FileSystem
from pyalluxio.client.append.files import AppendingFile
from pyalluxio.client.arguments import WriteArguments
from pyalluxio.client.blocking.blocking_files import BufferedFile, WritableFile

async def main(fs: FileSystem, core: AsyncFileSystem, mode: str, options: WriteArguments) -> None:
    assert_type(fs.open("/a", read_type="NO_CACHE"), BufferedFile)
    assert_type(fs.open("/a", "xb", recursive=True), WritableFile)
    assert_type(fs.open("/a", "ab", create=False), AppendingFile)
    assert_type(fs.open("/a", "wt", encoding="ascii", ttl_ms=5), io.TextIOWrapper)
    fs.write_bytes("/a", array.array("i"), **options)
    fs.append("/a", io.BytesIO(), mode=0o600, if_file_id=1)
    fs.write_bytes("/a", "text")  # wrong
    fs.append("/a", "text")  # wrong
"""
WRITES = ('write_bytes("/a", b""', 'append("/a", b""', 'create_file("/a"', 'write_many({"/a": b""}')
CALLS = {
    "recursive": [
        *(f"{client}.{call}" for client in ("fs", "await core") for call in WRITES),
        *(f'fs.open("/a", {mode}' for mode in ('"wb"', '"ab"', '"wt"', "mode")),
    ],
    "is_checked": ['fs.open_file("/a"', 'await core.open_file("/a"', 'fs.open("/a"', 'fs.open("/a", "rt"'],
}


def test_mypy_reports_wrong_options_and_wrong_types(tmp_path: Path) -> None:
    """The blocking methods are derived from the coroutines, and could lose their types on that way."""
    lines = PROGRAM.splitlines()
    for name, calls in CALLS.items():
        ends = f"{name}=True)", f"{name[:-1]}=True)  # wrong", f"{name}='yes')  # wrong"
        lines += [f"    {call}, {end}" for call in calls for end in ends]
    (tmp_path / "user.py").write_text("\n".join(lines))
    command = [sys.executable, "-m", "mypy", "--strict", "--follow-imports=silent", "--cache-dir=/dev/null", "user.py"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=600, check=False)
    reported = {lines[int(number) - 1] for number in re.findall(r"(?m)^user\.py:(\d+): error", done.stdout)}
    assert reported == {line for line in lines if line.endswith("# wrong")}, done.stdout + done.stderr
    assert 'did you mean "recursive"?' in done.stdout


def keywords_of(method: Callable[..., object]) -> dict[str, object]:
    parameters = inspect.signature(method).parameters.values()
    return {one.name: eval(one.annotation, NAMES) for one in parameters if one.kind is one.KEYWORD_ONLY}


def without(options: dict[str, object], *names: str) -> dict[str, object]:
    return {name: kind for name, kind in options.items() if name not in names}


def test_the_types_are_those_of_the_real_parameters() -> None:
    """Otherwise a type checker would reject a new option, or accept one that is gone."""
    internal = get_type_hints(_InternalOptions, NAMES)
    read, write = keywords_of(AsyncFileSystem.open_file), keywords_of(AsyncFileSystem.create_file) | internal
    append = keywords_of(AsyncFileSystem.append)
    open_append = without(write | append, "mode", "mark")
    expected = {
        arguments.InternalArguments: internal,
        arguments.ReadArguments: read,
        arguments.WriteArguments: write,
        arguments.AppendArguments: without(write, *append),
        arguments.OpenWriteArguments: without(write, "mode"),
        arguments.OpenAppendArguments: open_append,
        arguments.OpenArguments: read | open_append | keywords_of(FileSystem.open),
    }
    for declared, real in expected.items():
        assert get_type_hints(declared, localns=NAMES) == real, declared
        assert not declared.__required_keys__
