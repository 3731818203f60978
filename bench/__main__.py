"""Run benchmarks, and print the manual's tables. Without a name, list them with their loads and ways.

Examples:
  python -m bench jobs
  python -m bench jobs --scale 0.3 --rounds 1 --set checkout=../older-clone
  python -m bench caches --load epochs --way mount --way rclone
  python -m bench pass-costs --load writes --set workers=3
  python -m bench rates --charts docs/pictures
  python -m bench all --scale 0.01 --rounds 1
"""

from __future__ import annotations

import argparse
import importlib
import math
import os
import pkgutil
import signal
import subprocess
import sys
import textwrap
from dataclasses import replace
from pathlib import Path

from bench import loads
from bench.runner import Benchmark, run


def benchmarks() -> dict[str, Benchmark]:
    modules = [importlib.import_module(f"bench.loads.{each.name}") for each in pkgutil.iter_modules(loads.__path__)]
    return {each.name: each for module in modules for each in vars(module).values() if isinstance(each, Benchmark)}


def describe(benchmark: Benchmark) -> None:
    print(f"{benchmark.name:20}{benchmark.title}")
    settings = getattr(benchmark.settings, "_fields", ())
    for kind, names in (("loads", benchmark.loads), ("ways", benchmark.ways), ("settings", settings)):
        if names:
            print(" " * 21, textwrap.shorten(f"{kind}: {'; '.join(names)}", 98))


def existing_folder(name: str) -> Path:
    if not Path(name).is_dir():
        raise argparse.ArgumentTypeError(f"{name} is not a folder. Create it first.")
    return Path(name)


def main(words: list[str]) -> int:
    parser = argparse.ArgumentParser("python -m bench", None, __doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("name", nargs="?", help="of a benchmark, or `all`")
    parser.add_argument("--load", action="append", default=[], help="only this load; may be repeated")
    parser.add_argument("--way", action="append", default=[], help="only this interface or peer; may be repeated")
    parser.add_argument("--set", action="append", default=[], metavar="NAME=VALUE", help="a setting; may be repeated")
    parser.add_argument("--scale", type=float, default=1, help="of data and durations; the manual's figures have 1")
    parser.add_argument("--rounds", type=int, help="instead of the benchmark's own number")
    parser.add_argument("--charts", type=existing_folder, metavar="FOLDER", help="draw the charts of `rates` there")
    options, known = parser.parse_args(words), benchmarks()

    for flag, value in (("--scale", options.scale), ("--rounds", options.rounds)):
        if value is not None and not 0 < value < math.inf:
            parser.error(f"{flag} must be a number above 0, not {value}.")
    if options.name in (None, "all") and (options.load or options.way or options.set):
        parser.error("--load, --way and --set need the name of one benchmark.")
    if options.name is None:
        for benchmark in known.values():
            describe(benchmark)
        return 0
    if options.name == "all":  # each in its own process, so that none inherits the heap or the failure of another
        flags = [word for word in words if word != "all"]
        names = [name for name, each in known.items() if not each.is_long or options.scale < 1]
        failed = [name for name in names if subprocess.call([sys.executable, "-m", "bench", name, *flags])]
        print(f"Failed: {', '.join(failed) or 'none'}.")
        return int(bool(failed))

    def select(kind: str, names: list[str], choices: list[str]) -> list[str]:
        if unknown := set(names) - set(choices):
            parser.error(f"Unknown {kind}: {min(unknown)}. The choices are: {'; '.join(choices) or 'none'}.")
        return list(dict.fromkeys(names or choices))

    benchmark = known[select("benchmark", [options.name], list(known))[0]]
    ways = {name: benchmark.ways[name] for name in select("way", options.way, list(benchmark.ways))}
    chosen = select("load", options.load, list(benchmark.loads))
    for name, _, value in (each.partition("=") for each in options.set):
        select("setting", [name], list(getattr(benchmark.settings, "_fields", ())))
        kind = type(getattr(benchmark.settings, name))
        if kind is int and not value.isdecimal():
            parser.error(f"--set {name} needs a whole number, not {value!r}.")
        benchmark = replace(benchmark, settings=benchmark.settings._replace(**{name: kind(value)}))
    benchmark = replace(benchmark, ways=ways, loads=chosen, rounds=options.rounds or benchmark.rounds)
    run(benchmark, options.scale, options.charts)
    return 0


if __name__ == "__main__":
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # stops the servers, as Ctrl-C does
    sys.exit(main(sys.argv[1:]))
