"""Checks whether this host's master could start on an existing journal of an official master."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from pyalluxio.errors import FailedPrecondition
from pyalluxio.journal.disk import official_snapshot
from pyalluxio.journal.disk.folder import JournalFolder
from pyalluxio.journal.disk.segment import SegmentName
from pyalluxio.master.metastore.state_at_rest import StateAtRest

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration
    from pyalluxio.ids import Index


def why_unusable(conf: Configuration) -> str:
    """Return why not, and what to do; "" if it could."""
    log_folder = JournalFolder(Path(conf.text("alluxio.master.journal.folder"))).current
    names = [name for path in log_folder.glob("log_*") if (name := SegmentName.parse(path.name)) is not None]
    try:
        if names:
            require_state(conf, log_folder, min(name.first_index for name in names))
    except FailedPrecondition as error:
        return str(error)
    return ""


def require_state(conf: Configuration, log_folder: Path, first_index: Index) -> None:
    """Raise FailedPrecondition if the log continues an official snapshot that this host's master has not applied.

    Raises also DataLoss: the master's state cannot be read.
    """
    if official_snapshot.before(log_folder, first_index) is None:
        return
    own = JournalFolder(Path(conf.text("alluxio.master.journal.folder"))).current
    state = StateAtRest(Path(conf.text("alluxio.master.metastore.dir")))
    if log_folder.absolute() != own.absolute() or state.position().index < first_index - 1:
        official_snapshot.require_none(log_folder, first_index)
