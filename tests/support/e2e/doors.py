"""A secure cluster with a proxy, and HTTPS clients with each kind of credential."""

from __future__ import annotations

import contextlib
import http.client
import re
import ssl
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from html import unescape
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import bcrypt
import boto3
from botocore.config import Config

from pyalluxio import FileSystem
from pyalluxio.client.admin.auth import NewToken
from pyalluxio.web.server import IDLE_S
from pyalluxio.wire.auth.tls import SECURE
from pyalluxio.wire.auth.verifier import INTERVAL
from tests.support import oidc
from tests.support.certificates import Files
from tests.support.e2e import proxy, secure
from tests.support.e2e.cluster import HOST
from tests.support.e2e.proxy import Answer, Proxy
from tests.support.e2e.secure import SecureCluster

PASSWORD = "ann's password"
# Ann's private file. Neither its name nor its content may reach another user.
PRIVATE, CONTENT = "/anns/salaries-of-2031", b"what-only-ann-may-read"
PROXY_USER = "gateway"


@dataclass(slots=True)
class Client:
    """Sends requests to one port, and keeps its connection and its cookies."""

    connection: http.client.HTTPSConnection
    headers: dict[str, str]
    cookies: dict[str, str] = field(default_factory=dict)
    used_s: float = 0.0

    @property
    def port(self) -> int:
        return self.connection.port

    def ask(self, method: str, target: str, body: bytes = b"", headers: Mapping[str, str] | None = None) -> Answer:
        if time.monotonic() - self.used_s > IDLE_S / 3:
            self.connection.close()  # before the server does
        cookie = {"cookie": "; ".join(map("=".join, self.cookies.items()))} if self.cookies else {}
        self.connection.request(method, target, body, {**self.headers, **cookie, **(headers or {})})
        response = self.connection.getresponse()
        self.used_s = time.monotonic()
        for line in response.headers.get_all("set-cookie", ()):
            name, _, value = line.partition(";")[0].partition("=")
            self.cookies[name] = value
        return Answer(response.status, response.read(), dict(response.getheaders()))

    def get(self, target: str) -> Answer:
        return self.ask("GET", target)

    def send_form(self, page: str, action: str, **fields: str) -> Answer:
        """Send a form with the token that a page has."""
        token = re.search(r'name="form-token" value="([^"]*)"', self.get(page).body.decode())
        assert token is not None, f"{page} has no form"
        headers = {"origin": f"https://{HOST}:{self.port}", "content-type": "application/x-www-form-urlencoded"}
        return self.ask("POST", action, urlencode({"form-token": unescape(token[1]), **fields}).encode(), headers)

    def log_in(self, **fields: str) -> Client:
        answer = self.send_form("/login", "/login", **fields)
        assert answer.status == 303, answer.body
        return self


@dataclass(slots=True)
class Doors:
    """The proxy may act for ann, bob and root. `root` is the superuser's client."""

    site: SecureCluster
    proxy: Proxy
    issuer: oidc.OidcIssuer
    root: FileSystem
    connections: contextlib.ExitStack = field(default_factory=contextlib.ExitStack)

    def token(self, user: str, **limits: Any) -> NewToken:
        return self.root.auth.create_token(user=user, **limits)

    def client(self, role: str, token: str = "", certificate: Files | None = None) -> Client:
        """Return a client of the web port of the "master", the "worker" or the "proxy"."""
        process = self.proxy.process if role == "proxy" else getattr(self.site.cluster, role)
        context = ssl.create_default_context(cafile=self.site.authority.file)
        if certificate is not None:
            context.load_cert_chain(certificate.certificate, certificate.key)
        headers = {"authorization": f"Bearer {token}"} if token else {}
        port = int(process.properties[f"alluxio.{role}.web.port"])
        connection = http.client.HTTPSConnection(HOST, port, timeout=60, context=context)
        self.connections.callback(connection.close)
        return Client(connection, headers)

    def s3(self, key: tuple[str, str] = ("any", "any"), token: str | None = None) -> Any:
        config = Config(retries={"total_max_attempts": 1}, proxies={}, signature_version="s3v4")
        return boto3.session.Session(*key, token, region_name="us-east-1").client(
            "s3", endpoint_url=f"https://{HOST}:{self.proxy.port}", config=config, verify=str(self.site.authority.file)
        )

    def audit_lines(self) -> list[str]:
        return (self.site.cluster.master.logs / "master_audit.log").read_text().splitlines()


@contextlib.contextmanager
def running(folder: Path, properties: Mapping[str, str] | None = None) -> Iterator[Doors]:
    """Start all processes; the master and the worker get the `properties`."""
    passwords = folder / "passwords"
    passwords.write_text(f"ann:{bcrypt.hashpw(PASSWORD.encode(), bcrypt.gensalt(4)).decode()}\n")
    both = {
        INTERVAL: "200ms",
        "alluxio.web.admin.password.file": str(passwords),
        f"alluxio.master.security.impersonation.{PROXY_USER}.users": "ann,bob,root",
        **(properties or {}),
    }
    with contextlib.ExitStack() as parts:
        issuer = parts.enter_context(oidc.running())
        master = {"alluxio.master.audit.logging.enabled": "true", **both, **issuer.properties()}
        site = parts.enter_context(secure.running(folder, master=master, worker=both))
        root = parts.enter_context(site.file_system("root"))
        root.create_directory("/all", mode=0o777, write_type="CACHE_THROUGH")
        for path, owner in (("/anns", "ann"), ("/.alluxio_s3_api_metadata", PROXY_USER)):
            root.create_directory(path, mode=0o700, write_type="MUST_CACHE")
            root.set_attribute(path, owner=owner)
        with site.file_system("ann") as fs:
            fs.write_bytes(PRIVATE, CONTENT, mode=0o600, write_type="MUST_CACHE")
        own = {
            **site.authority.issue(PROXY_USER, HOST).properties(),
            SECURE: "true",
            INTERVAL: "200ms",
            "alluxio.proxy.web.hostname": HOST,
        }
        doors = Doors(
            site,
            parts.enter_context(proxy.running(folder / "proxy", site.cluster.client, properties=own)),
            issuer,
            root,
        )
        with doors.connections:
            yield doors
