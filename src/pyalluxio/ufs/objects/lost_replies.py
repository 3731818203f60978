"""What a refused write means if the reply to an earlier attempt was lost.

That attempt may have stored the object, and the repetition then fails its condition against it. A caller that hears of
a lost race would make its commit a second time. So the write succeeds if the key has its bytes, and otherwise its
outcome is unknown: another program may have replaced the object since. Without a lost reply, an equal object is another
writer's; think of empty lock files.
"""

from __future__ import annotations

from pyalluxio.errors import AlluxioError, UfsError
from pyalluxio.ufs.interface import Condition
from pyalluxio.ufs.objects.object_errors import follows_lost_reply


class OutcomeUnknown(UfsError):
    """A write may have taken place. Its writer may be closed again, as after ConditionFailed."""

    @classmethod
    def at(cls, path: str) -> OutcomeUnknown:
        return cls(
            f"{path} may or may not have been stored: the reply of the under storage was lost, and the repeated "
            "request was refused. Read the file before you repeat the change."
        )


def failure_after(refusal: BaseException, condition: Condition, path: str) -> AlluxioError:
    """Return the error for a refused write whose object is not at its key."""
    return OutcomeUnknown.at(path) if follows_lost_reply(refusal) else condition.failure(path)
