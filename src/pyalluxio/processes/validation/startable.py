"""Checks whether a process of this host could start: its properties, required folders and certificate.

This happens before a process is stopped for a restart.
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
    if role == "master":
        Tls.of_server(conf, own_host(conf), split(own_journal_address(conf))[0])
    elif role == "proxy":
        from pyalluxio.processes.proxy.proxy_service import Plan

        Plan.of(conf)
    else:
        Tls.of_server(conf, worker_host(conf))
