"""Asks the user before a dangerous step."""

from __future__ import annotations

import sys
from contextlib import redirect_stdout

import click

from pyalluxio.errors import FailedPrecondition


def confirm(question: str, *, abort: bool = False) -> bool:
    """Ask on standard error, and return whether the answer is yes.

    Raises:   click.Abort: the input has ended, or with `abort`, the answer is no.
    """
    with redirect_stdout(sys.stderr):  # click 8.1 prints the end of each prompt on standard output
        return click.confirm(question, default=False, abort=abort, err=True)


def require_consent(question: str) -> None:
    """Raise FailedPrecondition unless the answer is yes. Without a terminal or piped input, a script needs --yes."""
    try:
        agreed = confirm(question)
    except click.Abort:
        click.echo("", err=True)
        agreed = False
    if not agreed:
        raise FailedPrecondition("Nothing was changed. Answer y, or give --yes to force it without confirmation.")
