"""`alluxio conf log`: the levels of a running process's log."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

import click

from pyalluxio.cli.forms import form_options, show
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.errors import NotFound

if TYPE_CHECKING:
    from pyalluxio.cli.cluster.running import Running
    from pyalluxio.wire.client.channel import Channel


@click.command("log", context_settings=HELP_NAMES)
@click.option(
    "--name",
    "--logName",
    "-logName",
    "name",
    required=True,
    help="Logger, or a common prefix of several; root for all.",
)
@click.option("--level", "-level", help="DEBUG, INFO, WARN or ERROR; without it the level is shown.")
@click.option(
    "--target",
    "-target",
    default="masters,workers",
    show_default=True,
    metavar="LIST",
    help="master (the leading one), masters, workers, HOST or HOST:PORT, with commas.",
)
@form_options()
@click.pass_obj
def log(invocation: Invocation, name: str, level: str | None, target: str, form: str) -> int:
    """Show or change the level of a logger while masters and workers run; for superusers.

    A change lasts until the process ends; to keep it, set it in conf/log.properties. Each line of a log names its
    logger.

    \b
    Examples:
      alluxio conf log --name pyalluxio.raft
      alluxio conf log --name pyalluxio.master --level DEBUG --target master
    """
    from pyalluxio.cli.cluster.running import all_running, ask_each, chosen
    from pyalluxio.wire.gen.process_pb2 import LogLevelRequest
    from pyalluxio.wire.methods import method

    conf = invocation.configuration()

    async def question(process: Running, channel: Channel) -> Any:
        rpc = method("pyalluxio.process.ProcessService", "LogLevel")
        return (await channel.unary(rpc, LogLevelRequest(logger=name, level=level), 5.0)).level

    async def main() -> Any:
        return await ask_each(conf, chosen(await all_running(conf), target), question)

    answers = asyncio.run(main())
    # Masters have loggers that workers lack.
    refused = [row for row in answers.refused if not (answers.given and isinstance(row[1], NotFound))]
    for text in dict.fromkeys(str(error) for _, error in refused):
        names = ", ".join(str(process) for process, error in refused if str(error) == text)
        click.echo(f"{names}: {text}", err=True)
    if not answers.given:
        return 1
    content = [
        {"role": process.role, "address": process.address, "logger": name, "level": current}
        for process, current in answers.given
    ]
    verb = "is" if level is None else "is now"
    show(form, content, lambda: [f"{process}: {name} {verb} {current}" for process, current in answers.given])
    return 1 if refused else 0
