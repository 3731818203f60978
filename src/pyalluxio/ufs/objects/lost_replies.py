"""What the outcome of a write means if the reply to an earlier attempt was lost.

That attempt may have stored the object, and the repetition then fails its condition against it. A caller that hears of
a lost race would make its commit a second time. So the write succeeds if the key has its bytes, and otherwise its
outcome is unknown: another program may have replaced the object since. Without a lost reply, an equal object is another
writer's; think of empty lock files.

If the repetition succeeds, the first attempt may still be on its way, and store the object again after it is deleted.
`Repetitions` shows that to the writer.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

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


class Repetitions:
    """Learns whether a change was sent again although its earlier request may take effect."""

    has_any = False

    @contextmanager
    def noting(self) -> Iterator[None]:
        """Watch the requests of this block, and of the tasks that it starts."""
        token = _repetitions.set(self)
        try:
            yield
        finally:
            _repetitions.reset(token)


_repetitions: ContextVar[Repetitions | None] = ContextVar("repetitions", default=None)


def note_repetition() -> None:
    """Say that a change is sent again after a lost reply."""
    if (repetitions := _repetitions.get()) is not None:
        repetitions.has_any = True


def failure_after(refusal: BaseException, condition: Condition, path: str) -> AlluxioError:
    """Return the error for a refused write whose object is not at its key."""
    return OutcomeUnknown.at(path) if follows_lost_reply(refusal) else condition.failure(path)
