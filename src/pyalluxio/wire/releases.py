"""How processes state their version of pyalluxio to each other, and which versions work together. Pure.

A version works with the processes of the release before it, and with official programs. It has no code for older ones,
so it refuses them with `too_old`. Not all of them state a version:

    a worker   states it when it registers
    a master   is older than 0.6 if it names its cluster to a worker, but not its process
    a client   is older than 0.4 if it creates a file without a session. Up to 0.6, all clients log in alike

The problem `mixed-versions` has the same text for standbys and endpoints. Clients do not refuse old servers, since
`alluxio up` has to stop those.
"""

from __future__ import annotations

import re
from typing import Final

from pyalluxio.errors import FailedPrecondition

OLDEST: Final = "0.6"
# What is known of one of our programs that states no version.
UNSTATED: Final = "0.6 or older"


def too_old(process: str) -> FailedPrecondition:
    """Return the refusal of a process of a release before `OLDEST`."""
    return FailedPrecondition(
        f"{process} is too old: this version of pyalluxio works only with {OLDEST} and later. Upgrade it. For a "
        f"whole cluster, upgrade to {OLDEST} first, or stop all servers and start them with the new version."
    )


def is_release(text: str) -> bool:
    """Return whether a text is a version such as `0.7.0.dev0`, and not the id of a commit or other text."""
    return re.fullmatch(r"\d{1,4}\.\d{1,4}[\w.+]{0,40}", text) is not None


def is_too_old(stated: str) -> bool:
    """Return whether a process has stated a release before `OLDEST`. Official ones state the id of a commit."""
    return is_release(stated) and _numbers(stated) < _numbers(OLDEST)


def _numbers(release: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", release)[:2]]
