"""The `x-amz-` headers that the endpoint understands. Any other one is refused, since it may ask for anything.

As in S3, an operation ignores a header of another one, such as the storage class of a GET.
"""

from __future__ import annotations

from collections.abc import Iterable

from pyalluxio.ufs import object_options
from pyalluxio.ufs.attributes import USER_PREFIX

_PREFIX = "x-amz-"
_OF_SIGNATURE = "algorithm content-sha256 credential date expires security-token signature signedheaders"
_OF_BODY = "decoded-content-length mp-object-size sdk-checksum-algorithm trailer"
_OF_OPERATIONS = """bucket-object-lock-enabled copy-source copy-source-if-match copy-source-if-modified-since
    copy-source-if-none-match copy-source-if-unmodified-since copy-source-range if-match-last-modified-time
    if-match-size metadata-directive object-annotation-directive tagging tagging-directive"""
# These describe the client, or offer something that a service need not take.
_WITHOUT_EFFECT = "api-version cf-id optional-object-attributes request-payer te user-agent"
_UNDERSTOOD = frozenset(
    {_PREFIX + name for names in (_OF_SIGNATURE, _OF_BODY, _OF_OPERATIONS, _WITHOUT_EFFECT) for name in names.split()}
    | object_options.ARGUMENTS.keys()
)
_UNDERSTOOD_PREFIXES = (USER_PREFIX, "x-amz-checksum-")


def first_unsupported(names: Iterable[str], *, writes_object: bool) -> str | None:
    """Return the name of a header that an operation would ignore. Only the bucket can check its owner, in a write."""
    for name in names:
        is_understood = name in _UNDERSTOOD or name.startswith(_UNDERSTOOD_PREFIXES) or not name.startswith(_PREFIX)
        if not is_understood or (name == object_options.EXPECTED_OWNER and not writes_object):
            return name
    return None
