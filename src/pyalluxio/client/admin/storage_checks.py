"""Has workers probe a storage with their own credentials; see `worker/ufs/storage_checks.py`."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final

from pyalluxio.concurrency.parallel import in_parallel
from pyalluxio.errors import AlluxioError
from pyalluxio.passwords import without_passwords
from pyalluxio.schemes import scheme_of
from pyalluxio.wire.gen.problems_pb2 import CheckStorageRequest
from pyalluxio.wire.methods import method

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.wire.client.channel import Channel

SERVICE: Final = "pyalluxio.problems.StorageCheckService"
ANSWER_TIMEOUT_S: Final = 8.0
AT_ONCE_MAX: Final = 64
WARNINGS_MAX: Final = 5
STORAGES_AT_ONCE_MAX: Final = 16


async def fault_at(worker: Channel, mount_id: int) -> str | None:
    """Return why a worker cannot use a storage; "" if it can, and None if it is silent, official or older."""
    request = CheckStorageRequest(mountId=mount_id)
    with suppress(AlluxioError):
        return str((await worker.unary(method(SERVICE, "CheckStorage"), request, ANSWER_TIMEOUT_S)).fault)
    return None


async def warnings_of_all_storages(context: Context) -> list[str]:
    """Like `warnings_of_workers`, for each storage that is not a folder of the hosts."""
    table = await context.master.mount_table(check_ufs=False)
    paths = [path for path, point in table.items() if scheme_of(point.ufs_uri) not in ("", "file")]
    checks = [partial(warnings_of_workers, context, path) for path in paths]
    return [text for texts in await in_parallel(checks, STORAGES_AT_ONCE_MAX) for text in texts]


async def warnings_of_workers(context: Context, path: str) -> list[str]:
    """Check the storage at a mount point on every worker; return a sentence for each of the first that fail."""
    try:
        async with asyncio.timeout(ANSWER_TIMEOUT_S):
            table, workers = await context.master.mount_table(check_ufs=False), await context.workers(fresh=True)
    except (AlluxioError, TimeoutError) as error:
        return [f"The workers' access was not checked. {str(error) or 'The leader has not listed them in time.'}"]
    if (point := table.get(path)) is None:
        return []
    checks = [partial(fault_at, context.channel(worker.address), point.mount_id) for worker in workers]
    faults, uri = zip(workers, await in_parallel(checks, AT_ONCE_MAX), strict=True), without_passwords(point.ufs_uri)
    texts = [f"The worker at {worker.address.target} cannot use {uri}: {fault}" for worker, fault in faults if fault]
    rest = len(texts) - WARNINGS_MAX
    return [*texts[:WARNINGS_MAX], *([f"Neither can {rest:,} more; see `alluxio status`."] if rest > 0 else [])]
