"""Text for people, data for programs: the same two options everywhere, and nothing for terminals in a pipe."""

from __future__ import annotations

import json
import sys

import click
import pytest
import yaml

from pyalluxio.cli import forms, main
from pyalluxio.cli.lazy import LazyGroup
from tests.support.cli.commands import ACTS, command_at, commands_of, shows_something
from tests.unit.cli.conftest import Run


def test_every_command_that_shows_something_shows_it_to_programs() -> None:
    """Who writes a script should not have to find out command by command, nor cut columns out of a text."""
    leaves = {words: command_at(words) for words in commands_of(main.program())}
    leaves = {words: command for words, command in leaves.items() if not isinstance(command, LazyGroup)}
    options = {words: {option for each in command.params for option in each.opts} for words, command in leaves.items()}
    with_data = {words for words, known in options.items() if {"--json", "--yaml"} <= known}
    assert with_data == {words for words in leaves if shows_something(words)}
    assert {*leaves} >= ACTS


CONTENT = {"b": [{"y": 1, "x": "a: b"}, [], {}], "a: 1": {}, "on": None, "1.5": "no", "d": "\x7f\u2028\U0001f600 'é'\n"}


def test_both_forms_say_the_same() -> None:
    """Names of files hold everything, also what YAML takes for a number, a truth value or the end of a line."""
    assert json.loads(forms.as_json(CONTENT)) == CONTENT
    assert yaml.safe_load(forms.as_yaml(CONTENT)) == CONTENT
    assert forms.as_yaml({"b": 1, "a": "x " * 200}).splitlines()[1] == "b: 1", "keys are sorted, long texts not folded"


@pytest.mark.parametrize("words", [["--json"], ["--format", "json"], ["--format", "text", "--json"]])
def test_ways_to_ask_for_it(alluxio: Run, words: list[str]) -> None:
    """The last is what `fsadmin report --json` becomes."""
    code, out, _ = alluxio("conf", "get", "alluxio.master.rpc.port", *words)
    assert (code, json.loads(out)["value"]) == (0, "19998")


def test_a_name_is_one_for_programs_and_no_command_for_a_terminal(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """`fs ls | xargs` looked for a file without its colour; on a terminal a name could write what it liked."""
    name = "/d/\x1b[31mred\x1b]0;title\x07"
    for is_terminal, expected in ((False, name), (True, r"/d/\x1b[31mred\x1b]0;title\x07")):
        monkeypatch.setattr(sys.stdout, "isatty", lambda is_terminal=is_terminal: is_terminal)
        with forms.listing(forms.TEXT) as tell:
            tell(dict, lambda: [name])
        assert capsys.readouterr().out == f"{expected}\n"


def test_two_forms_at_once_are_a_mistake(alluxio: Run) -> None:
    assert alluxio("info", "version", "--json", "--yaml")[0] == 1


def test_colours_and_bars_are_for_terminals(monkeypatch: pytest.MonkeyPatch) -> None:
    """`grep LOST` has to find the word, and a log file no escape sequences; paths that look like states stay plain."""
    [line] = forms.with_states(["worker1          LOST            7  /LOST"])
    assert line == f"worker1          {click.style('LOST', fg='red')}            7  /LOST"
    assert forms.bar(50) == ""
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True, raising=False)
    assert forms.bar(50) == f"  [{'#' * 15}{'.' * 15}]"


@pytest.mark.parametrize(("variable", "is_coloured"), [("", True), ("1", False)])
def test_no_color_is_heard(monkeypatch: pytest.MonkeyPatch, variable: str, is_coloured: bool) -> None:
    """https://no-color.org: for people who cannot read yellow on white."""
    monkeypatch.setenv("NO_COLOR", variable)
    seen: list[bool | None] = []
    command = click.Command("x", callback=lambda: seen.append(click.get_current_context().color))
    monkeypatch.setattr(main, "program", lambda: command)
    assert main.run([]) == 0
    assert seen == [None if is_coloured else False]
