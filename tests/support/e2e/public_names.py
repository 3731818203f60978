"""A program that prints the names that users' programs rely on, one on each line. It also runs with the last release.

Its argument is the root of that version's files, of which it reads the reference pages and the chart.
"""

from __future__ import annotations

import ast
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
from pyalluxio.errors import InvalidArgument

MODULES = ("pyalluxio", "pyalluxio.client", "pyalluxio.errors", "pyalluxio.fsspec")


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
    # `properties` takes every property, whichever of them the chart sets by default.
    if isinstance(values, dict) and not name.endswith(".properties"):
        for key, value in values.items():
            yield from keys(value, f"{name}.{key}")


def mount_options(options: Any) -> Iterator[str]:
    """Yield the words in the module of mount options that its parser knows, whichever table they are in."""
    for node in ast.walk(ast.parse(inspect.getsource(options))):
        if isinstance(node, ast.Constant) and isinstance(node.value, str) and re.fullmatch(r"\w+", node.value):
            try:
                options.parse([node.value])
            except InvalidArgument as refusal:
                if str(refusal).startswith("Unknown mount option"):
                    continue
            yield f"mount {node.value}"


def names(root: Path) -> Iterator[str]:
    package = Path(pyalluxio.__file__).parent
    assert package.is_relative_to(root)
    yield from commands(program(), "command alluxio")
    for module in map(importlib.import_module, MODULES):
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
        module_name = ".".join(file.relative_to(package.parent).with_suffix("").parts)
        yield from mount_options(importlib.import_module(module_name))
    for file in root.glob("deploy/helm/alluxio/values.yaml"):
        yield from keys(yaml.safe_load(file.read_text()), "chart values")


if __name__ == "__main__":
    print("\n".join(names(Path(sys.argv[1]))))
