"""Who may administer a worker."""

from __future__ import annotations

from collections.abc import Callable

from pyalluxio.conf import Configuration
from pyalluxio.conf.host import process_user
from pyalluxio.errors import AccessDenied
from pyalluxio.wire.auth.groups import GroupMapping, belongs
from pyalluxio.wire.auth.users import terms_of


def superusers_of_worker(conf: Configuration, groups: GroupMapping) -> Callable[[str], None]:
    """Return the check of a worker, which knows no owner of the root: its own user, and members of the supergroup."""
    own = conf.text_or_none("alluxio.security.login.username") or process_user()
    supergroup = conf.text("alluxio.security.authorization.permission.supergroup")
    is_checked = conf.boolean("alluxio.security.authorization.permission.enabled")

    def check(user: str) -> None:
        if is_checked and user != own and not belongs((*groups.groups(user), *terms_of(user).groups), supergroup):
            raise AccessDenied(f"user={user} is not a superuser: neither {own}, who runs it, nor in {supergroup}.")

    return check
