"""What ends a command that starts or stops servers. `tests/e2e/install/test_up.py` has the closed pipe."""

from __future__ import annotations

import signal

import click
import pytest

from pyalluxio.cli import interruptions


@pytest.mark.parametrize("is_under_nohup", [False, True])
def test_a_hang_up_interrupts_unless_it_was_ignored(is_under_nohup):
    """`nohup alluxio down` would end with its ssh session, and leave the servers running."""
    before, is_interrupted = signal.signal(signal.SIGHUP, signal.SIG_IGN if is_under_nohup else signal.SIG_DFL), False
    try:
        with click.Context(click.Command("down")):
            interruptions.guard()
            signal.raise_signal(signal.SIGHUP)
    except KeyboardInterrupt:
        is_interrupted = True
    finally:
        signal.signal(signal.SIGHUP, before)
    assert is_interrupted != is_under_nohup
