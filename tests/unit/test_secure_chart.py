"""The Helm chart with `secure.enabled`: its certificates, what an upgrade does to them, and existing Secrets."""

from __future__ import annotations

import base64
import copy
import json
import ssl
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.conf import validate
from pyalluxio.processes.setup import authority
from pyalluxio.wire.auth import tls
from pyalluxio.wire.auth.callers import NODE_NAME
from tests.peer import helm
from tests.peer.helm import Manifest, Refused
from tests.support.certificates import Authority
from tests.support.chart import LEAST, configuration, pod_specs

pytestmark = [helm.needs("helm")]

SECURE = helm.merged(LEAST, {"secure": {"enabled": True}, "proxy": {"enabled": True}})
RULE = "alluxio.master.security.impersonation.alluxio-proxy.users"


@pytest.fixture(scope="module")
def installed() -> dict[str, Manifest]:
    return helm.render(SECURE)


def entry(objects: dict[str, Manifest], secret: str, name: str) -> str:
    return base64.b64decode(objects[f"Secret/alluxio-{secret}"]["data"][name]).decode()


def test_only_masters_and_workers_get_the_certificates_of_nodes(installed: dict[str, Manifest], tmp_path: Path) -> None:
    """A proxy is open to the outside, and with a node's key or the authority's it could be any user."""
    ca = installed["ConfigMap/alluxio-client"]["data"]["ca.crt"]
    for role in ("master", "worker", "proxy"):
        certificate = authority.parse_certificate(entry(installed, role, "tls.crt"))
        assert authority.is_signed_by(certificate, ca)
        assert (NODE_NAME in authority.hosts_of(certificate)) == (role != "proxy")
    assert "alluxio-authority" not in str(list(pod_specs(installed)))
    master = configuration(installed, "alluxio-master", tmp_path)
    assert [str(problem) for problem in validate.problems(master)] == []
    assert master.boolean(tls.SECURE)
    assert not master.is_set(RULE), "a proxy without keys acts for no one"

    # A user's certificate from the chart's authority, under the checks of Python 3.13.
    for name in ("ca.pem", "ca.key"):
        (tmp_path / name).write_text(entry(installed, "authority", name))
    signer, key = authority.Authority.read(tmp_path), authority.new_key()
    assert signer is not None
    user = tmp_path / "user.pem"
    user.write_text(authority.certificate_pem(signer.sign(authority.public_pem(key), "alice", 1)))
    (tmp_path / "user.key").write_bytes(authority.key_pem(key))
    node = tls.Tls(*(str(tmp_path / name) for name in ("ca.crt", "tls.crt", "tls.key")), is_secure=True)
    client = tls.client_context(tls.Tls(node.ca, str(user), str(tmp_path / "user.key")))
    server = tls.ServerContexts(node).current()
    for context in (client, server):
        context.verify_flags |= ssl.VERIFY_X509_STRICT
    assert tls._shake_hands(client, server, master.text("alluxio.master.hostname"))


def test_an_upgrade_keeps_the_certificates_until_they_are_due(installed: dict[str, Manifest]) -> None:
    """With a new authority, every running pod and every user would be locked out."""
    aged = copy.deepcopy(installed)
    facts = json.loads(entry(installed, "worker", "tls.facts")) | {"renewAt": "1000000000"}
    aged["Secret/alluxio-worker"]["data"]["tls.facts"] = base64.b64encode(json.dumps(facts).encode()).decode()
    upgraded = helm.render(SECURE, existing=aged)
    assert [name for name in installed if upgraded[name] != installed[name]] == ["Secret/alluxio-worker"]
    assert upgraded["Secret/alluxio-check-worker"]["data"] == upgraded["Secret/alluxio-worker"]["data"]
    renewed = authority.parse_certificate(entry(upgraded, "worker", "tls.crt"))
    assert authority.is_signed_by(renewed, entry(installed, "authority", "ca.pem"))


@pytest.mark.full
def test_existing_secrets_are_mounted(tmp_path: Path) -> None:
    import kubernetes_validate as schemas  # slow to import

    ca = Authority(tmp_path).file.read_text()
    nodes = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "nodes", "namespace": helm.NAMESPACE}}
    changes = {"secure": {"nodeSecret": "nodes", "proxySecret": "s3"}, "proxy": {"keysSecret": "keys"}}
    objects = helm.render(
        helm.merged(SECURE, changes), {"nodes": nodes | {"data": {"ca.crt": base64.b64encode(ca.encode()).decode()}}}
    )
    assert "Secret/alluxio-authority" not in objects
    assert objects["ConfigMap/alluxio-client"]["data"]["ca.crt"] == ca
    assert schemas.validate(objects["StatefulSet/alluxio-master"], "1.33", strict=True)
    secrets = [
        each["secret"]["secretName"] for spec in pod_specs(objects) for each in spec["volumes"] if each["name"] == "tls"
    ]
    assert sorted(secrets) == ["nodes"] * 8 + ["s3"] * 2
    worker = configuration(objects, "alluxio-worker", tmp_path)
    assert (worker.text(tls.KEY), worker.text(RULE)) == ("/etc/alluxio-tls/tls.key", "*")


@pytest.mark.parametrize(
    ("secure", "reason"),
    [
        ({"nodeSecret": "nodes", "proxySecret": "nodes"}, "(?s)set secure.ca.*a certificate of its own"),
        ({"enabled": False, "nodeSecret": "nodes"}, "secure.enabled is not"),
    ],
)
def test_incomplete_values_are_refused(secure: dict[str, Any], reason: str) -> None:
    with pytest.raises(Refused, match=reason):
        helm.render(helm.merged(SECURE, {"secure": secure}))
