"""How properties reach a process that this program starts: a JSON object in its environment, or on its standard input.

A command line is readable by every user of the host, an environment only by the same user; and values may be
credentials. ssh does not forward the environment, so other hosts get them as the first line of standard input.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import BinaryIO

from pyalluxio.errors import ConfigurationError

OVERRIDES_VARIABLE = "PYALLUXIO_OVERRIDES"
# Makes the called program read them from its standard input.
FLAG = "--properties-from-stdin"
LINE_BYTES_MAX = 1 << 20


def environment_of(overrides: Mapping[str, str]) -> dict[str, str]:
    """Return the environment variables that hand `overrides` over."""
    return {OVERRIDES_VARIABLE: _text_of(overrides)}


def inherited(environ: Mapping[str, str] = os.environ) -> dict[str, str]:
    """Return the properties that the starting process handed over.

    Raises:  ConfigurationError: the variable holds something else.
    """
    text = environ.get(OVERRIDES_VARIABLE)
    return _parsed(text, OVERRIDES_VARIABLE) if text else {}


def line_of(overrides: Mapping[str, str]) -> bytes:
    """Return the line that hands `overrides` over on standard input."""
    return _text_of(overrides).encode() + b"\n"


def read_line(stream: BinaryIO) -> dict[str, str]:
    """Return the properties on the first line of `stream`. ConfigurationError: it holds something else."""
    return _parsed(stream.readline(LINE_BYTES_MAX).decode(errors="replace"), f"With {FLAG} the first line")


def _text_of(overrides: Mapping[str, str]) -> str:
    import json  # most commands hand nothing over, and this import is slow

    return json.dumps(dict(overrides))


def _parsed(text: str, what: str) -> dict[str, str]:
    import json

    try:
        overrides = json.loads(text)
    except ValueError:
        overrides = None
    if not isinstance(overrides, dict) or not all(isinstance(value, str) for value in overrides.values()):
        raise ConfigurationError(f'{what} must hold a JSON object such as {{"key": "value"}}.')
    return overrides
