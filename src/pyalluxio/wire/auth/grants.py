"""Signed grants: the leading master's word that a user may read a file, and where that file is stored. Pure.

A Python client gets one with the status of a file that it opens, and shows it to workers, which then need not ask the
master. A grant is bound to the user and the terms of the credential, so it is useless to any other login. The creator
of a small file gets a brief one for writing its block.

    | 8 bytes: id of the key | 16 bytes: keyed BLAKE2b of the user and the rest | a Grant message |

Each master process makes its own key, which is never stored. Workers get it with the answers to their questions.
"""

from __future__ import annotations

import hmac
from hashlib import blake2b
from typing import Any, Final

from pyalluxio.wire.gen.grant_pb2 import Grant

SERVICE: Final = "pyalluxio.block.GrantService"
# A right that is withdrawn can be used for so long.
VALID_MS: Final = 30_000
# The creator of a small file may send its block for so long without a question. If he completes the file meanwhile, he
# can only add a copy that he could also have sent a moment earlier.
NEW_BLOCK_VALID_MS: Final = 2_000
QUESTIONS_MAX: Final = 256  # in one call
KEY_BYTES: Final = 32
_ID_BYTES: Final = 8
_MAC_BYTES: Final = 16


def key_id_of(signed: bytes) -> bytes:
    return signed[:_ID_BYTES]


class GrantKey:
    """Signs and verifies grants. A `holder` is a user as `users.text_of` writes it."""

    def __init__(self, secret: bytes) -> None:
        self.secret = secret
        self.id = blake2b(secret, digest_size=_ID_BYTES, person=b"key id").digest()
        self._keyed = blake2b(key=secret, digest_size=_MAC_BYTES, person=b"grant")

    def signed(self, grant: Any, holder: str) -> bytes:
        body: bytes = grant.SerializeToString()
        return self.id + self._mac(holder, body) + body

    def verified(self, signed: bytes, holder: str) -> Any | None:
        """Return the Grant, which may have expired; None unless this key has signed it for `holder`."""
        mac, body = signed[_ID_BYTES : _ID_BYTES + _MAC_BYTES], signed[_ID_BYTES + _MAC_BYTES :]
        return Grant.FromString(body) if hmac.compare_digest(mac, self._mac(holder, body)) else None

    def _mac(self, holder: str, body: bytes) -> bytes:
        name, digest = holder.encode(), self._keyed.copy()
        digest.update(len(name).to_bytes(4) + name + body)
        return digest.digest()
