"""The output of commands: text for people, JSON or YAML for programs; colours and bars on terminals only.

Every command that shows something takes `--json` and `--yaml`. `--format` is the equivalent of the newer command line,
and they override it; `fs stat` has none, where 2.9 uses the name for a pattern.

click removes colours if the output is not a terminal, and `cli/main.py` if NO_COLOR is set.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import wraps
from typing import Any

import click

from pyalluxio.cli.ignored_options import warn_if_given
from pyalluxio.errors import AlluxioError
from pyalluxio.path import printable as printable

TEXT, JSON, YAML = "text", "json", "yaml"


def form_options(default: str = TEXT, *, has_format: bool = True) -> Callable[[Callable[..., Any]], Callable[..., Any]]:
    """Return a decorator that gives a command the options, and its function the argument `form`."""

    def decorate(function: Callable[..., Any]) -> Callable[..., Any]:
        @wraps(function)
        def command(*args: Any, as_json: bool, as_yaml: bool, named_form: str | None = None, **more: Any) -> Any:
            if as_json and as_yaml:
                raise click.UsageError("--json and --yaml cannot be combined: give one of them.")
            form = JSON if as_json else YAML if as_yaml else named_form or default
            if named_form not in (None, form):
                warn_if_given("--format", because=f"--{form} takes precedence")
            return function(*args, form=form, **more)

        options = [
            click.option("--yaml", "as_yaml", is_flag=True, help="Print YAML."),
            click.option("--json", "as_json", is_flag=True, help="Print JSON."),
        ]
        if has_format:
            choice = click.Choice([TEXT, JSON, YAML])
            options.append(click.option("--format", "named_form", type=choice, show_default=default))
        decorated: Callable[..., Any] = command
        for option in options:
            decorated = option(decorated)
        return decorated

    return decorate


def show(form: str, content: Any, text: Callable[[], Iterable[str]]) -> None:
    """Print plain data as JSON or YAML, or the lines of `text`."""
    if form != TEXT:
        click.echo(as_json(content) if form == JSON else as_yaml(content))
    elif lines := list(text()):
        click.echo("\n".join(lines))


Output = Callable[[Callable[[], Any], Callable[[], Iterable[str]]], None]


@contextmanager
def listing(form: str) -> Iterator[Output]:
    """Provide a function that outputs one of several items, given its plain data and its text.

    Text is printed at once. Data is printed as one list in the end, even if items are missing because of an error.
    """
    found: list[Any] = []

    def output(content: Callable[[], Any], text: Callable[[], Iterable[str]]) -> None:
        if form == TEXT:
            # Programs get names unchanged: click would remove what looks like a colour code.
            click.echo("\n".join(map(printable, text()) if sys.stdout.isatty() else text()), color=True)
        else:
            found.append(content())

    try:
        yield output
    except AlluxioError:
        if found:
            show(form, found, list)
        raise
    if form != TEXT:
        show(form, found, list)


def as_json(content: Any) -> str:
    import json

    return json.dumps(content, indent=4)


def as_yaml(content: Any) -> str:
    """Return plain data as YAML, keys sorted, each text in one line."""
    import yaml

    text: str = yaml.safe_dump(content, allow_unicode=True, indent=4, width=float("inf"))
    return text.rstrip("\n")


BAR_WIDTH = 30
_GOOD = ("ACTIVE", "AVAILABLE", "LEADER", "PRIMARY", "STANDBY", "healthy")
_BAD = ("DECOMMISSIONED", "DISABLED", "LOST", "UNAVAILABLE", "not running", "recovering", "unhealthy")
# Compiled on first use: most commands do not need it.
_STATE = rf"(?<!\S)(?:{'|'.join([*_GOOD, *_BAD])})(?![^\s:])"


def with_states(lines: Iterable[str]) -> Iterator[str]:
    """Yield the lines of a report with the states of nodes in green or red."""
    for line in lines:
        yield re.sub(_STATE, lambda found: click.style(found[0], fg="green" if found[0] in _GOOD else "red"), line)


def bar(percentage: int) -> str:
    """Return a bar, after two blanks, to follow a percentage; "" if the output is not a terminal."""
    if not sys.stdout.isatty():
        return ""
    full = round(min(max(percentage, 0), 100) * BAR_WIDTH / 100)
    return f"  [{'#' * full}{'.' * (BAR_WIDTH - full)}]"
