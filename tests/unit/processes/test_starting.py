"""Starting twice, into a held port, and being interrupted."""

from __future__ import annotations

import os
import shutil
import signal
import socket
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from pyalluxio.processes.local import local_process, starting
from pyalluxio.processes.local.local_process import LocalProcess, StartFailed
from pyalluxio.processes.local.proc import Identity
from pyalluxio.processes.local.starting import Interrupted, Port
from tests.support.waiting import wait_until
from tests.unit.processes.conftest import MakeProcess

TIMEOUT_S = 20.0


def test_a_second_start_finds_the_first_process(make_process: MakeProcess) -> None:
    """Two masters on one journal would be the end of it."""
    first = starting.start(make_process(), [], [], TIMEOUT_S)
    second = starting.start(make_process(), [], [], TIMEOUT_S)
    assert not first.ran_before
    assert second.ran_before
    assert second.identity == first.identity


def test_one_that_is_still_starting_is_waited_for(make_process: MakeProcess) -> None:
    """Two people, or a script run twice, start the same master at once: neither did anything wrong."""
    slow = make_process("slow")
    identity = slow.start()
    wait_until(slow.ready_file.with_name("master.ready.begun").exists, TIMEOUT_S, "the process")
    with ThreadPoolExecutor() as other:
        second = other.submit(starting.start, make_process(), [], [], TIMEOUT_S)
        assert not second.done()
        at_once = starting.start(make_process(), [], [], 0.0)
        assert (at_once.ran_before, at_once.identity) == (True, identity)
        identity.signal(signal.SIGUSR1)
        outcome = second.result(TIMEOUT_S)
    assert (outcome.ran_before, outcome.identity) == (True, identity)
    assert outcome.facts["rpc"] == "127.0.0.1:1"


def test_one_that_ends_while_it_is_waited_for(make_process: MakeProcess, monkeypatch: pytest.MonkeyPatch) -> None:
    slow = make_process("slow")
    identity = slow.start()
    wait_until(slow.ready_file.with_name("master.ready.begun").exists, TIMEOUT_S, "the process")
    wait = LocalProcess.wait_until_ready

    def ends_meanwhile(process: LocalProcess, found: Identity, timeout_s: float) -> dict[str, Any]:
        assert found == identity
        found.signal(signal.SIGKILL)
        return wait(process, found, timeout_s)

    monkeypatch.setattr(LocalProcess, "wait_until_ready", ends_meanwhile)
    with pytest.raises(StartFailed, match="ended"):
        starting.start(make_process(), [], [], TIMEOUT_S)


def test_a_process_that_answers_is_healthy_without_its_files(
    make_process: MakeProcess, monkeypatch: pytest.MonkeyPatch
) -> None:
    """If a user removes `run/`, the master serves as before, and must not count as unhealthy."""
    process = make_process("listens")
    first = starting.start(process, [], [], TIMEOUT_S)
    shutil.rmtree(process.run)
    assert process.why_unhealthy(first.identity) is not None, "nobody said where it answers"
    process.rpc = first.facts["web"]
    monkeypatch.setattr(starting, "STARTING_S", 0.0)
    second = starting.start(process, [], [], TIMEOUT_S)
    assert (second.ran_before, second.identity) == (True, first.identity)
    with socket.create_server(("127.0.0.1", 0)) as somebody_else:
        process.rpc = f"127.0.0.1:{somebody_else.getsockname()[1]}"
        assert "does not serve yet" in str(process.why_unhealthy(first.identity))


def test_an_unhealthy_process_is_an_error_and_left_alone(
    make_process: MakeProcess, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Killing it would destroy the evidence, or end a slow but living master."""
    process = make_process()
    starting.start(process, [], [], TIMEOUT_S)
    monkeypatch.setattr(local_process, "why_unhealthy", lambda role, address, timeout_s, tls: "no answer")
    with pytest.raises(StartFailed, match="unhealthy: no answer.*`process stop master` stops it"):
        starting.start(process, [], [], TIMEOUT_S)
    assert process.running() is not None


def test_one_that_serves_no_one_is_no_success(make_process: MakeProcess, monkeypatch: pytest.MonkeyPatch) -> None:
    """A master that the quorum refuses runs and answers: only its own report shows that it is of no use."""
    monkeypatch.setattr(local_process, "why_unhealthy", lambda role, address, timeout_s, tls: "nobody lets it in.")
    process = make_process()
    with pytest.raises(StartFailed, match=r"unhealthy: nobody lets it in\. It keeps running"):
        starting.start(process, [], [], TIMEOUT_S)
    assert process.running() is not None
    other = make_process(name="other")
    outcome = starting.start(other, [], [], 0.0)
    with pytest.raises(StartFailed, match="nobody lets it in"):
        starting.finish(outcome, TIMEOUT_S)


def test_a_process_that_is_ending_is_waited_for_and_started_again(
    make_process: MakeProcess, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A master that was just taken out of the quorum closes its port a moment before it is gone."""
    process = make_process()
    ending = starting.start(process, [], [], TIMEOUT_S).identity

    def ends(role: str, address: str, timeout_s: float, tls: object) -> str | None:
        if not ending.is_alive():
            return None
        os.kill(ending.pid, signal.SIGTERM)
        return "Connection refused"

    monkeypatch.setattr(local_process, "why_unhealthy", ends)
    outcome = starting.start(process, [], [], TIMEOUT_S)
    assert not outcome.ran_before
    assert outcome.identity != ending
    assert outcome.identity.is_alive()


def test_health_is_asked_for_as_long_as_the_user_waits(
    make_process: MakeProcess, monkeypatch: pytest.MonkeyPatch
) -> None:
    """`--timeout 2` must not return after 5 s with "within 5 s"."""
    process = make_process()
    starting.start(process, [], [], TIMEOUT_S)
    asked: list[float] = []
    monkeypatch.setattr(local_process, "why_unhealthy", lambda role, address, timeout_s, tls: asked.append(timeout_s))
    for timeout_s in (2.0, 60.0, 0.0):
        starting.start(process, [], [], timeout_s)
    assert asked == [2.0, 5.0, 5.0]


def test_a_held_port_is_reported_before_anything_starts(make_process: MakeProcess) -> None:
    process = make_process()
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        key = "alluxio.master.rpc.port"
        with pytest.raises(
            StartFailed, match=rf"Port {port} \({key}\) is in use by process {os.getpid()} .* set {key}"
        ):
            starting.start(process, [Port("127.0.0.1", port, key)], [], TIMEOUT_S)
    assert process.running() is None


def test_a_port_that_this_user_may_not_open(make_process: MakeProcess) -> None:
    """An address of another machine as bind host, or port 80: the kernel's word alone names neither."""
    key = "alluxio.master.rpc.port"
    with pytest.raises(StartFailed, match=rf"listen on 203\.0\.113\.7:19998 \({key}\): Cannot assign"):
        starting.start(make_process(), [Port("203.0.113.7", 19998, key)], [], TIMEOUT_S)


def test_an_interrupted_starter_leaves_nothing_behind(make_process: MakeProcess) -> None:
    """Ctrl-C between master and worker: an unwanted master would hold the ports."""
    process = make_process()
    told: list[str] = []

    def interrupted() -> None:
        with starting.undone_when_interrupted(told.append) as started:
            starting.start(process, [], started, TIMEOUT_S)
            signal.raise_signal(signal.SIGTERM)

    with pytest.raises(Interrupted):
        interrupted()
    assert process.running() is None
    assert told
    assert signal.getsignal(signal.SIGTERM) == signal.SIG_DFL


def test_a_signal_in_the_moment_of_the_fork_is_not_lost(make_process: MakeProcess, monkeypatch) -> None:
    """The process exists and is not yet in the list of what is undone."""
    process = make_process()
    start = type(process).start

    def start_and_be_hit(self):
        identity = start(self)
        signal.raise_signal(signal.SIGINT)
        return identity

    monkeypatch.setattr(type(process), "start", start_and_be_hit)

    def interrupted() -> None:
        with starting.undone_when_interrupted(lambda text: None) as started:
            starting.start(process, [], started, TIMEOUT_S)

    with pytest.raises(KeyboardInterrupt):
        interrupted()
    assert process.running() is None


def test_what_ran_before_survives_an_interruption(make_process: MakeProcess) -> None:
    process = make_process()
    starting.start(process, [], [], TIMEOUT_S)

    def interrupted() -> None:
        with starting.undone_when_interrupted(lambda text: None) as started:
            starting.start(process, [], started, TIMEOUT_S)
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        interrupted()
    assert process.running() is not None


def test_one_that_takes_long_is_left_running(make_process: MakeProcess) -> None:
    """A master that replays a long journal must not be killed for it, again and again."""
    process = make_process("silent")

    def start() -> None:
        with starting.undone_when_interrupted(lambda text: None) as started:
            starting.start(process, [], started, 0.1)

    with pytest.raises(StartFailed, match="left running"):
        start()
    assert process.running() is not None
