"""One call of the program: its property overrides, and the configuration made from them when a command asks."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import click

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration, Problem
    from pyalluxio.processes.meant import Meant

# A file with more of them is something else than a configuration; the log of a process holds all.
WARNINGS_MAX = 100
# Their values are applied already, and a process started from here needs its own.
OF_THE_PROGRAM = ("ALLUXIO_", "PYALLUXIO_", "PYTHON")


@dataclass(slots=True)
class Invocation:
    """The object that every command gets as `ctx.obj`."""

    overrides: dict[str, str] = field(default_factory=dict)
    debug: bool = False
    _printed: set[str] = field(default_factory=set)
    _configurations: dict[str, Configuration] = field(default_factory=dict)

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

    def warn_of(self, configuration: Configuration, key: str) -> None:
        """Print the mistakes in the settings of one property, including those under a similar name."""
        self._print(each for each in configuration.warnings if each.key == key or key in str(each))

    def _print(self, warnings: Iterable[Problem]) -> None:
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
