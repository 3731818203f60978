"""A service account of Google Cloud for tests: a generated key, and a token address on this machine."""

from __future__ import annotations

import functools
import json
from pathlib import Path

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa


@functools.cache
def rsa_key() -> str:
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    plain = serialization.NoEncryption()
    return key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, plain).decode()


def write_account(folder: Path, address: str) -> Path:
    """Return a new file with an account whose tokens come from `<address>/token`, and from nowhere else."""
    account = {
        "type": "service_account",
        "client_email": "tester@example.com",
        "private_key_id": "1",
        "private_key": rsa_key(),
        "token_uri": f"{address}/token",
    }
    file = folder / "account.json"
    file.write_text(json.dumps(account))
    return file
