"""The master, the worker and the proxy that this installation's `conf/` describes, as processes of this host."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING

from pyalluxio.conf import is_secret
from pyalluxio.conf.addresses import own_host, worker_host
from pyalluxio.errors import ConfigurationError
from pyalluxio.processes import proxy_address
from pyalluxio.processes.local.local_process import LocalProcess
from pyalluxio.processes.local.starting import Port
from pyalluxio.wire.auth.tls import ENABLED as TLS_ENABLED
from pyalluxio.wire.auth.tls import Tls

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

# The bind address and port properties of each role. The journal's port is opened by a quorum of several only.
LISTENS = {
    "master": [
        ("alluxio.master.bind.host", "alluxio.master.rpc.port"),
        ("alluxio.master.web.bind.host", "alluxio.master.web.port"),
    ],
    "worker": [
        ("alluxio.worker.bind.host", "alluxio.worker.rpc.port"),
        ("alluxio.worker.web.bind.host", "alluxio.worker.web.port"),
    ],
    "proxy": [(proxy_address.BIND_HOST, proxy_address.PORT)],
}
# A master serves without this one.
JOB_BIND_HOST, JOB_PORT = "alluxio.job.master.bind.host", "alluxio.job.master.rpc.port"
ROLES = tuple(LISTENS)
EVERYWHERE = frozenset({"0.0.0.0", "::"})


def process_of(role: str, conf: Configuration, overrides: Mapping[str, str]) -> LocalProcess:
    """Return a process of this installation, running or not. ConfigurationError: see `require_home`."""
    require_home(conf)
    return LocalProcess(
        role,
        role,
        run=Path(conf.text("alluxio.work.dir")) / "run",
        logs=Path(conf.text("alluxio.logs.dir")),
        overrides=dict(overrides),
        rpc=address_of(role, conf),
        tls=Tls.named(conf.text_or_none),
    )


def address_of(role: str, conf: Configuration) -> str:
    """Return the `host:port` at which a process answers health checks from this host."""
    port = ports_of(role, conf)[0]
    host = "127.0.0.1" if port.host in EVERYWHERE else port.host
    if conf.boolean(TLS_ENABLED) and role != "proxy":
        # A certificate has the name by which others know this node.
        host = own_host(conf) if role == "master" else worker_host(conf)
    return f"{host}:{port.number}"


def require_home(conf: Configuration) -> None:
    """Raise ConfigurationError if the folder for journal, metadata and logs is not configured.

    A clone uses its own folder. With pip, the default would be inside the Python installation.
    """
    if not any(map(conf.is_set_by_user, ("alluxio.home", "alluxio.work.dir"))):
        raise ConfigurationError(
            "The folder for journal, metadata and logs is not configured: set ALLUXIO_HOME, or alluxio.work.dir, to "
            "a folder of this host, or start a whole cluster in a folder with `process start local --dir DIR`. For the "
            "cache of `up`, use `alluxio status` and `alluxio down`."
        )


def ports_of(role: str, conf: Configuration) -> list[Port]:
    """Return the ports that a process of `role` will listen on."""
    if role == "proxy":
        return [Port(proxy_address.bind_host(conf), conf.integer(proxy_address.PORT), proxy_address.PORT)]
    return [Port(conf.text(host), conf.integer(port), port) for host, port in LISTENS[role]]


def job_port_of(conf: Configuration) -> Port | None:
    """Return where a master answers the job service besides its RPC port; None: clients are to use that one.

    It has the addresses of the RPC port, unless others are set.
    """
    if conf.integer(JOB_PORT) == conf.integer("alluxio.master.rpc.port"):
        return None
    host = conf.text(JOB_BIND_HOST if conf.is_set_by_user(JOB_BIND_HOST) else "alluxio.master.bind.host")
    return Port(host, conf.integer(JOB_PORT), JOB_PORT)


def secrets_of(conf: Configuration) -> set[str]:
    """Return the credentials among the set values, for masking in logs."""
    values = (conf.text_or_none(name) for name in conf.settings() if is_secret(name))
    return {value for value in values if value}
