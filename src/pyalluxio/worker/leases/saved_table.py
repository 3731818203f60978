"""Carries the table of leases from a worker that stops to its next process; `master/leases/parking.py` says why.

The file is a copy of the LMDB table, so loading it takes no step for each status. It has no lease: the next process
answers from it only after the leader has named its holder as the predecessor, and has recalled what changed meanwhile.
Permits and the key for grants are deleted first, and the copy leaves out the free pages that still contain them.
"""

from __future__ import annotations

import math
import time
from itertools import islice, takewhile
from pathlib import Path
from typing import Any, Final

from msgspec import DecodeError, Struct, msgpack

from pyalluxio.errors import DataLoss
from pyalluxio.wire.leases import Renewal
from pyalluxio.worker.disk.saved_folder import LEASES, SavedFolder
from pyalluxio.worker.leases import table
from pyalluxio.worker.leases.table_writer import STEP_KEYS, Suspended

FORMAT: Final = 1  # of records and templates. A field that is added at the end of `Leased` needs no new one
_LABEL: Final = b"$"
SAME_BOOT_S: Final = 5.0


class Label(Struct):
    """What a saved table says about itself.

    worker             its id and address, which are in the locations of the statuses
    boot_id, booted_s  of the clock that the times in the table are on; the second counts from 1970
    """

    format: int
    fields: tuple[str, ...]
    worker: str
    renewal: Renewal
    writer: Suspended
    boot_id: str
    booted_s: float


def save(folder: SavedFolder, environment: Any, worker: str, renewal: Renewal, writer: Suspended) -> None:
    """Write a suspended table. Raises OSError and lmdb.Error."""
    label = Label(FORMAT, table.Leased.__struct_fields__, worker, renewal._replace(recalled=()), writer, *this_boot())
    with environment.begin(write=True) as tx:
        tx.put(_LABEL, msgpack.encode(label))
    try:
        folder.begin(LEASES)
        with folder.appending(LEASES) as descriptor:
            environment.copyfd(descriptor, compact=True)
        folder.publish(LEASES)
    finally:
        folder.abandon(LEASES)


def load(folder: SavedFolder, memory: int, bytes_max: int, *, has_same_blocks: bool) -> None:
    """Move a saved table into the empty file that LMDB will open. Raises OSError and DataLoss."""
    with open(memory, "wb", closefd=False) as file:
        for chunk in folder.chunks(LEASES, once=True):
            if not has_same_blocks:  # its statuses say that they are cached
                raise DataLoss("the storage directories are not as they were at the last stop")
            if file.tell() >= bytes_max:
                raise DataLoss("it is larger than alluxio.worker.lease.table.size allows")
            file.write(chunk)


def take_label(environment: Any) -> Label:
    """Return the label of a loaded table, and put its times on this host's clock. Raises DataLoss and lmdb.Error."""
    try:
        with environment.begin(write=True) as tx:
            label = msgpack.decode(tx.pop(_LABEL) or b"", type=Label)
    except DecodeError as error:
        raise DataLoss(f"its format is unknown: {error}") from error
    if label.format != FORMAT or label.fields != table.Leased.__struct_fields__[: len(label.fields)]:
        raise DataLoss("it has the format of another version")
    boot_id, booted_s = this_boot()
    if boot_id != label.boot_id or abs(booted_s - label.booted_s) > SAME_BOOT_S:
        _change_clock(environment, label.booted_s - booted_s)
    return label


def this_boot() -> tuple[str, float]:
    return Path("/proc/sys/kernel/random/boot_id").read_text(), time.time() - table.boot_time_s()


def _change_clock(environment: Any, shift_s: float) -> None:
    """End all maximum ages after a reboot. The calendar may be wrong, so only access times follow it."""
    start = b"/"
    while True:
        with environment.begin(write=True) as tx, tx.cursor() as cursor:
            following = islice(cursor, STEP_KEYS) if cursor.set_range(start) else ()
            records = list(takewhile(lambda record: record[0].startswith(b"/"), following))
            for path, record in records:
                leased = table.decode_leased(record)
                leased.fresh_s = math.inf if leased.fresh_s == math.inf else -math.inf
                leased.access_due_s += shift_s
                cursor.put(path, msgpack.encode(leased))
        if not records:
            return
        start = records[-1][0] + b"\0"
