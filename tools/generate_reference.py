"""Write the two pages of properties in docs/reference; `--check` only checks whether they are up to date."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

from read_properties import read_properties
from reference_page import write_or_check

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT / "src"))

from pyalluxio.conf.table import TABLE, Property  # noqa: E402
from pyalluxio.conf.templates import TEMPLATES  # noqa: E402

PAGE = ROOT / "docs" / "reference" / "properties.md"
PAGE_WITHOUT_EFFECT = PAGE.with_name("properties-without-effect.md")

GROUPS = (
    ("Masters", "alluxio.master."),
    ("Workers", "alluxio.worker."),
    ("Clients", "alluxio.user."),
    ("Security", "alluxio.security."),
    ("Under storage", "alluxio.underfs."),
    ("Job service", "alluxio.job."),
    ("S3 and REST proxy", "alluxio.proxy."),
    ("FUSE", "alluxio.fuse."),
    ("Web", "alluxio.web."),
    ("Everything else", "alluxio."),
    ("Access to storage services", ""),
)

HEADER = """\
# Properties

Written by `tools/generate_reference.py` from `src/pyalluxio/conf/properties.tsv`; change that file instead.

Properties are set in `alluxio-site.properties`, with `-Dkey=value` on a command line, or as variables: `ALLUXIO_` and
the key in upper case with `_` for dots. `alluxio conf get --source` shows the value in force and its source.

- **duration**: a whole number and `ms`, `s`, `m`, `h` or `d`; without a unit, milliseconds. `-1` often means never.
- **size**: a number and `B`, `KB`, `MB`, `GB`, `TB` or `PB`, powers of 1024; without a unit, bytes.
- **list**: separated by commas. `${other.key}` anywhere in a value stands for that property's value.
- A default in italics is computed from the machine. Defaults of Alluxio 2.9.6 are given where they differ.
- *Only for Java clients*: used only by official clients, which get it from the masters' site file or their own.
- *For*: the processes that read the property. *Same*: whether all nodes must (`must`) or should (`should`) have the
  same value.

The other properties of Alluxio 2.9 are accepted, but [have no effect](properties-without-effect.md).

"""

HEADER_WITHOUT_EFFECT = """\
# Properties without effect

Written by `tools/generate_reference.py` from `src/pyalluxio/conf/properties.tsv`; change that file instead.

These properties of Alluxio 2.9 are accepted, so that the site file of an official cluster loads unchanged, but
pyalluxio does not use them. *Meaning* says what they do in Alluxio 2.9; a few are of earlier versions of pyalluxio.
[Properties](properties.md) lists those that have an effect, and explains the columns.

"""

COLUMNS = "| Property | Default | Type | For | Same | Meaning |\n| --- | --- | --- | --- | --- | --- |\n"
READ = read_properties(prop.name for prop in TABLE)
KINDS = {"DATASIZE": "size", "INTEGER": "number", "LONG": "number", "DOUBLE": "decimal", "STRING": "text"}
SAME = {"ENFORCE": "must", "WARN": "should", "IGNORE": ""}


def pages() -> dict[Path, str]:
    """Return the text of both pages; each property is on one of them."""
    used = [prop for prop in TABLE if is_used(prop)]
    unused = [prop for prop in TABLE if not is_used(prop)]
    return {
        PAGE: HEADER + own_defaults() + patterns() + groups(used),
        PAGE_WITHOUT_EFFECT: HEADER_WITHOUT_EFFECT + groups(unused),
    }


def is_used(prop: Property) -> bool:
    """Return whether this program reads the property, or official clients do."""
    return prop.name in READ or prop.has_effect


def groups(remaining: list[Property]) -> str:
    sections = []
    for title, prefix in GROUPS:
        rows = [row(prop) for prop in remaining if prop.name.startswith(prefix)]
        remaining = [prop for prop in remaining if not prop.name.startswith(prefix)]
        if rows:
            sections.append(f"## {title}\n\n{COLUMNS}{''.join(rows)}")
    return "\n".join(sections)


def own_defaults() -> str:
    rows = [
        f"| `{prop.name}` | {shown(prop.default)} | {shown(prop.official)} | {'yes' * prop.is_sent} |\n"
        for prop in TABLE
        if prop.official is not None
    ]
    return (
        "## Where the defaults differ from 2.9.6\n\nSent: masters also send this default to official clients.\n\n"
        "| Property | Here | 2.9.6 | Sent |\n| --- | --- | --- | --- |\n" + "".join(rows) + "\n"
    )


def patterns() -> str:
    rows = [
        f"| `{template.pattern.replace('|', chr(92) + '|')}` | {template.description} |\n" for template in TEMPLATES
    ]
    return "## Names with a variable part\n\n| Name | Meaning |\n| --- | --- |\n" + "".join(rows) + "\n"


def row(prop: Property) -> str:
    scope = "" if prop.scope == "NONE" else prop.scope.lower()
    kind = KINDS.get(prop.kind, prop.kind.lower())
    cells = (f"`{prop.name}`", shown(prop.default), kind, scope, SAME[prop.consistency], " ".join(meaning(prop)))
    return f"| {' | '.join(cells)} |\n"


def shown(text: str | None) -> str:
    if text is None:
        return ""
    return f"*{text[1:-1].replace('*', '·')}*" if text.startswith("<") else f"`{text}`"


def meaning(prop: Property) -> Iterator[str]:
    yield prop.description
    if prop.has_effect and prop.name not in READ:
        yield "*Only for Java clients.*"
    if prop.choices:
        yield f"One of {', '.join(f'`{choice}`' for choice in prop.choices)}."
    if prop.is_deprecated:
        yield "Deprecated."
    if prop.is_credential:
        yield "Never shown."
    if not prop.is_for_site_file:
        yield "Not from the site file."
    if not prop.dynamic:
        yield "Fixed while a process runs."
    if prop.aliases:
        yield f"Also: {', '.join(f'`{alias}`' for alias in prop.aliases)}."


if __name__ == "__main__":
    sys.exit(max(write_or_check(page, text) for page, text in pages().items()))
