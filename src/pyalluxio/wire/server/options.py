"""Reads the settings of servers from properties: limits, authentication, impersonation."""

from __future__ import annotations

from pyalluxio.conf import Configuration, up_cluster
from pyalluxio.errors import ConfigurationError
from pyalluxio.wire import budget
from pyalluxio.wire.auth.groups import GroupMapping
from pyalluxio.wire.auth.sasl import Impersonation
from pyalluxio.wire.auth.tls import ENABLED, SECURE, Tls
from pyalluxio.wire.auth.verifier import Verifier
from pyalluxio.wire.server import call_shares
from pyalluxio.wire.server.engine import ServerOptions
from pyalluxio.wire.server.sasl_service import Authenticator

PERMISSIONS = "alluxio.security.authorization.permission.enabled"
INT32_MAX = (1 << 31) - 1
POOL_BYTES_MIN = 4 << 20
_IMPERSONATION = "alluxio.master.security.impersonation."


def server_options(conf: Configuration, role: str, tls: Tls | None = None) -> ServerOptions:
    """Return the settings of the RPC server of `role`, "master" or "worker"."""
    prefix = f"alluxio.{role}.network"
    if (pool_bytes := conf.size_bytes(budget.PROPERTY)) < POOL_BYTES_MIN:
        raise ConfigurationError(f"{budget.PROPERTY} is {pool_bytes} bytes; set at least {POOL_BYTES_MIN}.")
    return ServerOptions(
        inbound_message_bytes_max=min(conf.size_bytes(f"{prefix}.max.inbound.message.size"), INT32_MAX),
        keepalive_time_ms=min(conf.duration_ms(f"{prefix}.keepalive.time"), INT32_MAX),
        keepalive_timeout_ms=min(conf.duration_ms(f"{prefix}.keepalive.timeout"), INT32_MAX),
        pool_bytes=pool_bytes,
        tls=tls,
        is_fair=conf.boolean(call_shares.PROPERTY),
    )


def direct_port(conf: Configuration, role: str) -> int | None:
    """Return the port for direct calls to `role`: 0 for its RPC port, None if they are switched off."""
    is_enabled = conf.boolean("alluxio.network.direct.calls.enabled")
    return conf.integer(f"alluxio.{role}.rpc.direct.port") if is_enabled else None


def group_mapping(conf: Configuration) -> GroupMapping:
    return GroupMapping(conf.duration_ms("alluxio.security.group.mapping.cache.timeout"))


def authenticator(conf: Configuration, groups: GroupMapping, verifier: Verifier | None = None) -> Authenticator:
    """Return how a server authenticates its clients.

    Raises:   ConfigurationError: KERBEROS, or CUSTOM with a provider that only a JVM can load.
    """
    scheme = conf.enum("alluxio.security.authentication.type")
    if scheme not in ("SIMPLE", "NOSASL"):
        raise ConfigurationError(
            f"alluxio.security.authentication.type is {scheme}, which is not supported; use SIMPLE or NOSASL."
        )
    is_secure = conf.boolean(SECURE)
    if is_secure and not conf.boolean(ENABLED):
        raise ConfigurationError(f"{SECURE} is true, but {ENABLED} is not: credentials travel only over TLS. Set it.")
    if is_secure and scheme == "NOSASL":
        raise ConfigurationError(
            f"{SECURE} is true, so alluxio.security.authentication.type must be SIMPLE, not NOSASL."
        )
    if is_secure and not conf.boolean(PERMISSIONS):
        raise ConfigurationError(
            f"{SECURE} is true, but {PERMISSIONS} is false, so every user could use every file. Set it to true."
        )
    return Authenticator(
        scheme, impersonation(conf), groups, is_secure, verifier, up_id=conf.text_or_none(up_cluster.ID) or ""
    )


def impersonation(conf: Configuration) -> Impersonation:
    """Return the rules of the keys `alluxio.master.security.impersonation.<user>.users` and `.groups`."""
    users: dict[str, list[str]] = {}
    groups: dict[str, list[str]] = {}
    for name in conf.settings():
        if name.startswith(_IMPERSONATION):
            user, _, kind = name[len(_IMPERSONATION) :].rpartition(".")
            target = {"users": users, "groups": groups}.get(kind)
            if target is not None and user:
                target[user] = conf.items(name)
    return Impersonation.of(users, groups)
