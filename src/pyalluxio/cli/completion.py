"""`alluxio completion`: shell completion of commands, options, and paths of the cluster.

click prints the candidates when the program is called with `_ALLUXIO_COMPLETE` set; the script printed here does so.
"""

from __future__ import annotations

import asyncio
import contextlib
from typing import TYPE_CHECKING, ClassVar

import click
from click.shell_completion import BashComplete, CompletionItem, add_completion_class, get_completion_class

from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.errors import AlluxioError

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation

SHELLS = ("bash", "zsh", "fish")
VARIABLE = "_ALLUXIO_COMPLETE"

# The user waits for the completion, so an unreachable cluster must not block the prompt.
ASKS_FOR_S = 2.0
NAMES_MAX = 200

# The first word of these is a file of this host.
_LOCAL_FIRST = frozenset({"copyFromLocal"})


@add_completion_class
class _Bash(BashComplete):
    """Unlike click's own script this one quotes names with blanks, and puts no blank behind a directory."""

    source_template: ClassVar[str] = """\
%(complete_func)s() {
    local line
    COMPREPLY=()
    while IFS= read -r line; do
        case $line in
            plain,*) COMPREPLY+=("$(printf '%%q' "${line#plain,}")") ;;
            *) compopt -o default ;;
        esac
    done < <(COMP_WORDS="${COMP_WORDS[*]}" COMP_CWORD=$COMP_CWORD %(complete_var)s=bash_complete "$1" 2> /dev/null)
    if [[ ${#COMPREPLY[@]} -eq 1 && ${COMPREPLY[0]} == */ ]]; then compopt -o nospace; fi
}
complete -F %(complete_func)s %(prog_name)s
"""


@click.command("completion", context_settings=HELP_NAMES)
@click.argument("shell", type=click.Choice(SHELLS))
def command(shell: str) -> None:
    """Print the script that makes a shell complete commands, options and paths.

    \b
    Examples:
      source <(alluxio completion bash)                                  # this shell
      alluxio completion fish > ~/.config/fish/completions/alluxio.fish  # every later one
    """
    from pyalluxio.cli.main import program

    found = get_completion_class(shell)
    assert found is not None, shell
    click.echo(found(program(), {}, "alluxio", VARIABLE).source())


def paths(context: click.Context, _: click.Parameter, incomplete: str) -> list[CompletionItem]:
    """Return the paths of the cluster that begin with `incomplete`; none when it does not answer in time."""
    words = context.params.get("words") or ()
    if context.info_name in _LOCAL_FIRST and not words:
        return [CompletionItem(incomplete, type="file")]
    if not incomplete.startswith("/"):
        return [] if incomplete else [CompletionItem("/")]
    with contextlib.suppress(AlluxioError, OSError, TimeoutError):
        return [CompletionItem(path) for path in asyncio.run(_matching(context.obj, incomplete))]
    return []


async def _matching(invocation: Invocation, incomplete: str) -> list[str]:
    from pyalluxio.client.file_system import AsyncFileSystem

    folder, _, beginning = incomplete.rpartition("/")
    async with asyncio.timeout(ASKS_FOR_S):
        fs = await AsyncFileSystem.connect(
            configuration=invocation.configuration(), cluster_defaults=False, may_fall_back=False
        )
        async with fs:
            found, _, _ = await fs.list_status_partial(
                folder or "/", prefix=beginning or None, batch_size=NAMES_MAX, with_ids=False, with_percentages=False
            )
    return [f"{folder}/{file.name}{'/' if file.is_directory else ''}" for file in found]
