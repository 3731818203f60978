"""Who reads the under storage while the cluster is away; pure.

The storage lacks the files that are not persisted yet, and knows nothing of the cluster's permissions. So falling back
can give a wrong answer, and it can widen access. The property `ENABLED` accepts the first risk, never the second:

    the property   a program reads, with its own credentials     a gateway reads, with the gateway's credentials
    false          nothing                                       nothing
    not set        mirrors, if it acts as its process's user     mirrors, if the cluster serves a single user
    true           every storage                                 every storage, for users whom it never refuses

A *mirror* is a read-only bucket that has everything which the cluster shows of it. The leader names the mirrors and
those users (`master/rpc/files/fallback_terms.py`). Older and official masters name none.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Sequence
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

ENABLED = "alluxio.user.ufs.fallback.enabled"
PERMISSIONS = "alluxio.security.authorization.permission.enabled"
SINGLE_USER = "alluxio.security.own.user.only"


def choice(configuration: Configuration) -> bool | None:
    """Return the property; None if it is not set."""
    return configuration.boolean(ENABLED) if configuration.is_set(ENABLED) else None


def is_same_service(address: str, masters: Sequence[str], *, is_single_user: bool) -> bool:
    """Return whether this client reaches the bucket that the leader does.

    address  of the leader's S3 service; "" for other services
    """
    if not address:
        return is_single_user
    return not _is_loopback(address) or all(_is_loopback(f"//{master}") for master in masters)


def _is_loopback(url: str) -> bool:
    host = urlsplit(url).hostname or ""
    try:
        number = ipaddress.ip_address(host)
    except ValueError:
        return f".{host}".endswith(".localhost")
    return number.is_loopback or number.is_unspecified
