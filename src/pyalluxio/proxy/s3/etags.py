"""The ETags by which a client may know one version of an object; pure.

The endpoint's ETag can differ from the storage's. A large PUT, for example, gets its MD5, but reaches the bucket in
parts. In an outage only the storage's is at hand, so a download in ranges can begin with one and go on under the other.
A condition therefore accepts each of them, and the response repeats the one that the client has named.
"""

from __future__ import annotations

import re

from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.read.direct_storage import direct_id
from pyalluxio.proxy.s3 import attributes, conditions
from pyalluxio.ufs import fingerprint, stored_etag

_MD5 = re.compile(r'"?[0-9a-f]{32}"?')


def as_named(status: FileInfo, listed: str) -> str:
    """Return that ETag of an object which a condition lists, or else its usual one."""
    usual, stored = attributes.etag_of(status), fingerprint.parse(status.ufs_fingerprint)
    if stored is None or not (content_hash := stored.content_hash):
        return usual
    with_suffix = stored_etag.etag_of(content_hash, is_opaque=True)
    in_outage = attributes.etag(with_suffix, direct_id(status.path, content_hash), status.length)
    return next((etag for etag in (usual, content_hash, in_outage) if conditions.matches(listed, etag)), usual)


def may_be_unknown(status: FileInfo, listed: str) -> bool:
    """Return whether a condition that a status fails might hold for the master's. Two different MD5s settle it."""
    return status.is_direct and not (_MD5.fullmatch(listed) and _MD5.fullmatch(attributes.etag_of(status)))
