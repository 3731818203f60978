"""What a hit costs a Python program, in counts that do not depend on the machine; and what may interrupt one."""

from __future__ import annotations

import json
import math
import multiprocessing
import os
import random
import signal
import subprocess
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest

from pyalluxio.client.blocking.session import Session
from pyalluxio.errors import InvalidArgument
from pyalluxio.wire.blocks import buffers
from pyalluxio.wire.links import read_link
from pyalluxio.wire.links.read_links import ReadLinks
from tests.support.e2e import cluster
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

MB = 1 << 20
REMOTE = {"user_hostname": "client.invalid"}
FILES = {f"/set/{size}": random.Random(size).randbytes(size) for size in (1, 100_000, 700_000, 20 * MB)}
SMALL, MEDIUM, LARGE = list(FILES)[1:]
CARELESS = f"""
import gc, json, os, sys, threading
from pyalluxio import FileSystem

async def collect():
    gc.collect()

def read_after_the_main_thread():
    threading.main_thread().join()
    with FileSystem(properties=json.loads(sys.argv[1])) as late:
        print("read", len(late.read_bytes("{LARGE}")))

fs = FileSystem(properties=json.loads(sys.argv[1]))
cycle = [fs.open("{LARGE}")]
cycle += [cycle, cycle[0].read(10)]
del cycle
fs._run(collect())
if not (child := os.fork()):
    sys.exit()
print("child", os.waitpid(child, 0)[1])
threading.Thread(target=read_after_the_main_thread).start()
"""


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with cluster.running(tmp_path_factory.mktemp("hits")) as running:
        with running.file_system() as fs:
            for path, content in FILES.items():
                fs.write_bytes(path, content, recursive=True, write_type="MUST_CACHE", block_size_bytes=8 * MB)
        yield running


def leased(fs):
    """Return a client once the worker answers it for all files."""
    hits = fs._core.context.hits
    for path in FILES:
        wait_until(lambda path=path: fs.read_bytes(path) and fs._run(hits.look_up(path, 0)), 60, f"a lease of {path}")
    return fs


@pytest.fixture
def fs(site):
    with site.file_system(**REMOTE) as client:
        yield leased(client)


def costs(read):
    """Return the counts of a usual read. Those of a few are higher: a reply is late, or the workers are listed.

    The calls that collect the pieces of a reply are left out. Their number depends on when the worker gets a processor.
    """
    collecting = [read_link.ReadLink._wait, read_link.ReadLink._receive, buffers.blank, buffers._Blank.__del__]
    left_out = {function.__code__ for function in collecting}
    names = {Session.run.__code__: "thread switches", read_link.ReadLink.ask.__code__: "requests"}
    rounds = []

    def count(frame, event, _):
        if event == "call" and frame.f_code not in left_out:
            rounds[-1].update(["calls", names.get(frame.f_code)])

    for _ in range(31):
        rounds.append(Counter())
        sys.setprofile(count)
        try:
            read()
        finally:
            sys.setprofile(None)
    return [sorted(each[name] for each in rounds)[15] for name in ("thread switches", "requests", "calls")]


def open_and_read(fs, path):
    with fs.open(path) as file:
        return file.read()


def stream(fs, path):
    buffer = bytearray(MB)
    with fs.open(path) as file:
        while file.readinto(buffer):
            pass


@pytest.mark.parametrize(
    ("read", "requests", "calls_max"),
    [
        pytest.param(lambda fs, _: fs.read_bytes(SMALL), 1, 42, id="small file"),
        pytest.param(lambda fs, _: fs.read_bytes(MEDIUM), 1, 42, id="medium file"),
        pytest.param(lambda fs, _: open_and_read(fs, SMALL), 1, 118, id="open"),
        pytest.param(lambda _, file: file.pread(12_345, 65_536), 1, 40, id="range"),
        pytest.param(lambda fs, _: stream(fs, LARGE), 5, 1300, id="stream of three blocks"),
    ],
)
def test_a_hit_stays_in_its_thread(fs, read, requests, calls_max, monkeypatch):
    """Every call to a master would need the event loop's thread."""
    monkeypatch.setattr(read_link, "LATE_S", 10)
    with fs.open(LARGE) as file:
        switches, sent, calls = costs(lambda: read(fs, file))
    assert (switches, sent) == (0, requests)
    assert calls <= calls_max


def test_small_reads_work_without_links(site, monkeypatch):
    """On Windows or behind a proxy, they are streams of ReadBlock."""
    monkeypatch.setattr(ReadLinks, "_may_open", lambda _: False)
    with site.file_system(**REMOTE) as fs, fs.open(LARGE) as file:
        assert fs.read_bytes(SMALL) == FILES[SMALL]
        assert file.pread(12_345, 65_536) == FILES[LARGE][12_345:][:65_536]


def test_a_worker_of_another_cluster_does_not_answer(fs, tmp_path):
    """Addresses are reused, even while they are listed, so a program would get the file of that cluster."""
    with cluster.running(tmp_path) as other, other.file_system(**REMOTE) as misled:
        for path in FILES:
            misled.write_bytes(path, b"its own", recursive=True, write_type="MUST_CACHE")
        context, (foreign,) = leased(misled)._core.context, fs.workers()
        context.workers_known = [context.workers_known[0]._replace(address=foreign.address)]
        context.hits._listed_until_s, replies = math.inf, context.silent.hit_count
        leased(fs)

        def has_replied():
            assert misled._run(context.hits.look_up(SMALL, 0)) is None
            return context.silent.hit_count > replies

        wait_until(has_replied)


def test_a_hot_file_is_asked_for_where_its_ranges_are(tmp_path):
    """Most ranges of a large file are not at the worker of its path, and would take a second round trip."""
    content, in_turns = FILES[LARGE][: 2 * MB], "alluxio.client.block.policy.RoundRobinPolicy"
    with (
        cluster.running(tmp_path, workers=2) as two,
        two.file_system(**REMOTE, user_block_write_location_policy_class=in_turns) as fs,
    ):
        wait_until(lambda: len(fs.workers()) == 2)
        fs.write_bytes(LARGE, content, recursive=True, write_type="MUST_CACHE", block_size_bytes=MB)
        assert len({block.locations[0].address for block in fs.get_status(LARGE).blocks}) == 2

        def latest_ranges():
            hits = [fs._run(fs._core.context.hits.look_up(LARGE, 0, offset, 10)) for offset in (0, -10) * 100]
            return [hit and hit.data for hit in hits[-2:]]

        wait_until(lambda: latest_ranges() == [content[:10], content[-10:]], 60)
        fs.delete(LARGE)
        assert latest_ranges() == [None, None]


def test_a_reader_beside_the_worker_keeps_its_short_circuit(site, monkeypatch):
    monkeypatch.setattr(read_link, "LATE_S", 10)
    with site.file_system() as fs:
        leased(fs)
        for path in (SMALL, MEDIUM, LARGE):
            assert costs(lambda path=path: open_and_read(fs, path))[:2] == [0, 1], path


@pytest.mark.parametrize("late_ms", [0, 10])
def test_threads_get_their_own_bytes(fs, late_ms, monkeypatch):
    """They share the links, and with 0 nearly every read moves to the event loop half-way."""
    monkeypatch.setattr(read_link, "LATE_S", late_ms / 1000)
    content = FILES[LARGE]

    def read(seed):
        chance = random.Random(seed)
        with chance.choice([fs.open, fs.open_file])(LARGE) as own:
            for _ in range(40):
                path, offset = chance.choice(list(FILES)[:3]), chance.randrange(len(content))
                count = chance.randrange(chance.choice([100, 100_000, 3 * MB]))
                position = own.seek(offset) if chance.random() < 0.2 else own.tell()
                found = fs.read_bytes(path), shared.pread(offset, count), own.read(count)
                is_right = found == (
                    FILES[path],
                    content[offset : offset + count],
                    content[position : position + count],
                )
                assert is_right, f"seed {seed}"

    with fs.open(LARGE) as shared, ThreadPoolExecutor(8) as threads:
        list(threads.map(read, range(8)))


@pytest.mark.parametrize("error", [KeyboardInterrupt, TimeoutError])
def test_a_signal_ends_a_wait_and_the_next_read_gets_no_old_reply(fs, error, monkeypatch):
    """Programs set deadlines by signals, too."""

    def interrupt(*_):
        raise error

    async def wait(_):
        signal.raise_signal(signal.SIGUSR1)

    before = signal.signal(signal.SIGUSR1, interrupt)
    try:
        with fs.open_file(LARGE) as file:
            for read in (lambda: fs.read_bytes(MEDIUM), lambda: file.pread(5, 100_000), lambda: file.read(MB)):
                with monkeypatch.context() as patch, pytest.raises(error):
                    patch.setattr(read_link.ReadLink, "_wait", wait)
                    read()
                assert fs.read_bytes(SMALL) == FILES[SMALL]
            assert file.read(100) == FILES[LARGE][:100]
    finally:
        signal.signal(signal.SIGUSR1, before)


@pytest.mark.parametrize("host", [REMOTE["user_hostname"], cluster.HOST])
def test_a_program_may_leave_files_children_and_threads_to_python(site, host):
    """It hung when the loop's thread collected a file, its child crashed at its exit, and its last thread spun."""
    properties = site.client | {"alluxio.home": str(site.folder / "client"), "alluxio.user.hostname": host}
    command = [sys.executable, "-W", "ignore::DeprecationWarning", "-c", CARELESS, json.dumps(properties)]
    done = subprocess.run(command, env=cluster.environment({}), capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (0, f"child 0\nread {len(FILES[LARGE])}\n", "")


def test_a_hanging_worker_has_a_deadline(site):
    impatient = {"user_streaming_data_read_timeout": "300ms", "user_block_read_retry_max_duration": "1ms"}
    with site.file_system(**REMOTE, **impatient) as fs, leased(fs).open_file(LARGE) as file:
        os.kill(site.worker.pid, signal.SIGSTOP)
        try:
            with pytest.raises(TimeoutError, match=LARGE):
                file.pread(0, 1000)
        finally:
            os.kill(site.worker.pid, signal.SIGCONT)


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_forked_child_has_links_of_its_own(fs):
    def in_child():
        with pytest.raises(InvalidArgument, match="forked"):
            file.read(MB)
        assert all(fs.read_bytes(SMALL) == FILES[SMALL] for _ in range(50))
        fs.close()

    with fs.open_file(LARGE) as file:
        begun = file.read(MB) + file.read(MB)
        child = multiprocessing.get_context("fork").Process(target=in_child)
        child.start()
        assert all(fs.read_bytes(MEDIUM) == FILES[MEDIUM] for _ in range(50))
        child.join(60)
        is_same = begun + file.read() == FILES[LARGE]
    assert (child.exitcode, is_same) == (0, True)
