"""What a master or a worker finds out about its own host, for the `HostReport` of its heartbeats.

The leader makes problems of these reports (`web/views/host_problems.py`), and says what readers wait for
(`master/cluster/wait_report.py`).
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from pyalluxio.concurrency.retry import now_s
from pyalluxio.conf.up_cluster import pending_settings
from pyalluxio.errors import ConfigurationError
from pyalluxio.obs import waits
from pyalluxio.passwords import without_passwords
from pyalluxio.processes.local import crashes, ready
from pyalluxio.wire.auth import expiry
from pyalluxio.wire.auth.tls import Tls
from pyalluxio.wire.gen import problems_pb2 as pb

CRASHES_INTERVAL_S: Final = 2.0
CERTIFICATES_INTERVAL_S: Final = 5.0
REASON_CHARACTERS_MAX: Final = 400
STORAGES_MAX: Final = 8  # whose waits are reported


class HostWatch:
    """`run` it, and read its attributes at any time.

    tls          of this server, if its certificates are to be watched
    more_totals  returns totals that the process counts elsewhere than in `waits.TOTALS`
    """

    def __init__(self, more_totals: Callable[[], Mapping[waits.Key, float]] = dict, tls: Tls | None = None) -> None:
        self.certificates: list[pb.ExpiringCertificate] = []
        self.crash_loops: list[pb.CrashLoop] = []
        self.pending_settings: list[str] = []
        self.waits: list[pb.Wait] = []
        self._more_totals = more_totals
        self._tls = tls

    async def run(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._measure())
            if self._tls is not None:
                tasks.create_task(self._read_certificates())
            if ready_file := os.environ.get(ready.READY_FILE_VARIABLE):
                tasks.create_task(self._read_folder(Path(ready_file).parent.parent))

    async def _measure(self) -> None:
        loop_time, rates = waits.LoopTime(), waits.Rates()
        while True:
            waits.TOTALS[waits.PROCESSOR, 0] += loop_time.take()
            self.waits = waits_in(rates.after(now_s(), {**waits.TOTALS, **self._more_totals()}))
            await asyncio.sleep(waits.SAMPLE_S)

    async def _read_certificates(self) -> None:
        while True:
            await asyncio.sleep(CERTIFICATES_INTERVAL_S)
            self.certificates = await asyncio.to_thread(expiring_certificates, self._tls)

    async def _read_folder(self, folder: Path) -> None:
        """Read what `up` has recorded. That happens in a thread, since the folder may be on a network."""
        while True:
            await asyncio.sleep(CRASHES_INTERVAL_S)
            self.crash_loops = [
                pb.CrashLoop(role=_role_of(name), count=record.streak, reason=_shown(record.reason))
                for name, record in (await asyncio.to_thread(crashes.loops_in, folder, time.time())).items()
            ]
            with suppress(ConfigurationError):  # `up` reports a damaged file
                self.pending_settings = sorted(await asyncio.to_thread(pending_settings, str(folder)))


def expiring_certificates(tls: Tls | None) -> list[pb.ExpiringCertificate]:
    return [
        pb.ExpiringCertificate(isAuthority=name == expiry.AUTHORITY, endsS=int(ends_s))
        for name, ends_s in expiry.ends_in_use(tls).items()
        if expiry.is_near(ends_s, time.time())
    ]


def waits_in(rates: Mapping[waits.Key, float]) -> list[pb.Wait]:
    """Return the waits of a server. Those for storages count even if small, since the leader adds them up."""

    def rate(name: str, subject: int = 0) -> float:
        return rates.get((name, subject), 0.0)

    mount_ids = {subject for name, subject in rates if name in (waits.STORAGE, waits.RETRIES)}
    rows = [
        pb.Wait(
            kind=waits.STORAGE,
            mountId=mount_id,
            load=rate(waits.STORAGE, mount_id),
            requestsPerS=rate(waits.STORAGE_REQUESTS, mount_id),
            retriesPerS=rate(waits.RETRIES, mount_id),
            throttledPerS=rate(waits.THROTTLED, mount_id),
        )
        for mount_id in sorted(mount_ids, key=lambda each: -rate(waits.STORAGE, each))[:STORAGES_MAX]
    ]
    busiest = max((share for (name, _), share in rates.items() if name == waits.PROCESSOR), default=0.0)
    if busiest >= waits.BUSY_MIN:  # the threads of the disks then wait for the processor, too
        rows.append(pb.Wait(kind=waits.PROCESSOR, load=min(1.0, busiest)))
    elif rate(waits.DISK) >= waits.WAITING_MIN:
        rows.append(pb.Wait(kind=waits.DISK, load=rate(waits.DISK), requestsPerS=rate(waits.DISK_REQUESTS)))
    return rows


def _role_of(process_name: str) -> str:
    return process_name.rstrip("0123456789").replace("proxy", "endpoint")


def _shown(reason: str) -> str:
    return without_passwords(str(reason))[:REASON_CHARACTERS_MAX].encode(errors="backslashreplace").decode()
