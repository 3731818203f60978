"""The table of access rules, and what a server does without one."""

from __future__ import annotations

import pytest

from pyalluxio.errors import AccessDenied, ConfigurationError, Unauthenticated
from pyalluxio.wire.auth.groups import GroupMapping
from pyalluxio.wire.auth.sasl import NODE, Identity
from pyalluxio.wire.auth.tls import ENABLED, SECURE
from pyalluxio.wire.methods import method
from pyalluxio.wire.server.access import RULES, Access, rule_of
from pyalluxio.wire.server.handlers import Call, Handler
from pyalluxio.wire.server.options import PERMISSIONS, authenticator
from tests.support.configuration import conf_of

OF_A_NODE = Call(Identity("root", "root", NODE))


def enforced(service: str, name: str) -> Handler:
    handler = Handler(method(service, name), lambda request, call: b"answer", True, False)
    return Access(lambda user: None).enforced([handler])[0]


def test_every_name_is_an_rpc_with_one_rule() -> None:
    """A misspelled or repeated name would leave its RPC refused."""
    for service, by_rule in RULES.items():
        for rule, names in by_rule.items():
            assert {rule_of(method(service, name)) for name in names.split()} == {rule}


def test_a_handler_without_a_rule_is_refused_even_to_a_node() -> None:
    """A forgotten rule must not open a new RPC."""
    with pytest.raises(AccessDenied, match="GetTable has no access rule"):
        enforced("alluxio.grpc.table.TableMasterClientService", "GetTable").function(None, OF_A_NODE)


def test_a_plain_function_still_answers_at_once_and_only_a_verified_user() -> None:
    """A task for each status call would make secure mode the slow one."""
    handler = enforced("alluxio.grpc.file.FileSystemMasterClientService", "GetStatus")
    assert handler.function(None, OF_A_NODE) == b"answer"
    with pytest.raises(Unauthenticated):
        handler.function(None, Call(Identity("root", "root")))


def test_secure_mode_needs_permissions() -> None:
    """Verified users who may all do everything would only look secure."""
    with pytest.raises(ConfigurationError, match=PERMISSIONS):
        authenticator(conf_of({SECURE: "true", ENABLED: "true", PERMISSIONS: "false"}), GroupMapping())
