"""What all tests share: how they are spread over processes, and which are left out here.

Those that need official programs are skipped by name where these are missing, never in CI. Those marked `full` run with
`make full`, and where their file is named.
"""

from __future__ import annotations

import functools
import gc
import itertools
import os
import signal
import subprocess
import sys
from collections import defaultdict
from collections.abc import Generator, Iterator, Mapping

import botocore.session
import hypothesis
import pytest

from tests.background import IS_IN_BACKGROUND
from tests.peer import hdfs as hdfs_peer
from tests.peer import official
from tests.peer.hdfs import HdfsServer, hdfs_server
from tests.support import own_logging, ports, turns
from tests.support.e2e.launching import LAUNCHER
from tests.support.hosts import network
from tests.support.scale import IS_FULL
from tests.support.storage import azure_server, ceph_server, gcs_server, seaweedfs_server
from tests.support.storage.azure_server import AzureServer
from tests.support.storage.s3_server import S3Server, s3_server
from tests.support.temporary_folders import Emptying

# Kinds of tests by how long a file of them takes, the longest first.
LONG = ("java", "hosts", "e2e")
LAST = len(LONG) + 1
COMPILE_TIMEOUT_S = 600

# In an outage, clients of a read-only bucket look for credentials of their own.
os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
# Many tests need a new session, for other keys or settings. Each would parse the description of S3 again, for 0.13 s.
botocore.session.create_loader = functools.cache(botocore.session.create_loader)


@pytest.fixture(scope="session")
def s3() -> Iterator[S3Server]:
    """An S3 service that all tests of the run share; each makes its own bucket."""
    with s3_server() as server:
        yield server


@pytest.fixture(scope="session")
def azure(tmp_path_factory: pytest.TempPathFactory) -> Iterator[AzureServer]:
    """Azure's blobs, which all tests of the run share; each makes its own container. They have the marker `azure`."""
    with azure_server.azure_server(tmp_path_factory.mktemp("azure")) as server:
        yield server


@pytest.fixture(scope="module")
def hdfs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[HdfsServer]:
    """An HDFS for one file, since its servers never rest. Each test makes its own folder, and has the marker `hdfs`."""
    with hdfs_server(tmp_path_factory.mktemp("hdfs")) as server:
        yield server


@pytest.fixture(scope="module")
def ceph(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ceph_server.CephServer]:
    """A Ceph gateway for one file, since its objects fill memory. The tests have the markers `ceph` and `full`."""
    with ceph_server.ceph_server(tmp_path_factory.mktemp("ceph")) as server:
        yield server


@pytest.fixture(scope="module")
def seaweedfs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[S3Server]:
    """A SeaweedFS for one file; each test makes its own bucket. They have the marker `seaweedfs`."""
    with seaweedfs_server.seaweedfs_server(tmp_path_factory.mktemp("seaweedfs")) as server:
        yield server


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "unforked: its servers start by the real command, not from a fork server")
    # In CI hypothesis takes a profile of its own, which is as patient and has the same examples each time.
    if not os.environ.get("CI"):
        # A machine that is busy for a moment proves nothing about what is tested.
        too_slow = hypothesis.HealthCheck.too_slow
        hypothesis.settings.register_profile("patient", deadline=None, suppress_health_check=[too_slow])
        hypothesis.settings.load_profile("patient")
    # A shell starts its background jobs deaf to Ctrl-C, and what they start would be, too; some tests send it.
    signal.signal(signal.SIGINT, signal.default_int_handler)


def pytest_sessionstart(session: pytest.Session) -> None:
    if not _names_files(session.config):
        session.config.pluginmanager.register(Emptying(session.config._tmp_path_factory))


def pytest_unconfigure() -> None:
    LAUNCHER.close()


def pytest_xdist_auto_num_workers(config: pytest.Config) -> int:
    """Return how many processes share the tests: none more for a single file or a few tests.

    End-to-end tests wait for their clusters half of the time, so there are two processes for each core. With
    forked servers they wait for a larger share, which leaves room for one more. Simulations never wait.
    """
    if config.option.keyword or config.option.lf or _names_files(config):
        return 0
    cores = len(os.sched_getaffinity(0))
    if IS_IN_BACKGROUND:
        return cores
    return min(2 * cores + (0 if IS_FULL else 1), ports.SHARES)


def pytest_xdist_setupnodes(config: pytest.Config) -> None:
    """Compile the test files of a new clone once; each process would do it for itself, and takes ten seconds for it."""
    folders = [config.invocation_params.dir / word for word in config.args]
    files = sorted({file for folder in folders for file in folder.rglob("test_*.py")})
    if sys.dont_write_bytecode or IS_IN_BACKGROUND or not files or (files[0].parent / "__pycache__").exists():
        return
    command = [sys.executable, "-m", "pytest", "-n", "0", "--collect-only", "-q"]
    cores = len(os.sched_getaffinity(0))
    shares = [[*command, *map(str, files[core::cores])] for core in range(cores)]
    compiling = [subprocess.Popen(share, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) for share in shares]
    for process in compiling:  # errors are reported when the tests are collected
        process.wait(COMPILE_TIMEOUT_S)


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item, nextitem: pytest.Item | None) -> Generator[None, object, object]:
    markers = {marker.name for marker in item.iter_markers()}
    may_fork = not IS_FULL and not markers & {"full", "unforked"}
    turn = turns.turn(alone="alone" in markers, is_last_of_file=nextitem is None or nextitem.path != item.path)
    # Around the timeout of the test, which begins when it has its turn.
    with turn, own_logging.restored(), LAUNCHER.forking(may_fork):
        result = yield
    if nextitem is not None and nextitem.path != item.path:
        # Libraries and caches that a file leaves behind stay until the end. A collection that visited them would
        # pause a later test, and the servers in its process, for seconds.
        gc.collect()
        gc.freeze()
    return result


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    # Collecting makes many objects and no garbage. They stay until the end, so later collections can skip them, too.
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    left_out = {item: None for item in items if item.get_closest_marker("full")}
    if left_out and not IS_FULL and not _names_files(config):
        config.hook.pytest_deselected(items=list(left_out))
        items[:] = [item for item in items if item not in left_out]
    places: dict[str, int] = {}
    for item in items:
        file = item.nodeid.partition("::")[0]
        places[file] = min(_place(item), places.get(file, LAST))
    items.sort(key=lambda item: places[item.nodeid.partition("::")[0]])
    if gcs_server.program() is None:  # it takes minutes to build, in CI, too
        _skip(items, {"gcs": gcs_server.WHY_MISSING})
    # In CI a missing program is a failure of the set-up, and its tests fail by themselves.
    if os.environ.get("CI"):
        return
    reasons = {
        "azure": None if azure_server.is_there() else azure_server.WHY_MISSING,
        "ceph": None if ceph_server.is_there() else ceph_server.WHY_MISSING,
        "seaweedfs": None if seaweedfs_server.is_there() else seaweedfs_server.WHY_MISSING,
        "java": official.why_missing() if official.jars() is None else None,
        "hdfs": hdfs_peer.why_missing() if hdfs_peer.jars() is None else None,
        "hosts": network.why_impossible(),
    }
    _skip(items, {marker: reason for marker, reason in reasons.items() if reason is not None})


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    """With `--durations=N`, also show the N slowest files: a module's cluster is part of no test's own time."""
    if not config.option.durations:
        return
    files: dict[str, float] = defaultdict(float)
    for report in itertools.chain.from_iterable(terminalreporter.stats.values()):
        if isinstance(report, pytest.TestReport):
            files[report.nodeid.partition("::")[0]] += report.duration
    terminalreporter.section(f"slowest files, of {sum(files.values()):.0f} s in all processes")
    for file in sorted(files, key=files.__getitem__, reverse=True)[: config.option.durations]:
        terminalreporter.line(f"{files[file]:6.0f} s  {file}")


def _skip(items: list[pytest.Item], reasons: Mapping[str, str]) -> None:
    """Skip tests by their marker."""
    for item in items:
        for marker, reason in reasons.items():
            if item.get_closest_marker(marker) is not None:
                item.add_marker(pytest.mark.skip(reason=reason))


def _names_files(config: pytest.Config) -> bool:
    """Return whether the user selected certain files or tests, not folders."""
    return all(".py" in word for word in config.args)


def _place(item: pytest.Item) -> int:
    """Return when a test's file is begun: long ones first, so that no process is left with one at the end."""
    if item.get_closest_marker("alone") is not None:
        return LAST
    return next((number for number, marker in enumerate(LONG) if item.get_closest_marker(marker)), len(LONG))
