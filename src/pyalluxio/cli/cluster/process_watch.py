"""`alluxio process start safe`: keep this host's master running, for hosts without a service manager."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TYPE_CHECKING

from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.errors import AlluxioError

if TYPE_CHECKING:
    from pyalluxio.processes.local.local_process import LocalProcess

LOOK_S = 2.0
# A master that fails at once would fill its log.
RETRIES = RetryPolicy.endless(4_000, 60_000).without_jitter()


def watch(
    process: LocalProcess,
    start: Callable[[], object],
    report: Callable[[str], None],
    sleep: Callable[[float], None] = time.sleep,
) -> None:
    """Restart a process whenever it has ended, until the caller is interrupted; the process then keeps running.

    The pause after a failed attempt doubles each time, up to a minute.
    """
    failures = 0
    while True:
        if process.running() is None:
            try:
                start()
            except AlluxioError as error:
                failures += 1
                pause_s = RETRIES.pause_s(failures)
                report(f"{error} Next attempt in {pause_s:.0f} s (Ctrl-C stops).")
                sleep(pause_s)
                continue
        failures = 0
        sleep(LOOK_S)
