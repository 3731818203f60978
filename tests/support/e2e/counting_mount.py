"""The program `alluxio`, whose mounts count the work of their event loop.

Reading `COUNTS` of the mounted folder returns the counts since the last time, as JSON: the kernel's requests by their
names, and the keys of `_COUNTED`. The kernel keeps the order of requests, so all earlier ones are included.
"""

from __future__ import annotations

import asyncio
import json
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from types import FrameType
from typing import Any

from pyalluxio.client.masters.master_client import MasterClient
from pyalluxio.fuse.kernel.channel import KernelChannel
from pyalluxio.fuse.kernel.connection import Connection
from pyalluxio.fuse.kernel.protocol import Op
from pyalluxio.fuse.ops.metadata import Metadata
from pyalluxio.fuse.read import cached_reads
from pyalluxio.fuse.write.staging import Staged
from pyalluxio.processes import mount_reports
from pyalluxio.wire.client.channel import Stream
from pyalluxio.wire.links.read_link import ReadLink

COUNTS = "system.counts"
_COUNTED = {
    MasterClient._acquire.__code__: "masters",
    MasterClient.check_access.__code__: "CheckAccess",
    ReadLink.ask.__code__: "workers",
    KernelChannel.write_reply.__code__: "replies",
    Stream.write.__code__: "steps of gRPC",
    ThreadPoolExecutor.submit.__code__: "thread switches",
    Staged.read.__code__: "copies of staged bytes",
    cached_reads._settle.__code__: "in threads",
}
_counts: Counter[str] = Counter()


def _note(frame: FrameType, event: str, _: object) -> None:
    if event == "call":
        _counts["Python calls"] += 1
        if frame.f_code in _COUNTED:
            _counts[_COUNTED[frame.f_code]] += 1
    elif event == "return" and frame.f_code is Connection._receive_one.__code__ and "request" in frame.f_locals:
        _counts[Op(frame.f_locals["request"].op).name] += 1


def _new_task(loop: asyncio.AbstractEventLoop, work: Any, **options: Any) -> asyncio.Task[Any]:
    _counts["tasks"] += 1
    return asyncio.Task(work, loop=loop, context=options.get("context"))


async def _xattr(*_: object) -> bytes:
    text = json.dumps(_counts)
    _counts.clear()
    asyncio.get_running_loop().set_task_factory(_new_task)
    sys.setprofile(_note)
    return text.encode()


if __name__ == "__main__":
    from pyalluxio.__main__ import main

    Metadata.xattr = _xattr
    mount_reports.OWN_INTERVAL_S = 3600  # its timer would add a call at any moment
    main()
