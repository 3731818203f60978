"""Who may ask a worker for its logs and levels."""

from __future__ import annotations

import pytest

from pyalluxio.errors import AccessDenied
from pyalluxio.processes.worker.superusers import superusers_of_worker
from pyalluxio.wire.auth.groups import GroupMapping
from tests.support.configuration import conf_of


def test_members_of_each_supergroup_may(monkeypatch: pytest.MonkeyPatch) -> None:
    """Masters and workers that disagree about superusers give half of an archive of logs."""
    members = {"ann": ("ops",), "bob": ("staff", "admins"), "eve": ("staff",)}
    monkeypatch.setattr(GroupMapping, "groups", lambda _, user: members[user])
    conf = conf_of({"alluxio.security.authorization.permission.supergroup": "ops, admins"}, role="worker")
    check = superusers_of_worker(conf, GroupMapping(0))
    check("ann")
    check("bob")
    with pytest.raises(AccessDenied, match="nor in ops, admins"):
        check("eve")
