"""The names and deadlines of owned_change.proto."""

from __future__ import annotations

from typing import Final

OBJECTS: Final = "pyalluxio.change.ObjectService"
CHANGES: Final = "pyalluxio.change.ChangeService"

CHANGES_PER_CALL: Final = 256
# A worker that takes longer for a step leaves the change to the leader's route, which waits for slow buckets.
PREPARE_S: Final = 3.0
SEND_S: Final = 4.0
CALL_S: Final = 2.0
LOCKED_S: Final = SEND_S + CALL_S
REPLY_S: Final = PREPARE_S + SEND_S + CALL_S + 1
