"""What pages, reports and messages may show of properties and mount options. Every one of them asks this module.

The properties of Alluxio are all known, and the table marks their credentials. The options of a mount are not: they go
to the libraries of many storages, where a name such as `fs.s3a.encryption.key` need not look like a credential. So an
option is shown only if it is known to be harmless. A value that is shown still loses the passwords inside it.
"""

from __future__ import annotations

import re

from pyalluxio.conf.table import TABLE, is_secret
from pyalluxio.passwords import MASK, without_passwords

# These are compiled at their first use, which most commands do not reach.
_HARMLESS_OF_HADOOP = (
    r"fs\.defaultFS|fs\.gs\.storage\.root\.url|fs\.azure\.abfs\.endpoint|fs\.s3a\.(endpoint(\.region)?|path\.style\.access)"
    r"|hadoop\.(security\.authentication|rpc\.protection)"
    r"|dfs\.(nameservices|replication|blocksize|client\.use\.datanode\.hostname|data\.transfer\.protection)"
    r"|dfs\.(ha\.namenodes|namenode\.rpc-address|client\.failover)\.[\w.-]+"
)
_OPTION_AS_PROPERTY = r"alluxio\.master\.(?:mount\.table\.[^.]+|journal\.ufs)\.option\.(.+)"
_NAME = r"(?<![\w.])[A-Za-z][\w.-]*+(?==)"
_VALUE = r"""=(?:"[^"]*"|'[^']*'|[^\s&;,]+)"""
_OF_STORAGES = ("fs.", "dfs.", "hadoop.")
_ADDRESSES = ("host", "hostname", "endpoint", "url", "proxy")
_ENDPOINTS = (".endpoint", ".url")
# Parameters of signed links whose names do not look like credentials.
_SIGNATURES = frozenset({"sig", "signature", "x-amz-signature", "x-goog-signature", "key"})


def shown_option(name: str, value: str) -> str:
    """Return the value of a mount option for display."""
    is_known = TABLE.find(name) is not None or re.fullmatch(_HARMLESS_OF_HADOOP, name)
    return shown(name, value) if is_known else MASK


def shown(name: str, value: str) -> str:
    """Return the value of a property for display."""
    if _is_hidden(name):
        return MASK
    return masked(shown_address(value) if name.endswith(_ADDRESSES) else value)


def shown_address(address: str) -> str:
    """Return a host or an endpoint, with or without a scheme, for display: everything before an @ is masked."""
    before, at, rest = address.rpartition("@")
    scheme = re.match(r"[A-Za-z]+://", before) if at else None
    return f"{scheme[0] if scheme else ''}{MASK}@{rest}" if at else address


def without_user(address: str) -> str:
    """Return a host or an endpoint without the user and the password before its @."""
    return shown_address(address).replace(f"{MASK}@", "", 1)


def passed_on(name: str, value: str) -> str:
    """Return the value of a property for use by another process.

    Requests to an endpoint are signed, so no process needs a password or a signature in its address.
    """
    return masked(without_user(value)) if name.endswith(_ENDPOINTS) else value


def shown_variable(name: str, value: str) -> str:
    """Return the value of an environment variable for display; it may set one property, or several by `-D`."""
    if not name.endswith("_OPTS"):
        return shown(name.lower().replace("_", "."), value)
    import shlex

    try:
        words = [word.partition("=") for word in shlex.split(value)]
    except ValueError:
        return MASK
    return " ".join(f"{key}={shown(key.removeprefix('-D'), text)}" if has else masked(key) for key, has, text in words)


def masked(text: str) -> str:
    """Return a text without passwords in URLs, and without the hidden values among its `name=value`."""
    text = without_passwords(text)
    if "=" not in text:
        return text
    kept, at = [], 0
    for name in re.finditer(_NAME, text):
        is_hidden = name.start() >= at and (name[0].lower() in _SIGNATURES or _is_hidden(name[0].removeprefix("D")))
        if is_hidden and (value := re.compile(_VALUE).match(text, name.end())):
            kept += [text[at : name.end()], f"={MASK}"]
            at = value.end()
    return "".join([*kept, text[at:]])


def _is_hidden(name: str) -> bool:
    """Return whether a property is a credential, or an option for a storage that is not known to be harmless."""
    if is_secret(name):
        return True
    if ".option." in name and (option := re.fullmatch(_OPTION_AS_PROPERTY, name)):
        name = option[1]
    elif not name.startswith(_OF_STORAGES):
        return False
    return ".option." in name or (TABLE.find(name) is None and not re.fullmatch(_HARMLESS_OF_HADOOP, name))
