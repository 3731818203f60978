"""The state of a stopped master, for tools that work on it."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

import lmdb

from pyalluxio.errors import DataLoss
from pyalluxio.ids import Index, Term
from pyalluxio.master.commit.applied import read_applied, read_configuration
from pyalluxio.master.metastore.durable_state import DurableState
from pyalluxio.master.metastore.snapshots import Snapshots
from pyalluxio.master.metastore.store import LmdbStore
from pyalluxio.master.metastore.store_marker import StoreMarker, Trust
from pyalluxio.master.state.tx import REVOKED_CERTIFICATES
from pyalluxio.raft.messages import Configuration, LogPosition

UNPACED_BYTES_PER_S = 1 << 62


class StateAtRest:
    """The state that the next start would use from the folder of a metadata store.

    scrubs  `secure` also removes the remains of deleted values
    """

    def __init__(self, folder: Path, *, scrubs: bool = False) -> None:
        self._scrubs = scrubs
        self._folder = folder

    def position(self) -> LogPosition:
        """Return the last applied entry, index -1 if the state is empty; changes nothing.

        Raises:   DataLoss: it cannot be read.
        """
        return self._read()[0]

    def configuration(self) -> Configuration | None:
        """Return the members of the quorum according to the state. Raises DataLoss."""
        return self._read()[1]

    def revoked_serials(self) -> set[str]:
        """Return the serial numbers of the revoked certificates."""
        if (found := self._usable()) is None:
            return set()
        with closing(LmdbStore(found, is_read_only=True)) as store, store.read() as tx:
            return {serial for serial, _ in tx.scan(REVOKED_CERTIFICATES)}

    def secure(self) -> LogPosition:
        """Make sure that a snapshot on disk contains the whole state, and return `position`.

        Then a power cut cannot lose anything, whatever the log contains.

        Raises:   DiskFull.  OSError.  DataLoss.
        """
        state = DurableState(self._folder, UNPACED_BYTES_PER_S)
        state.open()
        try:
            if self._scrubs:
                state.scrub()
            state.take_snapshot()
            index, term = read_applied(state.store)
            return LogPosition(term, index)
        finally:
            state.close()

    def _read(self) -> tuple[LogPosition, Configuration | None]:
        found = self._usable()
        if found is None:
            return LogPosition(Term(0), Index(-1)), None
        try:
            store = LmdbStore(found, is_read_only=True)
        except lmdb.Error as error:
            raise DataLoss(
                f"The namespace in {found} cannot be read ({error}). Restore a copy of that folder, or rename it: "
                "it is rebuilt from the newest snapshot and the journal then."
            ) from error
        try:
            index, term = read_applied(store)
            configuration = read_configuration(store)
        finally:
            store.close()
        return LogPosition(term, index), None if configuration is None else configuration[1]

    def _usable(self) -> Path | None:
        """Return the folder of the state that a start would use; see `DurableState.open`."""
        live, marker = self._folder / "store", StoreMarker(self._folder)
        trust = marker.judge((live / "data.mdb").exists())
        if trust is Trust.TRUSTED:
            return live
        if trust is Trust.LOST or marker.is_replacing():
            return Snapshots(self._folder / "snapshots").newest_folder()
        return None
