"""Asks the user before a dangerous step."""

from __future__ import annotations

import sys
from contextlib import redirect_stdout

import click


def confirm(question: str, *, abort: bool = False) -> bool:
    """Ask on standard error, and return whether the answer is yes.

    Raises:   click.Abort: the input has ended, or with `abort`, the answer is no.
    """
    with redirect_stdout(sys.stderr):  # click 8.1 prints the end of each prompt on standard output
        return click.confirm(question, default=False, abort=abort, err=True)
