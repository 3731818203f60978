"""A program that prints the names that users' programs rely on, one on each line. It runs with every release.

Its argument is the root of that version's files, of which it reads the reference pages and the chart.
"""

from __future__ import annotations

import dataclasses
import importlib
import inspect
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import click
import yaml

import pyalluxio
from pyalluxio.cli.main import program


def commands(command: Any, name: str) -> Iterator[str]:
    yield name
    for option in command.params:
        if isinstance(option, click.Option):
            yield from (f"{name} {flag}" for flag in (*option.opts, *option.secondary_opts))
    if hasattr(command, "list_commands"):
        context = click.Context(command)
        for word in command.list_commands(context):
            yield from commands(command.get_command(context, word), f"{name} {word}")


def python_names(value: Any, name: str) -> Iterator[str]:
    yield name
    if inspect.isclass(value):
        for member in dir(value):
            if not member.startswith("_") and not inspect.isclass(found := getattr(value, member, None)):
                yield from python_names(found, f"{name}.{member}")
    elif inspect.isfunction(value):
        for parameter in inspect.signature(value).parameters.values():
            if parameter.kind in (parameter.POSITIONAL_OR_KEYWORD, parameter.KEYWORD_ONLY):
                yield f"{name}({parameter.name})"


def keys(values: Any, name: str) -> Iterator[str]:
    yield name
    for key, value in values.items() if isinstance(values, dict) else ():
        yield from keys(value, f"{name}.{key}")


def names(root: Path) -> Iterator[str]:
    package = Path(pyalluxio.__file__).parent
    assert package.is_relative_to(root)
    yield from commands(program(), "command alluxio")
    for module in map(importlib.import_module, ("pyalluxio", "pyalluxio.client", "pyalluxio.errors")):
        classes = [name for name, value in vars(module).items() if getattr(value, "__module__", "") == module.__name__]
        for name in getattr(module, "__all__", [name for name in classes if name[0].isupper()]):
            yield from python_names(getattr(module, name), f"python {module.__name__}.{name}")
    for row in (package / "conf/properties.tsv").read_text().splitlines()[1:]:
        yield f"property {row.split()[0]}"
    # Other tests keep these pages equal to what the servers offer.
    metrics, routes = ((root / "docs/reference" / page).read_text() for page in ("metrics.md", "rest.md"))
    offered = re.split(r"(?m)^## .*Alluxio 2.9.* here$", metrics)[0]
    yield from (f"metric {name}" for name in re.findall(r"(?m)^\| `([^`…]+)`", offered))
    yield from (f"route {name}" for name in re.findall(r"(?m)^\| `([^`]*/[^`]*)`", routes))
    for file in package.glob("fuse/**/options.py"):
        options = importlib.import_module(".".join(file.relative_to(package.parent).with_suffix("").parts))
        undoing = getattr(options, "_UNDOING", ())
        fields = [field.name for field in dataclasses.fields(options.MountOptions)]
        yield from (f"mount {name}" for name in (*fields, *options.KERNEL_FLAGS, *options._WITHOUT_EFFECT, *undoing))
    for file in root.glob("deploy/helm/alluxio/values.yaml"):
        yield from keys(yaml.safe_load(file.read_text()), "chart values")


if __name__ == "__main__":
    print("\n".join(names(Path(sys.argv[1]))))
