"""One call of the program: its property overrides, and the configuration made from them when a command asks."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import click

from pyalluxio.cli import ignored_options

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration, Problem
    from pyalluxio.processes.meant import Meant

# A file with more of them is something else than a configuration; the log of a process holds all.
WARNINGS_MAX = 100
# Their values are applied already, and a process started from here needs its own.
OF_THE_PROGRAM = ("ALLUXIO_", "PYALLUXIO_", "PYTHON")
# Keys of other systems, which are not in the table of properties, but reach the under storages.
OF_OTHER_SYSTEMS = ("fs.", "dfs.", "hadoop.", "s3a.", "aws.")
# Properties of masters and workers that clients read, too.
ALSO_OF_CLIENTS = (
    "alluxio.master.file.access.time.update.precision",
    "alluxio.master.metadata.sync.ufs.rate.limit",
    "alluxio.master.mount.table.root.readonly",
    "alluxio.s3.rest.authentication.enabled",
    "alluxio.worker.hostname",
)


@dataclass(slots=True)
class Invocation:
    """The object that every command gets as `ctx.obj`.

    given  those of the `overrides` that are on the command line; a starting process may have handed over others
    """

    overrides: dict[str, str] = field(default_factory=dict)
    debug: bool = False
    given: dict[str, str] = field(default_factory=dict)
    _printed: set[str] = field(default_factory=set)
    _warned_of: set[str] = field(default_factory=set)
    _configurations: dict[str, Configuration] = field(default_factory=dict)

    def watching_properties(self, command: Callable[[], int]) -> int:
        """Return the exit code of a command. If it has succeeded without using a `-D`, warn of that."""
        if not self.given:
            return command()
        from pyalluxio.conf.configuration import OVERRULED, UNREAD
        from pyalluxio.conf.table import TABLE

        watched = {name: (TABLE.successor(name) or name, value) for name, value in self.given.items()}
        UNREAD.update(watched.values())
        OVERRULED.clear()
        code = command()
        for name, (key, value) in watched.items():
            if code != 0 or not value or f"-D{name}" in self._warned_of:
                continue
            if key in OVERRULED:
                ignored_options.warn(
                    f"-D{name} has no effect in a folder with its own default: see `alluxio fsadmin pathConf list`."
                )
            elif (key, value) in UNREAD:
                ignored_options.warn(f"-D{name} has no effect on this command.")
        return code

    def configuration(self, role: str = "client") -> Configuration:
        """Return the configuration of `role` ("master", "worker", "client"), read once.

        Raises:  ConfigurationError: a file, variable or property is wrong; the sentence names it.
        """
        if role not in self._configurations:
            # Imported here: `--help` and `--version` need no configuration.
            from pyalluxio import conf

            loaded = conf.load(role, overrides=self.overrides)
            if not self._configurations:
                _set_variables(conf.shell_variables(loaded.text("alluxio.conf.dir")))
            self._configurations[role] = loaded
            # Only options of this call; warnings about files are for commands that start or validate processes.
            self._print(problem for problem in loaded.warnings if problem.where.startswith("-D"))
        return self._configurations[role]

    def meant(self) -> Meant:
        """Return the installation, the local cluster or the cache of `up` whose servers the user means."""
        from pyalluxio.processes.meant import meant

        return meant(self.overrides)

    def unchecked_configuration(self, role: str) -> Configuration:
        """Return the configuration of `role` with values that may not parse, for a command that lists them all."""
        from pyalluxio import conf

        return conf.load(role, overrides=self.overrides, check=False)

    def warn(self, configuration: Configuration) -> None:
        """Print all mistakes that do not stop a process with this configuration, each once, on standard error."""
        from pyalluxio.conf import validate

        self._print(problem for problem in validate.problems(configuration) if not problem.is_error)
        self.warn_of_useless(configuration, self.given)

    def warn_of_useless(
        self, configuration: Configuration, names: Iterable[str], *, is_for_client: bool = False
    ) -> None:
        """Warn of properties that a process which this command starts will never read; only the table can tell that."""
        from pyalluxio.conf.configuration import UNREAD
        from pyalluxio.conf.table import TABLE

        UNREAD.clear()  # it is that process which reads them
        values = " ".join(setting.value for setting in configuration.settings().values())
        for name in names:
            if f"-D{name}" in self._warned_of or f"${{{name}}}" in values:  # the second is a variable of the user
                continue
            known = TABLE.find(TABLE.successor(name) or name)
            if known is None:
                why = "" if name.startswith(OF_OTHER_SYSTEMS) else "it is not a known property"
            elif not known.has_effect:
                why = "nothing here uses it"
            elif is_for_client and "java-only" in known.flags:
                why = "only Java clients use it"
            elif is_for_client and known.scope in ("MASTER", "WORKER") and known.name not in ALSO_OF_CLIENTS:
                why = f"only {known.scope.lower()}s use it"
            else:
                why = ""
            if why:
                self._warned_of.add(f"-D{name}")
                ignored_options.warn(f"{name} has no effect: {why}.")

    def warn_of(self, configuration: Configuration, key: str) -> None:
        """Print the mistakes in the settings of one property, including those under a similar name."""
        self._print(each for each in configuration.warnings if each.key == key or key in str(each))

    def _print(self, warnings: Iterable[Problem]) -> None:
        warnings = list(warnings)
        self._warned_of.update(problem.where for problem in warnings)
        new = [text for text in dict.fromkeys(map(str, warnings)) if text not in self._printed]
        self._printed.update(new)
        for text in new[:WARNINGS_MAX]:
            click.echo(f"Warning: {text}", err=True)
        if len(new) > WARNINGS_MAX:
            click.echo(f"Warning: There are {len(new) - WARNINGS_MAX} more such mistakes.", err=True)

    def forget_configuration(self) -> None:
        """Read the configuration again at the next question: a file of it was written."""
        self._configurations.clear()

    def use(self, configuration: Configuration, role: str = "client") -> None:
        """Take this configuration instead of the installation's: the command works on another cluster."""
        self._configurations[role] = configuration


def _set_variables(variables: Mapping[str, str]) -> None:
    """Export the variables of `alluxio-env.sh` that are for libraries: credentials of buckets, a proxy, a time zone."""
    for name, value in variables.items():
        if not name.startswith(OF_THE_PROGRAM) and os.environ.get(name) != value:
            os.environ[name] = value
