"""Values that parse one by one may not go together; a process says so at its start, with the fix."""

from __future__ import annotations

import pytest

from pyalluxio.conf import validate
from pyalluxio.errors import ConfigurationError
from tests.support.configuration import conf_of

JOURNAL = "alluxio.master.embedded.journal.addresses"


def test_defaults_have_no_problems() -> None:
    """A warning about values that the user did not set would be noise at every start."""
    for role in ("master", "worker", "client"):
        assert validate.problems(conf_of(role=role)) == []


@pytest.mark.parametrize(
    ("properties", "text"),
    [
        pytest.param({"alluxio.master.hostname": "<HOST>"}, "not a host name", id="placeholder left in"),
        pytest.param({"alluxio.master.hostname": "h1:19998"}, "bare name", id="host name with port"),
        pytest.param({"alluxio.master.web.port": "70000"}, "=70000 is not valid: write a port", id="port out of range"),
        pytest.param(
            {"alluxio.worker.rpc.port": "0", "alluxio.integration.yarn.workers.per.host.max": "2"},
            "several workers on a host",
            id="free port under YARN",
        ),
        pytest.param({"alluxio.zookeeper.address": "z:1"}, "if, and only if", id="ZooKeeper address alone"),
        pytest.param(
            {"alluxio.zookeeper.address": "z:1", "alluxio.zookeeper.enabled": "true"},
            "elects its own leader",
            id="ZooKeeper with the embedded journal",
        ),
        pytest.param(
            {"alluxio.master.embedded.journal.election.timeout.min": "5s"}, "must be less than", id="election timeouts"
        ),
        pytest.param(
            {"alluxio.master.embedded.journal.heartbeat.interval": "200ms"},
            "at most half of alluxio.master.embedded.journal.promise.duration=300ms",
            id="heartbeats more seldom than promises",
        ),
        pytest.param(
            {"alluxio.master.embedded.journal.promise.duration": "150ms"}, "at most half of", id="a short promise"
        ),
        pytest.param(
            {"alluxio.master.embedded.journal.promise.duration": "3s"},
            "at most alluxio.master.embedded.journal.election.timeout.min=1s",
            id="a promise longer than the election timeout",
        ),
        pytest.param(
            {"alluxio.master.embedded.journal.heartbeat.interval": "0"}, "must be at least 20 ms", id="no heartbeats"
        ),
        pytest.param(
            {"alluxio.master.heartbeat.timeout": "1min"}, "standby.heartbeat.interval", id="standby heartbeat"
        ),
        pytest.param({"alluxio.master.worker.timeout": "500ms"}, "block.heartbeat.interval", id="worker heartbeat"),
        pytest.param(
            {"alluxio.worker.tieredstore.levels": "4"}, "global.levels", id="more tiers than the masters know"
        ),
        pytest.param(
            {"alluxio.worker.tieredstore.level0.alias": "RAM"}, "not one of the masters' tiers", id="tier name"
        ),
        pytest.param({"alluxio.worker.tieredstore.level0.dirs.path": "/a,/b"}, "1 items for 2 folders", id="quotas"),
        pytest.param(
            {"alluxio.worker.tieredstore.level0.dirs.quota": "1 GB"},
            "without a space",
            id="a quota that does not parse",
        ),
        pytest.param(
            {"alluxio.worker.tieredstore.levels": "2"}, "level1.dirs.path is empty", id="tier without folders"
        ),
        pytest.param(
            {"alluxio.worker.tieredstore.level0.watermark.low.ratio": "0.96"}, "less than high", id="watermarks"
        ),
        pytest.param({"alluxio.master.throttle.active.heap.used.ratio": "0.85"}, "must increase", id="throttle"),
        pytest.param({"alluxio.master.metastore.inode.cache.low.water.mark.ratio": "0.9"}, "less than", id="cache"),
        pytest.param({"alluxio.master.throttle.overloaded.cpu.load.ratio": "95"}, "within 0 and 1", id="ratio"),
        pytest.param(
            {"alluxio.master.embedded.journal.snapshot.replication.compression.level": "10"},
            "-1 to 9",
            id="compression",
        ),
        pytest.param({JOURNAL: "h1:19998,h2:19998"}, "19998 is the RPC port; write the journal port", id="RPC port"),
        pytest.param({"alluxio.master.embedded.journal.port": "19998"}, "are both 19998", id="one port for two things"),
        pytest.param({"alluxio.security.authorization.permission.umask": "rwx"}, "octal digits", id="umask"),
        pytest.param({"alluxio.worker.data.folder.permissions": "0777"}, "rwxr-x---", id="permissions"),
        pytest.param({"alluxio.master.daily.backup.time": "5pm"}, "HH:mm", id="time of day"),
        pytest.param({JOURNAL: "h1"}, "is not host:port", id="member without port"),
        pytest.param(
            {"alluxio.master.journal.type": "UFS"},
            "=UFS is not supported: the masters keep the journal",
            id="UFS journal",
        ),
        pytest.param({"alluxio.master.hostname": "fd00::1"}, "=fd00::1: IPv6 addresses are not supported", id="IPv6"),
        pytest.param({JOURNAL: "[::1]:19200"}, "[::1]:19200: IPv6 addresses are not supported", id="IPv6 member"),
    ],
)
def test_errors(properties: dict[str, str], text: str) -> None:
    """Each of these ends in a cluster that starts and then behaves strangely."""
    conf = conf_of(properties, role="master")
    errors = [str(problem) for problem in validate.problems(conf) if problem.is_error]
    assert any(text in error for error in errors), errors
    with pytest.raises(ConfigurationError):
        validate.require_valid(conf)
    assert validate.require_valid(conf.with_overrides({"alluxio.conf.validation.enabled": "false"}))


@pytest.mark.parametrize(
    ("properties", "role", "text"),
    [
        pytest.param({JOURNAL: "h1:19200,h2:19200"}, "master", "hostname is not set", id="HA without own name"),
        pytest.param({JOURNAL: "h1:19200,h1:19200"}, "client", "lists a member twice", id="member twice"),
        pytest.param(
            {JOURNAL: "h1:1,h1:2,h2:1"},
            "client",
            "would contact all of them at h1:19998",
            id="masters told apart by nothing",
        ),
        pytest.param(
            {JOURNAL: "h1:1,h1:2,h2:1", "alluxio.master.rpc.addresses": "h1:7,h2:7"},
            "client",
            "would contact all of them at h1:7: list the RPC address of every master in alluxio.master.rpc.addresses",
            id="one of two masters on a host",
        ),
        pytest.param(
            {"alluxio.worker.block.annotator.class": "alluxio.worker.block.annotator.LRFUAnnotator"},
            "worker",
            "the behaviour of LRUAnnotator applies",
            id="a class without a counterpart",
        ),
        pytest.param(
            {"alluxio.security.authentication.custom.provider.class": "com.example.Provider"},
            "master",
            "it has no effect",
            id="a class of somebody's own",
        ),
        pytest.param(
            {"alluxio.master.worker.connect.wait.time": "0s"}, "master", "before all workers are known", id="safe mode"
        ),
        pytest.param(
            {"alluxio.master.embedded.journal.heartbeat.interval": "3s"},
            "master",
            "=3s is a value for older versions of Alluxio and has no effect; 100ms applies",
            id="the heartbeats of older versions",
        ),
    ],
)
def test_warnings(properties: dict[str, str], role: str, text: str) -> None:
    """These work, mostly; a start must not fail for them."""
    conf = conf_of(properties, role=role)
    (problem,) = validate.problems(conf)
    assert not problem.is_error
    assert text in str(problem)
    assert validate.require_valid(conf) == [problem]


def test_a_value_that_does_not_parse_is_reported_once() -> None:
    """Rules that stumble over the same value would bury the one line that matters."""
    conf = conf_of({"alluxio.master.worker.timeout": "5 min"})
    (problem,) = validate.problems(conf)
    assert problem.key == "alluxio.master.worker.timeout"


@pytest.mark.parametrize("name", ["RoundRobinPolicy", "alluxio.client.block.policy.MostAvailableFirstPolicy"])
def test_classes_with_a_counterpart_are_silent(name: str) -> None:
    """Warnings about working settings make users ignore the others."""
    conf = conf_of({"alluxio.user.block.write.location.policy.class": name})
    assert validate.problems(conf) == []


def test_a_short_election_timeout_shortens_promises_that_no_one_set() -> None:
    """Tests and small clusters set the election timeout alone; what follows from it must not stop their start."""
    properties = {
        "alluxio.master.embedded.journal.election.timeout.min": "200ms",
        "alluxio.master.embedded.journal.election.timeout.max": "400ms",
    }
    assert not [problem for problem in validate.problems(conf_of(properties)) if problem.is_error]


@pytest.mark.parametrize(
    ("key", "value", "text"),
    [
        ("alluxio.security.authentication.type", "KERBEROS", "=KERBEROS is not supported; use SIMPLE or NOSASL."),
        ("alluxio.worker.block.store.type", "PAGE", "=PAGE is not supported; use FILE."),
    ],
)
def test_what_a_worker_would_refuse_at_its_start(key: str, value: str, text: str) -> None:
    """Found by a validation, it does not cost a pause of the cluster."""
    (problem,) = validate.problems(conf_of({key: value}, role="worker"))
    assert problem.is_error
    assert problem.text == key + text


@pytest.mark.parametrize("role", ["worker", "client"])
def test_others_may_serve_masters_with_another_journal(role: str) -> None:
    """A worker of this program works for official masters, whose site file it shares."""
    assert validate.problems(conf_of({"alluxio.master.journal.type": "UFS"}, role=role)) == []
