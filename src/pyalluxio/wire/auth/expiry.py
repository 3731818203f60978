"""When the certificates in a PEM file expire, for warnings and metrics."""

from __future__ import annotations

import time
from functools import lru_cache

from pyalluxio.wire.auth.tls import DAY_S, REMINDED_DAYS, Tls, files_of

OWN, AUTHORITY = "own", "authority"
RENEW = "Renew it; alluxio init secure does that for the nodes' certificates that it has created."


def ends_in_use(tls: Tls | None) -> dict[str, float]:
    """Return when a server's OWN certificate and its AUTHORITY expire. A renewal with invalid files changes nothing."""
    if tls is None:
        return {}
    pems = files_of(tls).read()
    named = ((OWN, pems.certificate), (AUTHORITY, pems.ca))
    ends_s = {name: expiry_s(pem, is_authority=name == AUTHORITY) for name, pem in named if pem}
    return {name: end_s for name, end_s in ends_s.items() if end_s is not None}


def is_near(ends_s: float, now_s: float) -> bool:
    return ends_s - now_s < REMINDED_DAYS * DAY_S


def sentence(which: str, ends_s: float, now_s: float) -> str:
    end = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(ends_s))
    return f"The certificate {which} {'expires' if ends_s > now_s else 'expired'} on {end}."


@lru_cache(maxsize=4)
def expiry_s(pem: bytes, *, is_authority: bool) -> float | None:
    """Return the time in seconds since 1970; None if the certificates cannot be parsed.

    A chain ends with its first certificate to expire. Of several authorities, the older ones are being replaced.
    """
    from cryptography import x509

    try:
        ends_s = [each.not_valid_after_utc.timestamp() for each in x509.load_pem_x509_certificates(pem)]
    except (ValueError, x509.InvalidVersion):
        return None
    return max(ends_s) if is_authority else min(ends_s)
