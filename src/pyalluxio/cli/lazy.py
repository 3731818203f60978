"""Groups of commands whose modules are imported only when one of their commands runs.

A command line lives for a quarter of a second: importing the modules of forty commands to run one would take longer. So
a group has only the name, the location and a short description of each command.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from importlib import import_module
from typing import NamedTuple

import click

from pyalluxio.cli import ignored_options
from pyalluxio.errors import Unimplemented

HELP_NAMES = {"help_option_names": ["-h", "--help"]}


class Place(NamedTuple):
    """Where a command is: `module:attribute`, and the sentence that the overview shows for it."""

    target: str
    summary: str
    hidden: bool = False


class LazyGroup(click.Group):
    """A click group whose commands are `places`; unknown words get the nearest known one."""

    def __init__(
        self,
        name: str,
        help: str,  # noqa: A002
        places: dict[str, Place],
        epilog: str | None = None,
        tasks: Mapping[str, Sequence[str]] | None = None,
    ) -> None:
        """tasks  headings of the overview, with their commands in order"""
        super().__init__(name, help=help, context_settings=HELP_NAMES, epilog=epilog, no_args_is_help=False)
        self.places = places
        self._tasks = tasks or {}
        self.invoke_without_command = True
        self.callback = _show_usage_without_command

    def list_commands(self, ctx: click.Context) -> list[str]:
        return sorted({*self.places, *self.commands})

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        place = self.places.get(cmd_name)
        if place is None:
            return super().get_command(ctx, cmd_name)
        module, _, attribute = place.target.partition(":")
        command = getattr(import_module(module), attribute)
        assert isinstance(command, click.Command), place.target
        return command

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        if args and not args[0].startswith("-") and self.get_command(ctx, args[0]) is None:
            from pyalluxio.cli import unsupported

            sentence = unsupported.sentence([*ctx.command_path.split()[1:], *args])
            if sentence is not None:
                raise Unimplemented(sentence)
            raise click.UsageError(f'Unknown command "{args[0]}".{nearest(args[0], self.list_commands(ctx))}', ctx)
        name, command, words = super().resolve_command(ctx, args)
        if name and command and not isinstance(command, click.Group) and not ctx.resilient_parsing:
            ignored_options.check_line(command, name, words, ctx)
        return name, command, words

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        left = {name: summary for name in self.list_commands(ctx) if (summary := self._summary(ctx, name))}
        width = max(map(len, left)) if self._tasks else 0
        for heading, names in {**self._tasks, "Other commands" if self._tasks else "Commands": list(left)}.items():
            if rows := [(name.ljust(width), left.pop(name)) for name in names if name in left]:
                with formatter.section(heading):
                    formatter.write_dl(rows)

    def _summary(self, ctx: click.Context, name: str) -> str:
        if name in self.places:
            place = self.places[name]
            return "" if place.hidden else place.summary
        command = self.commands[name]
        return "" if command.hidden else command.get_short_help_str(limit=100)


def _show_usage_without_command() -> None:
    """Print the help of a group that was called alone, which is not an error."""
    context = click.get_current_context()
    if context.invoked_subcommand is None:
        click.echo(context.get_help())


def nearest(word: str, known: Sequence[str]) -> str:
    """Return " Did you mean …?" for the known words closest to `word`, or nothing."""
    from difflib import get_close_matches

    close = get_close_matches(word.lower(), [name.lower() for name in known], n=3, cutoff=0.6)
    names = [name for name in known if name.lower() in close]
    return f" Did you mean {' or '.join(names)}?" if names else ""
