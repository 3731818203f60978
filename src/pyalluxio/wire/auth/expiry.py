"""When the certificates in a PEM file expire, for warnings and metrics."""

from __future__ import annotations

from functools import lru_cache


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
