"""Checks whether a process of this host could start: its properties, required folders and certificate.

This happens before a process is stopped for a restart, also by the Helm chart before an upgrade.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pyalluxio.conf import validate
from pyalluxio.conf.addresses import own_host, own_journal_address, split, worker_host
from pyalluxio.conf.problem import Problem
from pyalluxio.errors import AlluxioError
from pyalluxio.processes.validation import folders, root_address
from pyalluxio.wire.auth.tls import Tls

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration


def problems(role: str, conf: Configuration) -> Iterator[Problem]:
    """Yield the problems with the properties of a role on this host, and with its certificate."""
    yield from validate.problems(conf)
    try:
        if role == "master":
            root_address.require_served(conf)  # not by `require`: with an older journal a master starts without it
        _require_own(role, conf)
    except AlluxioError as error:
        yield Problem(str(error), is_error=True)


def require(role: str, conf: Configuration) -> None:
    """Check all of it.

    Raises:  ConfigurationError: the process would end at once.
    """
    validate.require_valid(conf)
    folders.require_usable(role, conf)
    _require_own(role, conf)


def _require_own(role: str, conf: Configuration) -> None:
    """Read the settings of a role as its start does. Each role imports only its own modules."""
    if role == "proxy":
        from pyalluxio.processes.proxy.proxy_service import Plan

        Plan.of(conf)
        return
    from pyalluxio.wire.server import options

    if role == "master":
        _require_of_master(conf)
    else:
        _require_of_worker(conf)
    options.server_options(conf, role)
    options.authenticator(conf, options.group_mapping(conf))


def _require_of_master(conf: Configuration) -> None:
    from pyalluxio.master.auth.issuers import issuers_of
    from pyalluxio.web.auth.accounts import Accounts
    from pyalluxio.wire.auth.verifier import check_interval_s

    Tls.of_server(conf, own_host(conf), split(own_journal_address(conf))[0])
    issuers_of(conf)
    check_interval_s(conf)
    if conf.boolean("alluxio.web.ui.enabled"):
        Accounts.of(conf)


def _require_of_worker(conf: Configuration) -> None:
    from pyalluxio.processes.setup.group_layout import size_max
    from pyalluxio.processes.worker.serving_pool import process_count
    from pyalluxio.worker.disk.tier_config import tier_directories

    Tls.of_server(conf, worker_host(conf))
    process_count(conf)
    size_max(conf)
    tier_directories(conf)
