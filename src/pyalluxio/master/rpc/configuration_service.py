"""`MetaMasterConfigurationService`: the configuration, which every client, worker and shell reads first.

Rule 1: `GetConfiguration` and `GetConfigHash` need no authentication; changes do. In secure mode a caller with
        neither a login nor a valid certificate only gets the versions, and `WITHHELD` as the hash of the paths' part.
Rule 2: the reply always has `alluxio.version` and `alluxio.underfs.version`; without them official clients crash.
Rule 3: a hash changes if, and only if, a property does. Clients reload if the hash differs from the one they loaded.
Rule 4: a request for both parts at once, which is an official client's first one, returns an outdated hash of the
        paths' part.

An official client chooses how to look for the leader before its first request. So the cluster defaults for that come
too late, and it would wait half a minute for a host without power. But after a minute it compares hashes, finds the
paths' part outdated, and reloads that part. It then sets itself up again, now with the cluster defaults, as soon as it
has no open file and no call in progress. From then on it has the current hashes.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Protocol

from pyalluxio.conf import TABLE, Configuration
from pyalluxio.conf.configuration import change_problem, value_problem
from pyalluxio.conf.masked import shown
from pyalluxio.errors import InvalidArgument, Unauthenticated
from pyalluxio.path import parse
from pyalluxio.wire.auth.sasl import ANONYMOUS, Identity
from pyalluxio.wire.auth.tls import SECURE
from pyalluxio.wire.gen import meta_master_pb2 as pb
from pyalluxio.wire.gen.common_pb2 import ConfigProperty
from pyalluxio.wire.properties import WITHHELD, properties_of
from pyalluxio.wire.server.handlers import Call
from pyalluxio.wire.server.sasl_service import identity_of_certificate

SERVICE = "alluxio.grpc.meta.MetaMasterConfigurationService"
OPEN_RPCS = ("GetConfiguration", "GetConfigHash")

# Appended to a hash to make it outdated.
OUTDATED = "-first"

REQUIRED = ("alluxio.version", "alluxio.underfs.version")


class PathConfiguration(Protocol):
    """The journaled default properties of paths."""

    def path_properties(self) -> Mapping[str, Mapping[str, str]]:
        """Return {path: {property: value}} as of the last commit."""

    async def add_path_properties(self, path: str, properties: Mapping[str, str]) -> None:
        """Set properties of a path, durably; its other ones stay."""

    async def remove_path_properties(self, path: str, keys: Sequence[str]) -> None:
        """Remove properties of a path, durably; without keys, all of them."""


class CurrentConfiguration:
    """The configuration of this master, which an administrator may change while it runs."""

    def __init__(self, conf: Configuration, now_ms: Callable[[], int]) -> None:
        self.conf = conf
        self._now_ms = now_ms
        self.changed_ms = now_ms()

    def update(self, properties: Mapping[str, str]) -> dict[str, bool]:
        """Set properties and return which were accepted: known ones that can change at run time, with a valid value.

        Nothing is accepted unless `alluxio.conf.dynamic.update.enabled`. The values apply until the process ends.
        """
        accepted = dict.fromkeys(properties, False)
        if not self.conf.boolean("alluxio.conf.dynamic.update.enabled"):
            return accepted
        for name, value in properties.items():
            if TABLE.find(name) is not None and change_problem(self.conf, name, value) is None:
                self.conf = self.conf.with_overrides({name: value})
                accepted[name] = True
        if any(accepted.values()):
            self.changed_ms = self._now_ms()
        return accepted


class MetaMasterConfigurationService:
    """`alluxio.grpc.meta.MetaMasterConfigurationService`."""

    def __init__(
        self,
        current: CurrentConfiguration,
        paths: PathConfiguration,
        is_revoked: Callable[[str], bool] = lambda serial: True,
        has_read_only_buckets: Callable[[], bool] = bool,
        other_defaults: Callable[[], Sequence[ConfigProperty]] = tuple,
    ) -> None:
        """
        is_revoked      judges the serial number of a certificate, in secure mode
        other_defaults  returns the properties that replace built-in defaults for now
        """
        self._other_defaults = other_defaults
        self._current = current
        self._is_revoked = is_revoked
        self._has_read_only_buckets = has_read_only_buckets
        self._paths = paths
        self._kept_for: tuple[Configuration, Sequence[ConfigProperty]] | None = None
        self._kept_hash = ""
        self._kept_answers: dict[tuple[bool, bool], pb.GetConfigurationPResponse] = {}

    async def get_configuration(self, request: pb.GetConfigurationPOptions, call: Call) -> pb.GetConfigurationPResponse:
        """Return the defaults for clients; `asInForce` requests this master's own current values, for display."""
        response = pb.GetConfigurationPResponse()
        is_secure = self._current.conf.boolean(SECURE)
        caller = self._verified(call) if is_secure else call.identity
        if is_secure and not caller.method:
            known = self._cluster_answer(request.rawValue, is_masked=True).clusterConfigs
            response.clusterConfigs.extend(each for each in known if each.name in REQUIRED)
            response.pathConfigHash = WITHHELD
            return response
        if request.asInForce:
            response.clusterConfigs.extend(self._with_other_defaults(properties_of(self._current.conf)))
        elif not request.ignoreClusterConf:
            response.MergeFrom(self._cluster_answer(request.rawValue, is_masked=is_secure and not caller.is_node))
            response.clusterConfigLastUpdateTime = self._current.changed_ms
            if self._has_read_only_buckets():
                response.hasReadOnlyBuckets = True
        if not request.ignorePathConf:
            paths = self._paths.path_properties()
            for path, properties in paths.items():
                response.pathConfigs[path].CopyFrom(
                    pb.ConfigProperties(
                        properties=[
                            ConfigProperty(name=name, source="PATH_DEFAULT", value=value)
                            for name, value in properties.items()
                        ]
                    )
                )
            response.pathConfigHash = path_hash(paths)
            if not request.ignoreClusterConf:
                response.pathConfigHash += OUTDATED
        return response

    def _verified(self, call: Call) -> Identity:
        """Return the caller. Official clients do not log in for this call, but their connection has a certificate."""
        if call.identity.method:
            return call.identity
        try:
            identity = identity_of_certificate(call.caller, "")
        except Unauthenticated:
            return ANONYMOUS
        return ANONYMOUS if self._is_revoked(identity.credential) else identity

    async def get_config_hash(self, request: pb.GetConfigHashPOptions, call: Call) -> pb.GetConfigHashPResponse:
        return pb.GetConfigHashPResponse(
            clusterConfigHash=self._cluster_hash(), pathConfigHash=path_hash(self._paths.path_properties())
        )

    async def set_path_configuration(
        self, request: pb.SetPathConfigurationPRequest, call: Call
    ) -> pb.SetPathConfigurationPResponse:
        """Set defaults of a path.

        Raises:   InvalidPath.  InvalidArgument: an unknown property, one that clients do not use, or an invalid value.
        """
        properties = dict(request.properties)
        for name, value in properties.items():
            _check_path_property(self._current.conf, name, value)
        await self._paths.add_path_properties(parse(request.path), properties)
        return pb.SetPathConfigurationPResponse()

    async def remove_path_configuration(
        self, request: pb.RemovePathConfigurationPRequest, call: Call
    ) -> pb.RemovePathConfigurationPResponse:
        await self._paths.remove_path_properties(parse(request.path), list(request.keys))
        return pb.RemovePathConfigurationPResponse()

    async def update_configuration(
        self, request: pb.UpdateConfigurationPRequest, call: Call
    ) -> pb.UpdateConfigurationPResponse:
        return pb.UpdateConfigurationPResponse(status=self._current.update(dict(request.properties)))

    def _cluster_answer(self, raw: bool, *, is_masked: bool) -> pb.GetConfigurationPResponse:
        """Return the cluster's part of the reply; cached until the configuration changes, since all clients need it.

        is_masked  hides the passwords inside values that only workers use
        """
        cluster_hash = self._cluster_hash()
        if (raw, is_masked) not in self._kept_answers:
            properties = [
                ConfigProperty(name=entry.name, source=entry.source, value=entry.raw if raw else entry.value)
                for entry in self._current.conf.cluster_properties()
            ]
            for each in properties if is_masked else ():
                prop = TABLE.find(each.name)
                if each.HasField("value") and not (prop is not None and prop.reaches("CLIENT")):
                    each.value = shown(each.name, each.value)
            valued = {kept.name for kept in properties if kept.HasField("value")}
            missing = [name for name in REQUIRED if name not in valued]
            assert not missing, f"the configuration for clients has no {missing}"
            self._kept_answers[raw, is_masked] = pb.GetConfigurationPResponse(
                clusterConfigs=self._with_other_defaults(properties), clusterConfigHash=cluster_hash
            )
        return self._kept_answers[raw, is_masked]

    def _with_other_defaults(self, properties: Iterable[ConfigProperty]) -> list[ConfigProperty]:
        others = {each.name: each for each in self._other_defaults()}
        return [others.get(each.name, each) if each.source == "DEFAULT" else each for each in properties]

    def _cluster_hash(self) -> str:
        conf, others = self._current.conf, self._other_defaults()
        if self._kept_for != (conf, others):
            self._kept_for = conf, others
            self._kept_hash = conf.hash() + "".join(f"-{each.source}-{each.value}" for each in others)
            self._kept_answers.clear()
        return self._kept_hash


def path_hash(paths: Mapping[str, Mapping[str, str]]) -> str:
    """Return the hash by which clients detect changed defaults of paths: MD5 over `path:name:value`, sorted."""
    digest = hashlib.md5(usedforsecurity=False)
    for path in sorted(paths):
        for name, value in sorted(paths[path].items()):
            digest.update(f"{path}:{name}:{value}".encode())
    return digest.hexdigest()


def _check_path_property(conf: Configuration, name: str, value: str) -> None:
    prop = TABLE.find(name)
    if prop is None:
        near = TABLE.nearest(name)
        raise InvalidArgument(f"{name} is not a known property." + (f" Did you mean {near}?" if near else ""))
    if not prop.reaches("CLIENT"):
        raise InvalidArgument(
            f"{name} does not apply to clients (its scope is {prop.scope}), so it cannot be set for a path."
        )
    problem = value_problem(conf.with_overrides({name: value}), name)
    if problem is not None:
        raise InvalidArgument(problem)
