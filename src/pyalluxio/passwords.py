"""Tokens, and passwords in URLs: no error or log shows them. `conf/masked.py` decides which properties are shown."""

from __future__ import annotations

import re

MASK = "******"
# Users do not escape a password, so it ends at the last @ of its word. Digits before a slash or comma are a port.
_USER_INFO = r"""://(?P<user>[^/\s:?#\["]*+)(?P<password>:(?!\d+[/,])[^\s"]*)(?=@)|://[^/\s:?#\["@]++(?=@)"""
# The cluster's own tokens for logins and for `join`, and JWTs, whose first two parts are JSON objects in Base64.
_TOKEN = r"(?<![\w-])(?:alxt_[\w-]{43}|alxj_[\w-]++|eyJ[\w-]++\.eyJ[\w-]++\.[\w-]*)"


def without_passwords(text: str) -> str:
    """Return a text without tokens, and without the passwords of its URLs.

    The user of a web address is masked too, since it may be a token; elsewhere it names a cluster or a container.
    """
    if "alxt_" in text or "alxj_" in text or ".eyJ" in text:
        text = re.sub(_TOKEN, MASK, text)
    return re.sub(_USER_INFO, _masked, text) if "@" in text and "://" in text else text


def shown_uri(uri: str) -> str:
    """Return the URI of a stored path without a password; the path stays as it is, whatever it looks like."""
    service = re.match(r"[^/]*://[^/]*", uri) if "@" in uri else None
    return uri if service is None else without_passwords(service[0]) + uri[service.end() :]


def _masked(found: re.Match[str]) -> str:
    if found.string[max(0, found.start() - 5) : found.start()].lower().endswith(("http", "https")):
        return f"://{MASK}"
    return f"://{found['user']}:{MASK}" if found["password"] else found[0]
