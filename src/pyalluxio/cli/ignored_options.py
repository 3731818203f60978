"""No option is ignored without a word.

click keeps the last value of a repeated option. After `up --mount ~/a --mount ~/b`, a job would then write into ~/a,
which is only a local folder. So the same rules hold for all commands:

- Of a setting that is given twice, the last value applies, with a warning: scripts override their own defaults that
  way. Settings are numbers, sizes, times, choices and properties.
- Any other option with two values, such as two paths or `--readonly --writable`, is refused before the command begins.
- An option that has no effect gets a warning, and the command goes on, so that scripts for 2.9 keep working. A command
  declares it with `accepted` if it never has one, and otherwise calls `warn_if_given`.
- `Invocation` warns of a `-D` that the command has not read.

Warnings name options and never their values, which may be credentials.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterable, Sequence
from typing import Any

import click

from pyalluxio.path import printable

# Keys in `Context.meta`, which a command shares with those that it invokes, as `join` does with `up`.
_GIVEN, _PRINTED = "pyalluxio.given_options", "pyalluxio.printed_warnings"
_SETTING_TYPES = (click.types.IntParamType, click.types.FloatParamType, click.Choice)
_SETTING_METAVARS = ("SIZE", "TIME", "AGE")
_LAST_APPLIES = "{} is given with different values; only the last one applies."


def check_line(command: click.Command, name: str, words: Sequence[str], parent: click.Context) -> None:
    """Note which options a command was given. Raises UsageError: two values conflict."""
    context = click.Context(command, parent, name, resilient_parsing=True)  # click reports other mistakes later
    options = [copy.copy(each) for each in command.get_params(context) if isinstance(each, click.Option)]
    repeatable = {option.name for option in options if option.multiple}
    for option in options:
        option.multiple = True  # so that the parser keeps every value
    parser = click.Command(name, params=[*options], add_help_option=False).make_parser(context)
    values, _, given = parser.parse_args(list(words))
    for target, its_values in values.items():
        if target in repeatable or len(set(its_values)) == 1:
            continue
        same = [option for option in options if option.name == target and option in given]
        if same[0].is_flag:
            flags = [flag for option in same for flag in (option.opts[0], *option.secondary_opts[:1])]
            raise click.UsageError(f"{' and '.join(flags)} cannot be combined: give one of them.", context)
        spellings = "/".join(same[0].opts)
        if not isinstance(same[0].type, _SETTING_TYPES) and same[0].metavar not in _SETTING_METAVARS:
            count = len(set(its_values))
            raise click.UsageError(f"{spellings} takes one value, and has got {count}: give it once.", context)
        warn(_LAST_APPLIES.format(spellings))
    parent.meta[_GIVEN] = {flag for option in given for flag in option.opts}


def warn_if_given(*flags: str, because: str) -> None:
    """Warn of each of these options that is on the command line, by whichever of its names."""
    context = click.get_current_context(silent=True)
    for flag in flags:
        if context is not None and flag in context.meta.get(_GIVEN, ()):
            warn(f"{flag} has no effect: {because}.")


def accepted(*flags: str, because: str, **attributes: Any) -> Callable[[Callable[..., Any]], Callable[..., Any]]:
    """Return the decorator for an option that scripts may have, and that never has an effect."""
    return click.option(
        *flags,
        expose_value=False,
        callback=lambda *_: warn_if_given(flags[0], because=because),
        help=f"Has no effect: {because}.",
        **attributes,
    )


def last_values(properties: Iterable[tuple[str, str]]) -> dict[str, str]:
    """Return the last value of each property, and warn of those that had another one before."""
    values: dict[str, str] = {}
    for key, value in properties:
        if values.get(key, value) != value:
            warn(_LAST_APPLIES.format(key))
        values[key] = value
    return values


def warn(sentence: str) -> None:
    """Print a warning on standard error, once for each command."""
    context = click.get_current_context(silent=True)
    printed = set() if context is None else context.meta.setdefault(_PRINTED, set())
    if sentence not in printed:
        printed.add(sentence)
        click.echo(f"Warning: {printable(sentence)}", err=True)
