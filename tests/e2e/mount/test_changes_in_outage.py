"""Changes wait for a master, also on a mount that reads its bucket directly meanwhile."""

from __future__ import annotations

import os
import signal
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
