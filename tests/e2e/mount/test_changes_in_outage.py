"""Changes wait for a master, also on a mount that reads its bucket directly meanwhile."""

from __future__ import annotations

import os
import random
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack
from io import FileIO
from pathlib import Path

import pytest

from tests.support.differential.site import outcome
from tests.support.e2e import cluster as clusters
from tests.support.e2e import mounted
from tests.support.storage.s3_server import S3Server

pytestmark = [pytest.mark.e2e, mounted.needs_fuse]

FALLBACK = {"alluxio.user.ufs.fallback.enabled": "true", "alluxio.user.ufs.fallback.timeout": "300ms"}


def test_a_status_from_the_bucket_is_not_taken_for_another_file(tmp_path: Path, s3: S3Server) -> None:
    """Its id is made up, so descriptors got ESTALE, and a renamed file lost its changes."""
    with ExitStack() as stack:
        cluster = stack.enter_context(clusters.running(tmp_path))
        fs = stack.enter_context(cluster.file_system(user_file_writetype_default="CACHE_THROUGH"))
        fs.mount("/data", f"s3://{s3.new_bucket()}/", properties=s3.options)
        host = stack.enter_context(mounted.host(tmp_path / "host", {**cluster.client, **FALLBACK, **s3.options}))
        here = host.mount("attr_timeout=0,entry_timeout=0", "/data").here
        changes = {
            "chmod": lambda file: os.fchmod(file.fileno(), 0o600),
            "chown": lambda file: os.fchown(file.fileno(), 54321, -1),
            "utime": lambda file: os.utime(file.fileno(), (1, 1)),
            "xattr": lambda file: os.setxattr(file.fileno(), "user.a", b"1"),
            "fsync": os.fsync,
            "rename": lambda file: file.name.rename(file.name.with_name("g")),
            "unlink": lambda file: file.name.unlink(),
        }
        files = {}
        for use in changes:
            for early in ("", "O"):
                fs.create_directory(f"/data/{use}{early}")
                fs.write_bytes(f"/data/{use}{early}/f", b"old")
                files[use, early] = FileIO(here / f"{use}{early}/f", "r+")
                files[use, early].write(early.encode())
        pool = stack.enter_context(ThreadPoolExecutor(len(files)))
        os.kill(cluster.master.pid, signal.SIGSTOP)
        try:
            assert len(pool.submit(os.listdir, here).result(60)) == len(files)
            calls = {case: pool.submit(outcome, changes[case[0]], file) for case, file in files.items()}
            wait(calls.values(), timeout=2)
        finally:
            os.kill(cluster.master.pid, signal.SIGCONT)
        results = {
            case: (calls[case].result(), outcome(os.pwrite, file.fileno(), b"D", 2), outcome(file.close))
            for case, file in files.items()
        }
        assert not {case: steps for case, steps in results.items() if any(isinstance(each, str) for each in steps)}
        for early, content in (("", b"olD"), ("O", b"OlD")):
            assert fs.read_bytes(f"/data/rename{early}/g") == content
            assert fs.get_status(f"/data/chmod{early}/f").mode == 0o600
            assert fs.get_status(f"/data/chown{early}/f").owner == "54321"
            assert fs.list_status(f"/data/unlink{early}") == []


def test_a_change_does_not_rest_on_the_lookup_before_it(tmp_path: Path, s3: S3Server) -> None:
    """A link got the bucket's older bytes or its made-up mode, and that mode let other users write and delete."""
    with ExitStack() as stack:
        cluster = stack.enter_context(clusters.running(tmp_path))
        fs = stack.enter_context(cluster.file_system(user_file_writetype_default="CACHE_THROUGH"))
        fs.mount("/data", f"s3://{s3.new_bucket()}/", properties=s3.options, shared=True)
        commands = {"link": "ln f g", "newer": "ln f g", "cut": "truncate -s 4 f"}
        of_guest = {"write": "echo x > f", "unlink": "unlink f", "create": "mkdir g"} if os.geteuid() == 0 else {}
        for name in commands | of_guest:
            fs.create_directory(f"/data/{name}", mode=0o755)
            fs.write_bytes(f"/data/{name}/f", b"old", mode=0o640)
        for name in ("newer", "cut"):
            late = {"write_type": "ASYNC_THROUGH", "persistence_wait_ms": 3_600_000}
            fs.write_bytes(f"/data/{name}/f", b"newest", overwrite=True, **late)
        host = stack.enter_context(mounted.host(tmp_path / "host", {**cluster.client, **FALLBACK, **s3.options}))
        options = "attr_timeout=0,entry_timeout=0,alluxio.user.ufs.fallback.enabled=true"
        here = host.mount(options + ",allow_other" * bool(of_guest), "/data").here
        pool = stack.enter_context(ThreadPoolExecutor(8))

        def succeeds(name: str, command: str) -> bool:
            user = 54321 if name in of_guest else None
            return not subprocess.run(
                ["sh", "-c", command], cwd=here / name, user=user, group=user, timeout=60, check=False
            ).returncode

        os.kill(cluster.master.pid, signal.SIGSTOP)
        try:
            assert pool.submit((here / "newer/f").read_bytes).result(60) == b"old"
            calls = {name: pool.submit(succeeds, name, command) for name, command in (commands | of_guest).items()}
            wait(calls.values(), timeout=2)
        finally:
            os.kill(cluster.master.pid, signal.SIGCONT)
        assert [name for name, call in calls.items() if call.result()] == list(commands)
        assert fs.get_status("/data/link/g").mode == 0o640
        assert (fs.read_bytes("/data/newer/g"), fs.read_bytes("/data/cut/f")) == (b"newest", b"newe")


class Program:
    """Makes random calls on a file of its own, and knows what that has to contain."""

    CALLS = ("write", "write", "read", "stat", "fstat", "list", "fsync", "open", "chmod", "extend")

    def __init__(self, path: Path, seed: str) -> None:
        self.path, self.content, self._rng = path, bytearray(b"old"), random.Random(seed)
        self._mode = self._rng.choice(["a", "r+"])
        self._file: FileIO | None = None
        self.history = [self._mode]
        self.has_failed = False

    def run(self, phase: str, *calls: str) -> None:
        self.history.append(phase)
        try:
            for call in calls or self._rng.choices(self.CALLS, k=self._rng.randrange(4)):
                self.history.append(call)
                self._make(call)
        except (OSError, AssertionError) as error:
            self.history.append(repr(error)[:80])
            self.has_failed = True

    def _make(self, call: str) -> None:
        self._file = file = self._file or FileIO(self.path, self._mode)
        descriptor, size = file.fileno(), len(self.content)
        match call:
            case "open":
                self._file = FileIO(self.path, self._mode)
                file.close()
            case "close":
                file.close()
            case "write":
                offset = size if self._mode == "a" else self._rng.randrange(size)
                os.pwrite(descriptor, line := b"%03d\n" % len(self.history), offset)
                self.content[offset : offset + len(line)] = line
            case "extend":
                os.posix_fallocate(descriptor, 0, size + 1)
                self.content.append(0)
            case "read":
                assert self.path.read_bytes() == self.content
            case "stat" | "fstat":
                assert (self.path.stat() if call == "stat" else os.fstat(descriptor)).st_size == size
            case "list":
                outcome(os.listdir, self.path.parent)  # the bucket may lack the folder
            case "fsync":
                os.fsync(descriptor)
            case "chmod":
                os.fchmod(descriptor, 0o640)


@pytest.mark.parametrize(("seed", "write_type"), [(1, "CACHE_THROUGH"), (2, "MUST_CACHE")])
def test_random_calls_on_written_files_outlast_it(tmp_path: Path, s3: S3Server, seed: int, write_type: str) -> None:
    with ExitStack() as stack:
        cluster = stack.enter_context(clusters.running(tmp_path))
        fs = stack.enter_context(cluster.file_system(user_file_writetype_default=write_type))
        fs.mount("/data", f"s3://{s3.new_bucket()}/", properties=s3.options)
        properties = {**cluster.client, **FALLBACK, **s3.options, "alluxio.user.file.writetype.default": write_type}
        host = stack.enter_context(mounted.host(tmp_path / "host", properties))
        here = host.mount("attr_timeout=0,entry_timeout=0", "/data").here
        programs = [Program(here / f"{number}/f", f"{seed}/{number}") for number in range(32)]
        for number, program in enumerate(programs):
            fs.write_bytes(f"/data/{number}/f", b"old", recursive=True)
            if write_type == "MUST_CACHE":  # a closed file is missing in an outage
                program.run("first", "open")
        pool = stack.enter_context(ThreadPoolExecutor(2 * len(programs)))
        wait([pool.submit(program.run, "before") for program in programs])
        os.kill(cluster.master.pid, signal.SIGSTOP)
        try:
            pool.submit(os.listdir, here).result(60)
            calls = [pool.submit(program.run, "during") for program in programs]
            wait(calls, timeout=1.5)
            calls += [pool.submit(outcome, os.stat, program.path) for program in programs]  # beside waiting calls
            wait(calls, timeout=1.5)
        finally:
            os.kill(cluster.master.pid, signal.SIGCONT)
        for call in calls:
            call.result(60)
        wait([pool.submit(program.run, "after", "write", "read") for program in programs])
        wait([pool.submit(program.run, "last", "close") for program in programs])
        assert not (failed := [" ".join(each.history) for each in programs if each.has_failed]), "\n".join(failed)
        for number, program in enumerate(programs):
            stored = {each.name: fs.read_bytes(each.path) for each in fs.list_status(f"/data/{number}")}
            assert stored == {"f": program.content}, program.history
