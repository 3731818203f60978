"""No option of any command is ignored without a word: users would rely on a folder or a limit that is not there."""

from __future__ import annotations

import ast
import inspect
import json
import shlex
import sys
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import click
import pytest

from pyalluxio import cli
from pyalluxio.cli import ignored_options, main
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.up.void_options import warn_of_void_options
from pyalluxio.fuse.kernel.options import without_effect
from pyalluxio.processes import local_cluster
from pyalluxio.processes.local import handover
from pyalluxio.processes.up import sizes
from pyalluxio.processes.up.host_cache import HostCache
from tests.support.cli.commands import command_at, commands_of
from tests.unit.cli.conftest import Run

NO_CLUSTER = {
    "alluxio.master.hostname": "127.0.0.1",
    "alluxio.master.rpc.port": "1",
    "alluxio.user.rpc.retry.max.duration": "1ms",
}


def leaves() -> Iterator[tuple[tuple[str, ...], click.Command, list[click.Option]]]:
    for words in commands_of(main.program()):
        if not isinstance(command := command_at(words), click.Group):
            yield words, command, [each for each in command.params if isinstance(each, click.Option)]


@cache
def nodes_of(file: str) -> list[ast.AST]:
    return list(ast.walk(ast.parse(Path(file).read_text())))


def is_read(command: click.Command, name: str) -> bool:
    """Return whether each function with this parameter uses it, in the module of a command."""
    file = sys.modules[inspect.unwrap(command.callback).__module__].__file__
    return all(
        any(isinstance(node, ast.Name) and node.id == name for statement in each.body for node in ast.walk(statement))
        for each in nodes_of(file)
        if isinstance(each, ast.FunctionDef)
        if name in [argument.arg for argument in (*each.args.args, *each.args.kwonlyargs)]
    )


def test_the_whole_tree_of_commands(alluxio: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each option is read or warns that it is not, and takes one value or all; a -D that is not read is reported."""
    monkeypatch.setattr(click.Command, "invoke", lambda command, context: None)
    count = 0
    for words, command, options in leaves():
        if command.add_help_option:
            assert "-Dno.such has no effect" in alluxio(*words, "-Dno.such=1", "--help")[2], words
        for option in options:
            count += 1
            flag, place = option.opts[0], (words, option.opts)
            value = getattr(option.type, "choices", ["1"])[0]
            if option.expose_value:
                assert is_read(command, option.name), f"{place}: read it, or declare it with `accepted`"
            elif flag != "--literal":
                assert f"Warning: {flag} has no effect" in alluxio(*words, flag, *[value] * (not option.is_flag))[2]
            rivals = [each.opts[0] for each in options if each.name == option.name and each is not option]
            for rival in (*option.secondary_opts, *rivals):
                assert "cannot be combined" in alluxio(*words, flag, rival)[2], place
            if not option.is_flag and not option.multiple:
                code, _, err = alluxio(*words, flag, value, option.opts[-1], "2")
                assert "only the last one applies" in err or (code and "takes one value" in err), place
    assert count > 400


def test_two_folders_are_refused_and_a_later_size_applies(alluxio: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    """A job would write into the first folder, which is only a local one. Scripts put their defaults first."""
    calls = []
    monkeypatch.setattr(command_at(("up",)), "callback", lambda **options: calls.append(options))
    for words in (["--mount", "a", "--mount=b"], ["--dir", "a", "--dir", "b"], ["--readonly", "--writable"]):
        assert alluxio("up", *words)[0] == 1
    code, _, err = alluxio("up", "--cache-size", "1GB", "--cache-size", "2GB")
    assert (code, err) == (0, "Warning: --cache-size is given with different values; only the last one applies.\n")
    assert [each["cache_size"] for each in calls] == ["2GB"]


def test_warnings_name_options_that_exist() -> None:
    """A misspelt or renamed one would never be reported."""
    flags = {flag for _, _, options in leaves() for option in options for flag in option.opts}
    for file in Path(cli.__file__).parent.rglob("*.py"):
        for node in nodes_of(str(file)):
            if isinstance(node, ast.Call) and getattr(node.func, "id", "") == "warn_if_given":
                assert {each.value for each in node.args if isinstance(each, ast.Constant)} <= flags, file


@pytest.mark.parametrize(
    ("line", "void"),
    [
        ("fs ls -d -R --sort size /", "-R --sort"),
        ("fs ls --human-readable --json /", "-h"),
        ("fs ls --format yaml --json /", "--format"),
        ("fs du -h --yaml /", "-h"),
        ("fs stat -f %N --json /", "--format"),
        ("fs mount --readonly", "--readonly"),
        ("fs load / --submit --format json --verbose", "--format --verbose"),
        ("fs checkConsistency -t 2 /", "--threads"),
        ("fs cp -p /a file:///b", "--preserve"),
        ("fs rm -s true /a", "--syncParentNextTime"),
        ("cache ttl --unset /a --duration 1d", "--duration"),
        ("job submit --type free --src /a --overwrite false --batch-size 2", "--batch-size --overwrite"),
        ("conf get --unit MB", "--unit"),
        ("alluxio-start.sh -m -f -i backup master", "-i -f"),
        ("fs ls -R -R --sort size --sort size --format json --json /", ""),
        ("fs load / --progress --format json --verbose", ""),
        ("fsadmin report --json", ""),
        ("fsadmin report --format=yaml", ""),
        ("runTests --writeType THROUGH", ""),
    ],
)
def test_an_option_that_another_makes_void(alluxio: Run, monkeypatch: pytest.MonkeyPatch, line: str, void: str) -> None:
    monkeypatch.setenv(handover.OVERRIDES_VARIABLE, json.dumps(NO_CLUSTER))
    err = alluxio(*shlex.split(line))[2]
    assert "Usage:" not in err
    assert [each.split()[1] for each in err.splitlines() if "has no effect" in each] == void.split()


@pytest.mark.parametrize(
    ("line", "warning"),
    [
        ("version -Dalluxio.master.rpc.port=1", "-Dalluxio.master.rpc.port has no effect on this command."),
        ("conf get alluxio.home -Dalluxio.worker.ramdisk.size=1GB", "ramdisk.size has no effect on this command."),
        ("conf get alluxio.home -Dcolour=red", "-Dcolour has no effect on this command."),
        ("conf get alluxio.debug -Dalluxio.debug=true -Dalluxio.debug=false", "only the last one applies."),
        ("init validate --type conf -Dcolour=red", "colour has no effect: it is not a known property."),
        (
            "init validate --type conf -Dalluxio.debug=true",
            "alluxio.debug has no effect: nothing here uses it.",
        ),
        ("init validate --type conf -Dfs.s3a.endpoint=x -Dalluxio.worker.ramdisk.size=${size} -Dsize=1GB", ""),
        ("conf get alluxio.worker.ramdisk.size -Dalluxio.worker.memory.size=${size} -Dsize=1GB", ""),
    ],
)
def test_properties(alluxio: Run, line: str, warning: str) -> None:
    """Only properties that nothing has read are reported, also if they have an old name or are variables."""
    code, _, err = alluxio(*line.split())
    assert code == 0
    assert [each.endswith(warning) for each in err.splitlines()] == [True] * bool(warning), err


def test_a_repeated_option_of_a_storage_is_reported_without_its_value(alluxio: Run, tmp_path: Path) -> None:
    keys = ("--option", "s3a.secretKey=hunter1", "--option", "s3a.secretKey=hunter2")
    err = alluxio("exec", "hdfsMountTest", "--readonly", *keys, str(tmp_path))[2]
    assert err == "Warning: s3a.secretKey is given with different values; only the last one applies.\n"


@pytest.mark.parametrize(
    ("text", "void"),
    [
        ("rw,nosuid,nodev,relatime,_netdev,nofail,x-systemd.after=a,x-systemd.after=b,uid=1,uid=1", ""),
        ("ro,rw", "ro"),
        ("attr_timeout=1,attr_timeout=600", "attr_timeout"),
        ("write_type=THROUGH,alluxio.user.file.writetype.default=MUST_CACHE", "write_type"),
        ("kernel_cache,max_read=4096,suid", "kernel_cache max_read suid"),
        ("ro,write_type=THROUGH", "write_type"),
        ("allow_other,allow_root", "allow_other"),
        ("umask=022,fmask=133", ""),
        ("umask=022,fmask=133,dmask=022", "umask"),
    ],
)
def test_mount_options(text: str, void: str) -> None:
    assert [sentence.split()[3] for sentence in without_effect([text])] == void.split()


def test_options_of_up_that_its_processes_have_not_got(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The endpoint has the port of --port, whatever -D says; the messages of the mount's own command are not shown."""
    given = {local_cluster.PROXY_PORT: "1", sizes.QUOTA: "1GB", "alluxio.proxy.processes": "1"}
    cluster = local_cluster.make(tmp_path, 1, 1, given | {local_cluster.PROXY_PORT: "2"}, lambda text: None)
    cluster.write()
    mount_options = ["big_writes,alluxio.worker.ramdisk.size=1GB,alluxio.fuse.debug.enabled=true"]
    with click.Context(main.program()) as context:
        ignored_options.check_line(command_at(("up",)), "up", ["--port", "2", "--cache-size", "2GB"], context)
        warn_of_void_options(HostCache(tmp_path, print, cluster=cluster), Invocation(given, given=given), mount_options)
    assert [line.partition(" has no effect")[0].split()[-1] for line in capsys.readouterr().err.splitlines()] == [
        "--cache-size",
        f"-D{local_cluster.PROXY_PORT}",
        "big_writes",
        "alluxio.worker.ramdisk.size",
        "alluxio.fuse.debug.enabled",
    ]
