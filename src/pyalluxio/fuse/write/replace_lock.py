"""Mounts take turns in replacing a file, for masters that cannot do it by compare-and-swap.

All masters can create a file exclusively, so the lock is an empty temporary file beside the path. It is weaker than the
master's own check: other clients do not know it, and a holder that seems dead is overruled.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import logging
import random
from collections.abc import AsyncIterator
from time import monotonic

from pyalluxio import path as paths
from pyalluxio.client import options
from pyalluxio.client.context import Context
from pyalluxio.client.write.new_file import NewFile
from pyalluxio.errors import AlreadyExists, NotFound
from pyalluxio.fuse.kernel.refusals import Refused

log = logging.getLogger(__name__)

# One holder that keeps the lock for so long counts as dead. A mount waits at most twice as long.
HELD_S_MAX = 60.0
PAUSE_S_MAX = 0.03
# The master deletes the lock of a dead mount after this time, even if no other one needs it.
TTL_MS = 10 * 60_000
_MARK = int.from_bytes(b"fuselock")


@contextlib.asynccontextmanager
async def held(context: Context, path: str) -> AsyncIterator[NewFile]:
    """Hold the lock of a path, and give its file. Raises EBUSY if other mounts keep getting it first."""
    lock = await _acquire(context, path)
    try:
        yield lock
    finally:
        await context.to_its_end(lock.remove(context))


async def _acquire(context: Context, path: str) -> NewFile:
    lock_path, defaults = paths.beside(path, _MARK), context.defaults_at(path)
    began_s = seen_since_s = monotonic()
    holder_id = None
    while monotonic() - began_s < 2 * HELD_S_MAX:
        wanted = options.create_file(defaults, write_type="MUST_CACHE", ttl_ms=TTL_MS, ttl_action="DELETE")
        with contextlib.suppress(AlreadyExists):
            return await NewFile.create(context, lock_path, wanted)
        with contextlib.suppress(NotFound):
            status = await context.master.get_status(
                lock_path, options.get_status(defaults, load_metadata_type="NEVER")
            )
            if status.file_id != holder_id:
                holder_id, seen_since_s = status.file_id, monotonic()
            elif monotonic() - seen_since_s > HELD_S_MAX:
                log.warning("Another mount has locked %s for %g s, and counts as dead.", path, HELD_S_MAX)
                await NewFile(status, lock_path, wanted, knows_ids=False).remove(context)
        await asyncio.sleep(random.uniform(0, PAUSE_S_MAX))
    raise Refused(errno.EBUSY, f"Other mounts have kept {path} locked for {2 * HELD_S_MAX:g} s. Try again.")
