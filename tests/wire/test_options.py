"""Properties to server settings."""

from __future__ import annotations

import pytest

from pyalluxio.client.masters.connection import IMPERSONATED, channel_options
from pyalluxio.errors import ConfigurationError, Unauthenticated
from pyalluxio.wire.auth.groups import GroupMapping, system_groups
from pyalluxio.wire.server.options import authenticator, impersonation, server_options
from tests.support.configuration import conf_of


def test_limits_of_the_roles() -> None:
    """A worker takes 4 MB messages, a master 100 MB; a master that took 4 MB would refuse large registrations."""
    conf = conf_of()
    assert server_options(conf, "master").inbound_message_bytes_max == 100 * 1024 * 1024
    assert server_options(conf, "worker").inbound_message_bytes_max == 4 * 1024 * 1024


def test_impersonation_rules_come_from_template_keys() -> None:
    conf = conf_of(
        {
            "alluxio.master.security.impersonation.hive.users": "alice, bob",
            "alluxio.master.security.impersonation.john.doe.groups": "analysts",
        }
    )
    rules = impersonation(conf)
    rules.check("hive", "bob", lambda user: ())
    rules.check("john.doe", "eve", lambda user: ("analysts",))
    rules.check("anyone", "anyone", lambda user: ())
    with pytest.raises(Unauthenticated):
        rules.check("hive", "eve", lambda user: ("analysts",))
    with pytest.raises(Unauthenticated):
        rules.check("john.doe", "eve", lambda user: ("others",))


def test_kerberos_is_refused_with_the_fix() -> None:
    conf = conf_of({"alluxio.security.authentication.type": "KERBEROS"})
    with pytest.raises(ConfigurationError, match="SIMPLE or NOSASL"):
        authenticator(conf, GroupMapping())


def test_groups_are_cached_for_the_configured_time() -> None:
    """A lookup for every call would need the name service each time; without an expiry a change would never be seen."""
    now = [0.0]
    asked: list[str] = []

    def resolve(user: str) -> tuple[str, ...]:
        asked.append(user)
        return ("g",)

    mapping = GroupMapping(1000, resolve, lambda: now[0])
    assert [mapping.groups("u"), mapping.groups("u")] == [("g",), ("g",)]
    assert asked == ["u"]
    now[0] = 1.5
    mapping.groups("u")
    assert asked == ["u", "u"]


def test_unknown_user_has_no_groups() -> None:
    assert system_groups("no-such-user-here") == ()
    assert system_groups("root")[0] == "root"


@pytest.mark.parametrize(
    ("role", "value", "expected"),
    [("client", "bob", "bob"), ("client", "_HDFS_USER_", ""), ("client", "_NONE_", ""), ("worker", "bob", "")],
)
def test_only_clients_act_for_the_user_of_the_property(role: str, value: str, expected: str) -> None:
    """A worker that shares its file of properties with clients would report its blocks as another user."""
    assert channel_options(conf_of({IMPERSONATED: value}, role=role)).impersonated == expected
