"""The differences between servers that `info doctor` reports, and those that it ignores."""

from __future__ import annotations

from collections.abc import Mapping

import pytest
from msgspec.structs import replace

from pyalluxio.master.cluster.config_report import OWN_DEFAULT, ServerConfiguration, answer, config_report
from pyalluxio.wire.gen import meta_master_pb2 as pb

SITE = "SITE_PROPERTY (/c/alluxio-site.properties)"
PORT, TIMEOUT, BLOCK_SIZE = "alluxio.master.rpc.port", "alluxio.master.worker.timeout", "alluxio.worker.ramdisk.size"
SYNC = "alluxio.user.file.metadata.sync.interval"


def server(name: str, *, defaults: Mapping[str, str] | None = None, **settings: str) -> ServerConfiguration:
    """Return a master (m…) or worker; properties are named with `_` for `.`, without `alluxio.`."""
    properties = [(f"alluxio.{key.replace('_', '.')}", SITE, value) for key, value in settings.items()]
    properties += [(key, "DEFAULT", value) for key, value in (defaults or {}).items()]
    return ServerConfiguration(name, properties, "MASTER" if name.startswith("m") else "WORKER")


def differences(*servers: ServerConfiguration) -> dict[str, dict[str, list[str]]]:
    report = config_report(servers)
    assert (report.status == pb.ConfigStatus.PASSED) == (not report.errors and not report.warns)
    assert (report.status == pb.ConfigStatus.FAILED) == bool(report.errors)
    return {
        prop.name: {value: list(names.values) for value, names in prop.values.items()}
        for group in (report.errors, report.warns)
        for properties in group.values()
        for prop in properties.properties
    }


def test_both_values_are_reported_with_their_servers() -> None:
    """In the middle of a rolling change this is the list of masters that are still to be restarted."""
    changed = [server("m1:19998", master_worker_timeout="20s"), server("m2:19998", master_worker_timeout="20s")]
    old = server("m3:19998", defaults={TIMEOUT: "5min"})
    assert differences(*changed, old) == {TIMEOUT: {"20s": ["m1:19998", "m2:19998"], "5min": ["m3:19998"]}}
    assert differences(*changed, server("m3:19998", master_worker_timeout="20000ms")) == {}, "it means the same"


def test_an_endpoint_is_compared_without_its_password() -> None:
    """Workers get it from the masters without one."""
    master = server("m1:19998", underfs_s3_endpoint="https://ann:pw@s3:9000")
    assert differences(master, server("w1:1", underfs_s3_endpoint="https://s3:9000")) == {}
    assert differences(master, server("w1:1", underfs_s3_endpoint="https://s4:9000"))


def test_a_value_that_a_server_lacks_is_a_difference() -> None:
    assert differences(server("w1:1", worker_tieredstore_level1_dirs_quota="1GB"), server("w2:1")) == {
        "alluxio.worker.tieredstore.level1.dirs.quota": {"1GB": ["w1:1"], "no value set": ["w2:1"]}
    }


def test_what_masters_hand_to_clients_is_compared() -> None:
    """With another block size on one master, jobs behave differently from the moment it leads."""
    changed = server("m1:19998", user_block_size_bytes_default="32MB")
    old = server("m2:19998", defaults={"alluxio.user.block.size.bytes.default": "64MB"})
    official, worker = server("m3:19998", master_worker_timeout="5min"), server("w1:29999")
    assert differences(changed, old, worker) == {
        "alluxio.user.block.size.bytes.default": {"32MB": ["m1:19998"], "64MB": ["m2:19998"]}
    }
    assert "alluxio.user.block.size.bytes.default" not in differences(changed, official, worker)


def test_defaults_of_two_products_or_machines_are_no_difference() -> None:
    """An official worker has other defaults, and a bigger machine has bigger ones: there is nothing to repair."""
    ours, official = {PORT: "19998", BLOCK_SIZE: "10GB"}, {PORT: "1", BLOCK_SIZE: "20GB"}
    assert differences(server("w1:1", defaults=ours), server("w2:1", defaults=official)) == {}
    assert differences(
        server("w1:1", defaults=ours), server("w2:1", defaults=official), server("w3:1", worker_ramdisk_size="1GB")
    ) == {BLOCK_SIZE: {OWN_DEFAULT: ["w1:1", "w2:1"], "1GB": ["w3:1"]}}


@pytest.mark.parametrize(
    "name",
    ["master_hostname", "home", "work_dir", "master_journal_folder", "worker_tieredstore_level0_dirs_path"],
)
def test_what_belongs_to_a_host_does_not_cry(name: str) -> None:
    """The guide wants another `alluxio.master.hostname` on each master: a doctor that always cries is not read."""
    values = [{name: "/a"}, {name: "/b"}]
    for role in "mw":
        assert differences(*(server(f"{role}{number}:1", **value) for number, value in enumerate(values))) == {}


def test_ports_differ_by_need_on_one_host_only() -> None:
    """The masters of a trial on one machine cannot share a port; on hosts of their own a wrong port is found."""
    assert differences(server("m:1", master_rpc_port="1"), server("m:2", master_rpc_port="2")) == {}
    one_known = [server("m127", master_rpc_port="1"), server("w127", master_rpc_port="2")]
    assert differences(*(replace(each, name="127.0.0.1:1") for each in one_known)) == {}
    assert set(differences(server("m1:1", master_rpc_port="1"), server("m2:2", master_rpc_port="2"))) == {PORT}


def test_masters_need_no_properties_of_workers() -> None:
    only_workers = [server("w1:1", worker_rpc_port="7"), server("w2:1", worker_rpc_port="7")]
    assert differences(server("m1:1", defaults={"alluxio.worker.rpc.port": "29999"}), *only_workers) == {}


def test_values_are_reported_for_what_was_asked() -> None:
    """All properties of all servers would be megabytes; secrets stay where they are."""
    servers = [server("m1:1", master_worker_timeout="20s"), server("m2:1", master_worker_timeout="5s", debug="true")]
    nothing = answer(servers, ["m3:1"], pb.GetConfigReportPOptions())
    assert (list(nothing.servers), list(nothing.roles)) == (["m1:1", "m2:1"], ["MASTER", "MASTER"])
    assert (list(nothing.unheard), [len(each.properties) for each in nothing.configurations]) == (["m3:1"], [0, 0])
    one = answer(servers, [], pb.GetConfigReportPOptions(properties=[TIMEOUT]))
    assert [[prop.value for prop in each.properties] for each in one.configurations] == [["20s"], ["5s"]]
    everything = answer(servers, [], pb.GetConfigReportPOptions(servers=["m2:1"]))
    assert [len(each.properties) for each in everything.configurations] == [0, 2]


def test_secrets_are_compared_by_their_presence() -> None:
    """A worker without the key of the storage fails at the first read, but the key itself must stay secret."""
    key = "s3a.secretKey"
    servers = [ServerConfiguration(name, [(key, SITE, secret)]) for name, secret in (("w1:1", "a"), ("w2:1", "b"))]
    assert differences(*servers) == {}
    assert differences(*servers, server("w3:1")) == {key: {"******": ["w1:1", "w2:1"], "no value set": ["w3:1"]}}
