"""Refuses to start a master from a backup if it already has a namespace."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from pyalluxio.errors import FailedPrecondition
from pyalluxio.processes.local.local_process import LocalProcess
from pyalluxio.processes.setup.format import master_content

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

SOURCE = "alluxio.master.journal.init.from.backup"

FORMAT = "To discard that, run `alluxio journal format` on the host of every master first."


def check(conf: Configuration, process: LocalProcess, typed: Mapping[str, str], advice: str = FORMAT) -> None:
    """Refuse to start a master with a backup that it would ignore.

    typed    properties of this command. In the site file the property may remain, and applies to the first start.
    advice   what to do instead

    Raises:   FailedPrecondition: the journal is not empty.
    """
    if not typed.get(SOURCE) or process.running() is not None:
        return
    content = master_content(conf)
    if content:
        raise FailedPrecondition(
            f"Nothing was started: only an empty journal can start from the backup {typed[SOURCE]}, and there is "
            f"{content[0]}. {advice}"
        )


def warning(typed: Mapping[str, str]) -> str:
    """Return the warning for a backup given to a master that already runs; "" without a backup."""
    if not typed.get(SOURCE):
        return ""
    return (
        f"Warning: the backup {typed[SOURCE]} was ignored, since the master is already running. To replace its "
        "namespace with the backup, stop all masters, and run `alluxio journal format` on the host of each."
    )
