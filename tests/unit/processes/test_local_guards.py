"""Which processes serve only their own Unix user."""

from __future__ import annotations

import json

import pytest

from pyalluxio.conf.addresses import HOSTNAME, JOURNAL_ADDRESSES, RPC_ADDRESSES
from pyalluxio.processes import local_guards, security_warnings
from pyalluxio.proxy.access_keys import KEYS_FILE
from pyalluxio.wire.auth.tls import SECURE
from pyalluxio.wire.server import own_user
from tests.support.configuration import conf_of

ROLES = {"master", "worker", "proxy"}
LOCAL = {HOSTNAME: "localhost"}


@pytest.mark.parametrize(
    ("properties", "guarded"),
    [
        (LOCAL, ROLES),
        ({HOSTNAME: "127.0.0.1"}, ROLES),
        ({JOURNAL_ADDRESSES: "127.0.0.1:19200,127.0.0.2:19200,localhost:19201"}, ROLES),
        ({"alluxio.master.bind.host": "127.0.0.1"}, ROLES),
        ({}, set()),
        ({HOSTNAME: "h1"}, set()),
        ({RPC_ADDRESSES: "localhost:19998,h2:19998"}, set()),
        (LOCAL | {own_user.PROPERTY: "false"}, set()),
        ({HOSTNAME: "h1", own_user.PROPERTY: "true"}, ROLES),
        (LOCAL | {SECURE: "true"}, set()),
        (LOCAL | {KEYS_FILE: "/keys"}, ROLES - {"proxy"}),
    ],
    ids=lambda value: json.dumps(value, default=sorted),
)
def test_a_cluster_on_loopback_is_guarded(properties: dict[str, str], guarded: set[str]) -> None:
    """Only `up` was, and any user of the host could read the files of every other local cluster."""
    serving = {role: local_guards.with_guards(role, conf_of(properties, role=role)) for role in ROLES}
    assert {role for role, conf in serving.items() if conf.boolean(own_user.PROPERTY)} == guarded


def test_a_start_warns_only_if_the_kernel_names_no_users(monkeypatch: pytest.MonkeyPatch) -> None:
    """In such a sandbox the guard would refuse the cluster's own user, too."""
    conf = conf_of(LOCAL, role="master")
    assert list(security_warnings.at_start("master", conf)) == []
    monkeypatch.setattr(own_user, "is_available", lambda: False)
    assert own_user.UNAVAILABLE in security_warnings.at_start("master", conf)
    assert not local_guards.with_guards("master", conf).boolean(own_user.PROPERTY)
    assert own_user.is_caller("ipv4:127.0.0.1:5000"), "`up` has to mount its folders"
    assert not own_user.is_caller("ipv4:203.0.113.5:5000")
