"""Preprocessing of a command line before click parses it.

Three habits of Alluxio's users do not fit a parser of sub-commands: properties (`-Dkey=value`) may appear anywhere, as
may global flags, and scripts written for 2.9 use other words for the same commands.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field

from pyalluxio.cli.ignored_options import last_values
from pyalluxio.errors import ConfigurationError
from pyalluxio.processes.local import handover

# The first words of a 2.9 command, and their equivalent here.
NAMES_OF_2_9: dict[tuple[str, ...], list[str]] = {
    ("format",): ["init", "format"],
    ("collectInfo",): ["info", "collect"],
    ("copyDir",): ["init", "copy-dir"],
    ("formatJournal",): ["journal", "format"],
    ("formatMasters",): ["init", "format", "--skip-worker"],
    ("formatWorker",): ["cache", "format"],
    ("formatWorkers",): ["init", "format", "--skip-master"],
    ("getConf",): ["conf", "get"],
    ("logLevel",): ["conf", "log"],
    ("runTest",): ["exec", "basicIOTest", "--all"],
    ("runTests",): ["exec", "basicIOTest", "--all"],
    ("validateConf",): ["init", "validate", "--type", "conf"],
    ("validateEnv",): ["init", "validate", "--type", "env"],
    ("version",): ["info", "version"],
    ("readJournal",): ["journal", "read"],
    ("bootstrapConf",): ["init", "bootstrap-conf"],
    ("clearCache",): ["init", "clear-os-cache"],
    ("runHdfsMountTests",): ["exec", "hdfsMountTest"],
    ("runJournalCrashTest",): ["exec", "testJournalCrash"],
    ("runUfsIOTest",): ["exec", "ufsIOTest"],
    ("runUfsTests",): ["exec", "ufsTest"],
    ("init", "clear-metrics"): ["fsadmin", "metrics", "clear"],
    ("init", "copyDir"): ["init", "copy-dir"],
    ("fsadmin", "backup"): ["journal", "backup"],
    ("fsadmin", "doctor"): ["info", "doctor"],
    ("fsadmin", "journal"): ["journal"],
    ("fsadmin", "decommissionWorker"): ["process", "remove-worker"],
    ("fsadmin", "enableWorker"): ["process", "enable-worker"],
    ("fsadmin", "report"): ["info", "report", "--format", "text"],
    ("fs", "masterInfo"): ["info", "master"],
    ("fs", "leader"): ["info", "master", "--leader"],
    ("job", "cmdStatus"): ["job", "cmd-status"],
    ("job", "getCmdStatus"): ["job", "cmd-status"],
    ("job", "jobStatus"): ["job", "job-status"],
    ("job", "ls"): ["job", "list"],
    ("job", "stat"): ["job", "job-status"],
}
# An option at the end of such an equivalent is only a default: it gives way to these options of the user.
_GIVES_WAY = {"--format": ("--format", "--json", "--yaml"), "--all": ("--writeType",)}


@dataclass(slots=True)
class Arguments:
    """A command line without its global parts."""

    words: list[str] = field(default_factory=list)
    overrides: dict[str, str] = field(default_factory=dict)
    debug: bool = False
    debug_log: bool = False
    reads_properties: bool = False


def parse(argv: list[str]) -> Arguments:
    """Separate properties and global flags from `argv`, and replace the command names of 2.9 by the new ones.

    `-Dk=v`, `-D k=v`, `--java-opts k=v` and `--java-opts "-Dk=v -Dl=w"` are read anywhere before `--`; the last one
    wins, with a warning.

    Raises:  ConfigurationError: a property without its value.
    """
    arguments = Arguments()
    properties: list[tuple[str, str]] = []
    rest = iter(argv)
    for word in rest:
        if word == "--":
            arguments.words += [word, *rest]
        elif word == "--debug":
            arguments.debug = True
        elif word == "--debug-log":
            arguments.debug_log = True
        elif word == handover.FLAG:
            arguments.reads_properties = True
        elif word in ("-D", "--java-opts"):
            value = next(rest, None)
            if value is None:
                raise ConfigurationError(f"{word} needs a property after it: {word} key=value.")
            properties += _properties(value)
        elif word.startswith("--java-opts="):
            properties += _properties(word.removeprefix("--java-opts="))
        elif word.startswith("-D"):
            properties += _properties(word)
        else:
            arguments.words.append(word)
    arguments.overrides = last_values(properties)
    arguments.words = _renamed(arguments.words)
    return arguments


def _properties(text: str) -> Iterator[tuple[str, str]]:
    # Several properties in one word all begin with -D, so a space inside a value is not a separator.
    first, *more = text.split(" -D")
    for part in [first.strip().removeprefix("-D"), *more]:
        key, separator, value = part.partition("=")
        if not separator or not key.strip():
            # The word may be a credential that lost its key: it is not repeated.
            raise ConfigurationError(
                f'"-D{key.strip()[:60]}" is not a property: write -Dkey=value, without spaces around "=".'
            )
        yield key.strip(), value.strip()


def _renamed(words: list[str]) -> list[str]:
    for length in (2, 1):
        new = NAMES_OF_2_9.get(tuple(words[:length]))
        if new is not None:
            given = {word.partition("=")[0] for word in words}
            yielding = [at for at, word in enumerate(new) if given.intersection(_GIVES_WAY.get(word, ()))]
            return [*new[: min(yielding, default=None)], *words[length:]]
    return words
