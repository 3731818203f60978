"""An OIDC issuer on loopback, which signs JWTs and publishes its keys."""

from __future__ import annotations

import contextlib
import json
import ssl
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import jwt
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from tests.support.certificates import Files

AUDIENCE = "alluxio"
PREFIX = "alluxio.master.security.jwt."


class OidcIssuer:
    """`published` are the ids of the keys in its key set; `answers` replace what it sends for a path."""

    def __init__(self) -> None:
        self.url = ""
        self.published: list[str] = []
        self.requests: list[str] = []
        self.answers: dict[str, tuple[int, bytes]] = {}
        self.bearer = ""
        self._keys: dict[str, tuple[str, Any]] = {}

    def add_key(self, key_id: str, algorithm: str = "ES256", *, bits: int = 2048) -> None:
        key: Any = ec.generate_private_key(ec.SECP256R1())
        if algorithm == "EdDSA":
            key = ed25519.Ed25519PrivateKey.generate()
        elif algorithm != "ES256":
            key = rsa.generate_private_key(65537, bits)
        self._keys[key_id] = algorithm, key
        self.published.append(key_id)

    def token(self, user: str, key_id: str = "first", header: dict[str, Any] | None = None, **claims: Any) -> str:
        """Return a JWT that is valid for ten minutes; a claim or a header field that is None is left out."""
        algorithm, key = self._keys[key_id]
        payload = {"iss": self.url, "aud": AUDIENCE, "sub": user, "exp": int(time.time()) + 600} | claims
        return jwt.encode(_given(payload), key, algorithm, _given({"kid": key_id} | (header or {})))

    def properties(self, name: str = "corp") -> dict[str, str]:
        return {f"{PREFIX}{name}.issuer": self.url, f"{PREFIX}{name}.audience": AUDIENCE}

    def key_set(self) -> bytes:
        entries = []
        for key_id in self.published:
            algorithm, key = self._keys[key_id]
            entries.append(jwt.get_algorithm_by_name(algorithm).to_jwk(key.public_key(), True) | {"kid": key_id})
        return json.dumps({"keys": entries}).encode()

    def answer(self, path: str, authorization: str) -> tuple[int, bytes]:
        self.requests.append(path)
        if self.bearer and authorization != f"Bearer {self.bearer}":
            return 401, b""
        if path in self.answers:
            return self.answers[path]
        if path == "/.well-known/openid-configuration":
            return 200, json.dumps({"issuer": self.url, "jwks_uri": f"{self.url}/keys"}).encode()
        return (200, self.key_set()) if path == "/keys" else (404, b"")


def _given(fields: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value is not None}


@contextlib.contextmanager
def running(tls: Files | None = None) -> Iterator[OidcIssuer]:
    """Start an issuer that has the key "first"."""
    issuer = OidcIssuer()
    issuer.add_key("first")

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            status, body = issuer.answer(self.path, self.headers.get("Authorization", ""))
            if not self.headers.get("User-Agent"):  # as the firewalls of many providers do
                status, body = 403, b""
            self.send_response(status)
            self.send_header("Location", "/moved")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            with contextlib.suppress(OSError):
                self.wfile.write(body)

        def log_message(self, *_: Any) -> None:
            """Keep the output of tests clean."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        if tls is not None:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(tls.certificate, tls.key)
            server.socket = context.wrap_socket(server.socket, server_side=True)
        issuer.url = f"{'https' if tls else 'http'}://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield issuer
        finally:
            server.shutdown()
