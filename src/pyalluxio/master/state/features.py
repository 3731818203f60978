"""What not every version of the masters can apply, and whether it may be used: the journaled feature level.

A new kind of journal entry stops a master that does not know it. So it needs a level, which the leader journals once
every member of the quorum supports it (`cluster/level_rise.py`). To add one:

    1. add a `Feature` with the next level, or with the newest one if no version with that was released;
    2. ask `is_on(tx, Feature.X)` before anything of it is written or sent: with the transaction of the operation, or a
       view from `Master.committed_state()`;
    3. while it is off, work without it, or raise FailedPrecondition with `why_off(Feature.X)`.

A level never falls, and a leader serves at one of `LEVELS`. Level 0 is what official masters support. Releases before
0.6 have journaled the levels 1 to 7: such a state is read like any other, and its leader raises it before it serves.
"""

from __future__ import annotations

from enum import Enum
from typing import Final

from pyalluxio.errors import FailedPrecondition
from pyalluxio.master.state.tx import COUNTERS, FEATURE_LEVEL, ReadTx


class Feature(Enum):
    """The features by level: (level, what needs it)."""

    # Sessions, leases, publications, jobs, quotas, tokens and more. An official master exits at their entries, or would
    # ignore their records as the leader.
    EXTENSIONS = (8, "all that 0.6 adds to the journal of Alluxio 2.9")
    # An older leader would store such a file, or begin its upload, without them.
    OBJECT_OPTIONS = (9, "a writer may request the encryption, storage class and ACL of its object")
    # An older leader could not read the intent of such a creation.
    PARENT_UMASK = (9, "parents that are created with a path in a folder heed the writer's umask")
    # An older leader would rename a file without renewing its stamp, and an official one fails on unknown tags.
    STAMPS = (9, "fingerprints in a folder have the inode and change time of a file, and the target of a link")

    @property
    def level(self) -> int:
        return self.value[0]


LEVELS: Final = sorted({0, *(feature.level for feature in Feature)})
HIGHEST: Final = LEVELS[-1]


def level_of(tx: ReadTx) -> int:
    """Return the feature level of a state."""
    return tx.get(COUNTERS, FEATURE_LEVEL) or 0


def usable(supported: int) -> int:
    """Return the highest of `LEVELS` that a quorum can have with a member which supports this level."""
    return max(level for level in LEVELS if level <= supported)


def is_on(tx: ReadTx, feature: Feature) -> bool:
    """Return whether every member of the quorum supports a feature, now and from now on."""
    return level_of(tx) >= feature.level


def why_off(feature: Feature) -> str:
    """Return the text of an error for a request that needs a feature which is off."""
    return (
        f"This needs feature level {feature.level}, which some masters do not support yet: `alluxio quorum info` names "
        "them."
    )


def check(level: int, where: str) -> None:
    """Refuse data of a newer version.

    where  what has the level, as the subject of a sentence

    Raises:  FailedPrecondition.
    """
    if level > HIGHEST:
        raise FailedPrecondition(
            f"{where} has feature level {level}, and this version supports only {HIGHEST}: install the version that "
            "wrote it, or a newer one."
        )
