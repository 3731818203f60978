"""Keeps the old masters of a shared cache from serving beside those that have recovered it.

`journal force-quorum` and `journal restore` make a new quorum of one master. If the lost masters return, perhaps by
booting, they are a majority of the old quorum, with valid certificates, and would accept writes too. So each master
records the time of its quorum's last recovery, and masters compare these (`master/recovery_service.py`). A leader with
a later time either counts a master among its members, which then adopts the time, or has replaced it.

The record is `recovery.json` in the journal's folder, and is discarded with the journal.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Final

from pyalluxio.errors import ConfigurationError
from pyalluxio.processes.setup.secure_files import write_file

FILE: Final = "recovery.json"
FORMAT_VERSION: Final = 1
FORMER_MAX: Final = 16


@dataclass(frozen=True, slots=True)
class RecoveryRecord:
    """What one master knows about recoveries. Masters are named by their RPC addresses.

    recovered_ms    the last recovery of its own quorum; 0: none
    former_masters  those that recoveries have left out, the latest last
    replaced_by     the masters of a later recovery; with any, this journal must not serve again
    """

    recovered_ms: int = 0
    former_masters: tuple[str, ...] = ()
    replaced_by: tuple[str, ...] = ()

    def after_recovery(self, now_ms: int, left_out: Iterable[str]) -> RecoveryRecord:
        """Return the record of the master that recovers the cache. It is the later one, whatever the clock says."""
        former = tuple(dict.fromkeys((*self.former_masters, *left_out)))[-FORMER_MAX:]
        return RecoveryRecord(max(now_ms, self.recovered_ms + 1), former)

    def after_hearing(self, of_leader: RecoveryRecord, masters: Sequence[str], member: str | None) -> RecoveryRecord:
        """Return this record after a leader has named its own, and the masters of its quorum.

        member  this master's address; None while it is still joining, and so has no quorum to lose
        """
        if self.replaced_by or of_leader.recovered_ms <= self.recovered_ms or not masters:
            return self
        if member is None or member in masters:
            return RecoveryRecord(of_leader.recovered_ms, of_leader.former_masters[-FORMER_MAX:])
        return replace(self, replaced_by=tuple(masters))

    @classmethod
    def read(cls, journal: Path) -> RecoveryRecord:
        """Raises:   ConfigurationError: the file is damaged."""
        try:
            saved = json.loads((journal / FILE).read_text())
            return cls(int(saved["recovered_ms"]), tuple(saved["former_masters"]), tuple(saved["replaced_by"]))
        except FileNotFoundError:
            return cls()
        except (OSError, ValueError, KeyError, TypeError) as error:
            raise ConfigurationError(
                f"{journal / FILE} cannot be read ({error}): copy it from another master, or else delete it."
            ) from error

    def write(self, journal: Path) -> None:
        content = json.dumps({"version": FORMAT_VERSION, **asdict(self)}, indent=2)
        write_file(journal / FILE, f"{content}\n".encode(), folder_mode=0o750)
