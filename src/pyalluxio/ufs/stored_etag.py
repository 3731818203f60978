"""The ETag that a file gets from its under storage, for the S3 endpoint.

S3 clients compare an ETag of 32 hexadecimal digits with the MD5 of what they download, and reject the download if the
two differ. A bucket reports such an ETag also for an object that is encrypted with KMS, where it is not the MD5. With a
suffix, as after a multipart upload, clients skip the check. Amazon's encryption header would not do: rclone ignores it,
and listings have no place for it.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Mapping

ETAG = "s3_etag"
WRITTEN_ETAG = "s3_written_etag"  # the same, if a worker has written the object before it got an inode
_LIKE_MD5 = re.compile(r"[0-9a-fA-F]{32}")


def etag_of(content_hash: str, *, is_opaque: bool) -> bytes:
    """Return the value of the attribute ETAG for a file with this hash; `is_opaque` as in `UfsStatus`."""
    return (f"{content_hash}-1" if is_opaque and _LIKE_MD5.fullmatch(content_hash) else content_hash).encode()


def is_like_s3(etag: bytes) -> bool:
    """Return whether a value of the attribute ETAG has a form that S3 gives."""
    return bool(_LIKE_MD5.fullmatch(etag.decode(errors="replace").strip('"').partition("-")[0]))


def made_up(version: str) -> bytes:
    """Return an ETag for the text that tells a version from all others. Its suffix says that it is no MD5."""
    return f"{hashlib.blake2b(version.encode(errors='replace'), digest_size=16).hexdigest()}-1".encode()


def is_written_by_worker(xattr: Mapping[str, bytes] | None) -> bool:
    """Return whether a loaded file is the cluster's own version, which was therefore never hidden from anybody."""
    return xattr is not None and ETAG in xattr and xattr.get(WRITTEN_ETAG) == xattr[ETAG]
