"""`alluxio up` stores and reads large files behind the line of a small office: 5 Mbit/s and 200 ms."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from tests.support.bad_lines.clients import INTERFACES
from tests.support.bad_lines.conditions import Slow
from tests.support.bad_lines.programs import Step
from tests.support.bad_lines.site import BYTES_FACTOR_MAX, TIMEOUT_S, running
from tests.support.e2e import mounted
from tests.support.slow_line import MBIT
from tests.support.storage.s3_server import S3Server

pytestmark = [pytest.mark.e2e, pytest.mark.full, pytest.mark.seaweedfs, mounted.needs_fuse]

SIZE = 130 << 20
PROGRAM = {"large": [Step("write_in_pieces", "new", SIZE), Step("read", "uncached", SIZE + 1)]}
OFFICE = Slow(5 * MBIT, 5 * MBIT, 0.2)


@pytest.mark.timeout(2 * TIMEOUT_S)
def test_each_interface_stores_and_reads_130_mb(seaweedfs: S3Server, tmp_path_factory: pytest.TempPathFactory) -> None:
    """Each transfer takes longer than any deadline of a call. Each interface has its own cache and line."""
    with ExitStack() as caches, ThreadPoolExecutor(len(INTERFACES)) as threads:
        sites = [caches.enter_context(running(tmp_path_factory.mktemp(it), seaweedfs, (it,))) for it in INTERFACES]
        runs = list(threads.map(lambda site: site.run(site.cached, PROGRAM, OFFICE), sites))
    factors = {interface: run.line_bytes / (2 * SIZE) for interface, run in zip(INTERFACES, runs, strict=True)}
    print(f"bytes on the line for each byte of the files: {factors}")
    assert not any(run.failures or run.mistakes for run in runs), "\n".join(map(str, runs))
    assert all(1 < factor <= BYTES_FACTOR_MAX for factor in factors.values())
