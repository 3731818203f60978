"""Commands on many hosts, through a program `ssh` that runs them here."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pyalluxio.errors import ConfigurationError
from pyalluxio.processes.hosts import many_hosts, ssh
from pyalluxio.processes.hosts.host_files import Host
from pyalluxio.processes.hosts.many_hosts import Job, ManyHosts, Result, Watcher
from tests.support.configuration import conf_of
from tests.support.fake_ssh import FakeSsh
from tests.support.waiting import wait_until

HERE = Host("localhost", is_local=True)
THERE = Host("host2", "conf/workers:2")


@pytest.fixture
def fake(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeSsh:
    return FakeSsh(tmp_path / "ssh", monkeypatch)


def run(job: Job, there: ManyHosts | None = None, timeout_s: float = 60) -> Result:
    (result,) = (there or ManyHosts(("/opt/alluxio/bin/alluxio",))).run([job], timeout_s)
    return result


def test_words_arrive_as_they_are(fake: FakeSsh) -> None:
    """The shell of the other host reads the command once more; a folder with a blank must survive that."""
    words = ("printf", "%s|", "a b", "it's", "$HOME", "*")
    for host in (HERE, THERE):
        assert run(Job(host, words)).output == "a b|it's|$HOME|*|"
    assert [call.host for call in fake.calls] == ["host2"], "the own host is not reached by ssh"


def test_the_users_options_come_before_ours(fake: FakeSsh) -> None:
    """ssh takes the first value of an option: in the other order users could not give a host more time."""
    run(Job(THERE, ("true",)), ManyHosts((), options=("-o", "ConnectTimeout=30", "-p", "2222")))
    assert fake.calls[0].options[:6] == ["-o", "ConnectTimeout=30", "-p", "2222", "-o", "BatchMode=yes"]


def test_properties_stay_off_every_command_line(fake: FakeSsh) -> None:
    """`ps` shows command lines to all users of a host, and a property may be the key of a bucket."""
    there = ManyHosts(("cat", "-"), overrides={"s3a.secretKey": "hush"})
    result = run(there.alluxio(THERE, "process", "start", "worker"), there)
    fake.does("cat")
    result = run(there.alluxio(THERE, "process", "start", "worker"), there)
    assert json.loads(result.output) == {"s3a.secretKey": "hush"}
    assert all("hush" not in call.command for call in fake.calls)
    assert "hush" not in " ".join(there.alluxio(HERE, "info").words)


def test_results_come_in_the_order_of_the_jobs_and_each_reports_its_own(fake: FakeSsh) -> None:
    fake.does("echo out; echo 'first' >&2; echo 'the disk is full' >&2; exit 1", "host3")
    heard: list[str] = []

    class Ear(Watcher):
        def printed(self, job: Job, line: str) -> None:
            heard.append(f"{job.host}: {line}")

    jobs = [Job(Host(name), ("true",)) for name in ("host2", "host3", "host4")]
    results = ManyHosts(()).run(jobs, 60, Ear())
    assert [result.problem for result in results] == ["", "the disk is full", ""]
    assert (results[1].exit_code, results[1].output) == (1, "out\n")
    assert heard == ["host3: first", "host3: the disk is full"]


@pytest.mark.full
def test_a_host_that_does_not_finish_holds_no_one_up(fake: FakeSsh) -> None:
    fake.does("echo 'making the environment' >&2; exec sleep 1000", "host2")
    results = ManyHosts(()).run([Job(Host(name), ("true",)) for name in ("host2", "host3")], timeout_s=15)
    assert results[0].exit_code is None
    assert "did not finish within 15 s" in results[0].problem
    assert "making the environment" in results[0].problem
    assert results[1].problem == ""


def test_a_program_that_is_not_there_is_reported_with_the_fix(fake: FakeSsh, tmp_path: Path) -> None:
    program = str(tmp_path / "bin/alluxio")
    there = ManyHosts((program,))
    problem = run(there.alluxio(THERE, "info"), there).problem
    assert problem.startswith(f"{program} cannot be run there")
    assert "init copy-dir" in problem


def test_no_ssh_program(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    assert run(Job(THERE, ("true",))).problem == (
        "ssh is needed to reach host2, and is not installed here: install openssh-client."
    )


def test_what_hosts_said_is_written_down(fake: FakeSsh, tmp_path: Path) -> None:
    log = tmp_path / "logs/task.log"
    fake.does("printf 'one\\n\\033[31mtwo' >&2; exit 3")
    assert run(Job(THERE, ("x",)), ManyHosts((), log=log)).problem == "[31mtwo"
    text = log.read_text()
    assert "[host2] x: exit code 3\n" in text
    assert "[host2] one\n" in text
    assert "\033" not in text, "a host must not steer this terminal"


def test_interrupted_it_ends_what_runs_here(tmp_path: Path) -> None:
    """Ctrl-C during `process start all` must not leave a half-started master behind."""
    pid = tmp_path / "pid"
    job = Job(HERE, ("sh", "-c", f"echo $$ > {pid}.new; mv {pid}.new {pid}; exec tail -f /dev/null"))

    def interrupt() -> None:
        wait_until(pid.exists, 30)
        os.kill(os.getpid(), signal.SIGINT)

    thread = threading.Thread(target=interrupt)
    thread.start()
    with pytest.raises(KeyboardInterrupt):
        run(job)
    thread.join()
    assert not Path(f"/proc/{pid.read_text().strip()}").exists()


def test_an_interruption_waits_until_a_new_process_is_known(monkeypatch: pytest.MonkeyPatch) -> None:
    started = []

    class Interrupted(subprocess.Popen):
        def __init__(self, *args, **options):
            super().__init__(*args, **options)
            started.append(self)
            signal.raise_signal(signal.SIGINT)

    monkeypatch.setattr(subprocess, "Popen", Interrupted)
    try:
        with pytest.raises(KeyboardInterrupt):
            run(Job(HERE, ("tail", "-f", "/dev/null")))
        assert started[0].returncode == -signal.SIGTERM
    finally:
        started[0].kill()


def test_it_runs_in_any_thread() -> None:
    with ThreadPoolExecutor(1) as pool:
        assert pool.submit(run, Job(HERE, ("echo", "said"))).result(60).output == "said\n"


SAID = {
    "No ED25519 host key is known for host2 and you have requested strict checking.\nHost key verification failed.": (
        "the key of this host is not known yet; run `ssh -p 2222 ebj@host2` once"
    ),
    "@ WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED! @\nHost key verification failed.": "`ssh-keygen -R host2`",
    "ebj@host2: Permission denied (publickey,password).": "run `ssh-copy-id -p 2222 ebj@host2` once",
    "ssh: Could not resolve hostname host2: Name or service not known": "correct conf/workers:2",
    "ssh: connect to host host2 port 2222: Connection refused": "start sshd on that host",
    "ssh: connect to host host2 port 2222: Connection timed out": "whether a firewall blocks port 2222",
    "ssh: connect to host host2 port 2222: No route to host": "there is no route to this host",
    "kex_exchange_identification: Connection closed by remote host": "its sshd log",
    "command-line: line 0: Bad configuration option: nosuch": "Bad configuration option: nosuch",
}


@pytest.mark.parametrize(("printed", "fix"), SAID.items(), ids=[text[:40] for text in SAID])
def test_a_failure_of_ssh_names_user_host_port_and_fix(fake: FakeSsh, printed: str, fix: str) -> None:
    fake.does(f"printf '%s\\n' '{printed}' >&2; exit {ssh.NO_CONNECTION}")
    problem = run(Job(THERE, ("true",))).problem
    assert problem.startswith("ebj@host2, port 2222: ")
    assert fix in problem


def test_only_so_many_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(many_hosts, "PARALLEL_MAX", 2)
    at_work: set[int] = set()
    most = 0

    class Count(Watcher):
        def began(self, job: Job) -> None:
            nonlocal most
            at_work.add(id(job))
            most = max(most, len(at_work))

        def ended(self, result: Result) -> None:
            at_work.discard(id(result.job))

    results = ManyHosts(()).run([Job(HERE, ("true",)) for _ in range(6)], 60, Count())
    assert [result.problem for result in results] == [""] * 6
    assert most == 2


def test_the_program_is_called_by_its_own_place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A link in the user's PATH is not on the other hosts; a folder that the user chose counts there as well."""
    program = tmp_path / "alluxio/bin/alluxio"
    program.parent.mkdir(parents=True)
    program.touch()
    (tmp_path / "links").mkdir()
    (tmp_path / "links/alluxio").symlink_to("../alluxio/bin/alluxio")
    monkeypatch.chdir(tmp_path / "links")
    monkeypatch.setenv("PYALLUXIO_CALLED_AS", "./alluxio")
    monkeypatch.setenv("ALLUXIO_HOME", str(tmp_path / "alluxio"))
    for name in ("ALLUXIO_CONF_DIR", "ALLUXIO_LOGS_DIR"):
        monkeypatch.delenv(name, raising=False)
    assert many_hosts.program_of() == (str(program),)
    monkeypatch.setenv("ALLUXIO_CONF_DIR", "/etc/alluxio")
    assert many_hosts.program_of() == ("env", "ALLUXIO_CONF_DIR=/etc/alluxio", str(program))


def test_a_shared_connection_that_stays_is_not_waited_for(fake: FakeSsh, tmp_path: Path) -> None:
    """With `ControlPersist` ssh leaves a process behind that holds the same pipes, for hours if so set."""
    pid = tmp_path / "pid"
    fake.does(f"tail -f /dev/null & echo $! > {pid}; echo done >&2")
    try:
        result = run(Job(THERE, ("true",)), timeout_s=600)
        assert (result.exit_code, result.last_line) == (0, "done")
        assert Path(f"/proc/{pid.read_text().strip()}").exists(), "it is there for the next command"
    finally:
        os.kill(int(pid.read_text()), signal.SIGKILL)


def test_options_from_the_environment_and_from_the_env_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """`alluxio-env.sh` is where 2.9's users keep such things."""
    conf = conf_of(role="client").with_overrides({"alluxio.conf.dir": str(tmp_path)})
    monkeypatch.setenv("ALLUXIO_SSH_OPTS", "-p 2222 -i 'my key'")
    assert ManyHosts.of(conf, {}).options == ("-p", "2222", "-i", "my key")
    (tmp_path / "alluxio-env.sh").write_text('ALLUXIO_SSH_OPTS="-p 22"\n')
    assert ManyHosts.of(conf, {}).options == ("-p", "22")
    (tmp_path / "alluxio-env.sh").write_text("")
    monkeypatch.setenv("ALLUXIO_SSH_OPTS", "-i 'my key")
    with pytest.raises(ConfigurationError, match="ALLUXIO_SSH_OPTS"):
        ManyHosts.of(conf, {})
