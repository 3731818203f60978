"""`bin/alluxio` in a pristine copy: what a newcomer sees first, with everything that goes wrong there."""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from tools import lock_files

from pyalluxio import __version__
from tests.support.scale import IS_FULL
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

ROOT = Path(__file__).resolve().parents[3]
NOBODY = 65534
SETUP_TIMEOUT_S = 300.0
CLOSED_INDEX = "http://127.0.0.1:1/simple"
# What `--version` needs. That the whole list is enough for a cluster is shown by the hosts of test_many_hosts.py, which
# have nothing else.
FEW = ["click"]


@contextlib.contextmanager
def new_place() -> Iterator[Path]:
    """Make a folder that every user may enter, which pytest's own are not."""
    with tempfile.TemporaryDirectory(prefix="pyalluxio-bootstrap-") as name:
        folder = Path(name)
        folder.chmod(0o755)
        yield folder


@pytest.fixture
def place() -> Iterator[Path]:
    with new_place() as folder:
        yield folder


def copy_of_the_project(to: Path, dependencies: list[str] | None = None, dev: list[str] | None = None) -> Path:
    """Copy what a clone holds; `dependencies` and `dev` shorten the lock files, so that pip is done sooner."""
    to.mkdir()
    for name in ("bin", "src", "tools", "conf", "requirements"):
        shutil.copytree(ROOT / name, to / name, ignore=shutil.ignore_patterns("__pycache__"))
    shutil.copy(ROOT / "pyproject.toml", to)
    for name, libraries in (("runtime", dependencies), ("dev", dev)):
        if libraries is not None:
            lock_only(to, name, libraries)
    return to


def lock_only(clone: Path, name: str, libraries: list[str]) -> None:
    lines = [line for line in lock_files.read(ROOT, name) if lock_files.name_of(line) in libraries]
    assert len(lines) == len(libraries)
    lock_files.path_of(clone, name).write_text("\n".join(lines))


def environment(home: Path, **more: str) -> dict[str, str]:
    """The environment of a fresh login, with the settings of pip that this machine needs."""
    kept = {
        name: value for name, value in os.environ.items() if name.startswith("PIP_") or name.lower().endswith("_proxy")
    }
    return {**kept, "HOME": str(home), "PATH": os.environ["PATH"], "LANG": "C.UTF-8", **more}


def run(command: list[str | Path], env: dict[str, str], user: int | None = None) -> subprocess.CompletedProcess[str]:
    if user is not None:
        # Another program changes the user: a child that does so itself is forked, and runs gRPC's fork handlers, which
        # crash it now and then once a test of this process has used gRPC.
        command = ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups", *command]
    return subprocess.run(
        command, env=env, cwd="/", capture_output=True, text=True, timeout=SETUP_TIMEOUT_S, check=False
    )


@dataclass(slots=True)
class FirstUse:
    """A clone that has been used twice at the same time, first through a symlink, and what both calls printed."""

    clone: Path
    link: Path
    first: subprocess.CompletedProcess[str]
    second: subprocess.CompletedProcess[str]


@pytest.fixture(scope="module")
def first_use() -> Iterator[FirstUse]:
    """`make full` has the whole list of libraries."""
    with new_place() as place:
        clone = copy_of_the_project(place / "clone", dependencies=None if IS_FULL else FEW, dev=["iniconfig"])
        link = place / "alluxio"
        link.symlink_to(clone / "bin/alluxio")
        command, env = [str(link), "--version"], environment(place)
        first = subprocess.Popen(command, env=env, cwd="/", stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        wait_until(lambda: (clone / ".venv").exists(), SETUP_TIMEOUT_S, "the set-up")
        second = run([clone / "bin/alluxio", "--version"], env)
        out, err = first.communicate(timeout=SETUP_TIMEOUT_S)
        yield FirstUse(clone, link, subprocess.CompletedProcess(command, first.returncode, out, err), second)


@pytest.mark.full
def test_first_use_sets_up_and_later_uses_start_at_once(first_use: FirstUse) -> None:
    """Through a symlink, from another folder, twice at the same time."""
    first, second, clone, link = first_use.first, first_use.second, first_use.clone, first_use.link
    assert (first.returncode, first.stdout) == (0, f"{__version__}\n"), first.stderr
    assert re.search(r"alluxio: first use: setting up a Python 3\.\d+\.\d+ environment in .*\.venv", first.stderr)
    assert re.search(r"alluxio: the environment is ready \(\d+ s\)\.", first.stderr)
    assert (second.returncode, second.stdout) == (0, f"{__version__}\n")
    assert "waiting for it" in second.stderr
    assert "installing" not in second.stderr

    env = environment(clone.parent)
    third = run([link, "info", "version"], env)
    assert (third.returncode, third.stdout, third.stderr) == (0, f"{__version__}\n", "")

    # A change of pyproject.toml that is none of the libraries costs nothing; the clone may be moved as a whole.
    with (clone / "pyproject.toml").open("a") as file:
        file.write("\n# a comment\n")
    moved = first_use.clone = clone.rename(clone.parent / "moved")
    fourth = run([moved / "bin/alluxio", "--version"], env)
    assert (fourth.returncode, fourth.stdout, fourth.stderr) == (0, f"{__version__}\n", "")


@pytest.mark.full
def test_only_the_locked_files_of_libraries_are_installed(place: Path, first_use: FirstUse) -> None:
    """A fresh machine got the newest libraries, which no test had seen, and whatever its index served for them."""
    clone = shutil.copytree(first_use.clone, place / "clone", symlinks=True)
    (packages,) = clone.glob(".venv/lib/python*/site-packages")
    (click,) = (line for line in lock_files.read(ROOT, "runtime") if lock_files.name_of(line) == "click")
    assert (packages / f"{click.split()[0].replace('==', '-')}.dist-info").is_dir()

    (library,) = (line for line in lock_files.read(ROOT, "dev") if lock_files.name_of(line) == "blinker")
    with lock_files.path_of(clone, "runtime").open("a") as file:
        file.write(f"\n{library.split()[0]} --hash=sha256:{'0' * 64}\n")
    refused = run([clone / "bin/alluxio", "--version"], environment(place))
    assert (refused.returncode, refused.stdout) == (1, "")
    assert f"The download of {library.split()[0]} does not have the hash that its lock file names" in refused.stderr
    assert not (packages / "blinker").exists()


@pytest.mark.full
def test_an_interrupted_set_up_is_done_again(place: Path) -> None:
    """Power, Ctrl-C, a closed laptop: half an environment must never be taken for a whole one."""
    clone = copy_of_the_project(place / "clone", dependencies=FEW)
    env = environment(place)
    interrupted = subprocess.Popen(
        [clone / "bin/alluxio", "--version"],
        env=env,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        start_new_session=True,
    )
    wait_until(lambda: (clone / ".venv/pyvenv.cfg").exists(), SETUP_TIMEOUT_S, "the set-up")
    os.killpg(interrupted.pid, signal.SIGKILL)
    out, _ = interrupted.communicate(timeout=SETUP_TIMEOUT_S)
    assert out == ""
    assert (clone / ".venv").exists()
    assert not (clone / ".venv/.complete").exists()

    again = run([clone / "bin/alluxio", "--version"], env)
    assert (again.returncode, again.stdout) == (0, f"{__version__}\n"), again.stderr
    assert "first use" in again.stderr

    # New libraries in the lock file: pip brings the environment up to date.
    lock_only(clone, "runtime", [*FEW, "hpack"])
    updated = run([clone / "bin/alluxio", "--version"], env)
    assert (updated.returncode, updated.stdout) == (0, f"{__version__}\n"), updated.stderr
    assert "updating the Python environment" in updated.stderr


@pytest.mark.full
def test_adding_the_tools_for_tests_leaves_the_program_working(place: Path, first_use: FirstUse) -> None:
    """`bin/test` on a train without network, or killed half-way, beside a cluster that runs in the environment."""
    clone = shutil.copytree(first_use.clone, place / "clone", symlinks=True)
    env = environment(place)
    assert run([clone / "bin/alluxio", "--version"], env).returncode == 0

    def program_works() -> bool:
        shown = run([clone / "bin/alluxio", "--version"], env)
        return (shown.returncode, shown.stdout, shown.stderr) == (0, f"{__version__}\n", "")

    with socket.create_server(("127.0.0.1", 0)) as silent:
        index = {"PIP_RETRIES": "0", "PIP_NO_INDEX": "0", "PIP_NO_CACHE_DIR": "1"}
        index["PIP_INDEX_URL"] = f"http://127.0.0.1:{silent.getsockname()[1]}/simple"
        hanging = {**env, **index}
        hanging.pop("PIP_FIND_LINKS", None)
        adding = subprocess.Popen([clone / "bin/test"], env=hanging, stderr=subprocess.DEVNULL, start_new_session=True)
        silent.settimeout(SETUP_TIMEOUT_S)
        connection, _ = silent.accept()
        assert program_works(), "while pip works"
        os.killpg(adding.pid, signal.SIGKILL)
        adding.wait()
        connection.close()
    assert program_works(), "after a set-up that was killed"
    failing = run([clone / "bin/test"], {**hanging, "PIP_INDEX_URL": CLOSED_INDEX})
    assert failing.returncode == 1
    assert "could not install" in failing.stderr
    assert program_works(), "after a pip that failed"
    assert "updating the Python environment" in run([clone / "bin/test"], env).stderr
    assert (clone / ".venv/.complete-dev").exists()
    assert not (clone / ".venv/.installing").exists()
    assert program_works()


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to become another user")
@pytest.mark.full
def test_an_ordinary_user_gets_an_environment_in_the_cache(place: Path) -> None:
    """A clone that root made, used by people who may only read it."""
    clone = copy_of_the_project(place / "clone", dependencies=FEW)
    home = place / "home"
    home.mkdir()
    os.chown(home, NOBODY, NOBODY)
    before = sorted(str(path) for path in clone.rglob("*"))

    first = run([clone / "bin/alluxio", "--version"], environment(home), user=NOBODY)
    assert (first.returncode, first.stdout) == (0, f"{__version__}\n"), first.stderr
    assert str(home / ".cache/pyalluxio") in first.stderr
    second = run([clone / "bin/alluxio", "--version"], environment(home), user=NOBODY)
    assert (second.returncode, second.stdout, second.stderr) == (0, f"{__version__}\n", "")
    assert sorted(str(path) for path in clone.rglob("*")) == before

    homeless = run([clone / "bin/alluxio", "--version"], environment(place / "none"), user=NOBODY)
    assert (homeless.returncode, homeless.stdout) == (1, "")
    assert "XDG_CACHE_HOME" in homeless.stderr
    assert len(homeless.stderr.splitlines()) == 1


@pytest.mark.full
def test_a_failing_pip_is_three_lines_with_the_log(place: Path) -> None:
    """Behind a firewall: two hundred lines of retries hide what to do.

    Many keep an environment of their own in `.venv`. It is left alone, and ours is in the cache.
    """
    clone = copy_of_the_project(place / "clone")
    (clone / ".venv").mkdir()
    (clone / ".venv/precious").write_text("mine")
    env = environment(place, PIP_INDEX_URL=CLOSED_INDEX, PIP_RETRIES="1", PIP_NO_INDEX="0", PIP_NO_CACHE_DIR="1")
    env.pop("PIP_FIND_LINKS", None)
    result = run([clone / "bin/alluxio", "--version"], env)
    assert (result.returncode, result.stdout) == (1, "")
    *_, what, advice, where = result.stderr.splitlines()
    assert what.startswith("alluxio: pip could not install the libraries: ")
    assert "its index cannot be reached" in what
    assert "PIP_INDEX_URL" in advice
    log = Path(where.rpartition(": ")[2])
    assert "127.0.0.1" in log.read_text()
    assert log.is_relative_to(place / ".cache/pyalluxio")
    assert not (log.parent / ".complete").exists()
    assert [path.name for path in (clone / ".venv").iterdir()] == ["precious"]
    assert [line for line in result.stderr.splitlines() if "Traceback" in line] == []


@pytest.mark.parametrize(
    ("answer", "wanted"),
    [
        pytest.param(
            "3.9.2 old able", r"Python 3\.11 or newer is needed, found: \S+python3 \(3\.9\.2\)\. Install", id="too old"
        ),
        pytest.param(
            "3.11.2 new unable", r"ensurepip is missing: run \"apt install python3\.11-venv\"", id="no ensurepip"
        ),
    ],
)
def test_no_python_is_one_sentence(place: Path, answer: str, wanted: str) -> None:
    """The first sight of the program on an old server, or on a Debian without python3-venv."""
    clone = copy_of_the_project(place / "clone")
    tools = place / "tools"
    tools.mkdir()
    for name in ("cksum", "sh"):
        (tools / name).symlink_to(str(shutil.which(name)))
    python = tools / "python3"
    # It answers the question for its version, and the one for its minor version.
    python.write_text(f'#!/bin/sh\ncase $2 in *ensurepip*) echo "{answer}" ;; *) echo 3.11 ;; esac\n')
    python.chmod(0o755)
    env = {"HOME": str(place), "PATH": str(tools), "PYALLUXIO_PYTHON": str(python)}
    result = run([clone / "bin/alluxio", "--version"], env)
    assert (result.returncode, result.stdout) == (1, "")
    assert re.search(wanted, result.stderr), result.stderr
    assert len(result.stderr.splitlines()) == 1


def test_a_named_python_that_is_not_there(place: Path) -> None:
    """ "Python 3.11 or newer is needed, found: none" sends people to install what they have."""
    clone = copy_of_the_project(place / "clone")
    result = run([clone / "bin/alluxio", "--version"], environment(place, PYALLUXIO_PYTHON="/nope/python3"))
    assert (result.returncode, result.stdout) == (1, "")
    assert result.stderr.startswith("alluxio: PYALLUXIO_PYTHON=/nope/python3 does not exist")
    assert len(result.stderr.splitlines()) == 1
