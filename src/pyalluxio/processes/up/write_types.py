"""The write types of a cache's storages and folders.

They are defaults of paths, as `fsadmin pathConf` sets them. So the leader journals them, and every client gets them
when it connects. Running clients renew them before a write once they are RENEWED_S old, and `up` waits that long after
a change. So nothing is restarted, and no file that is opened after `up` gets the old type.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Final

from pyalluxio import path as paths

if TYPE_CHECKING:
    from pyalluxio.client.file_system import AsyncFileSystem

WRITE_TYPE: Final = "alluxio.user.file.writetype.default"
RENEWED_S: Final = 1
_INTERVAL = "alluxio.user.conf.sync.interval"
_OF_WHOLE_CACHE = (WRITE_TYPE, "alluxio.proxy.s3.writetype")
FOLLOWING: Final = {_INTERVAL: f"{RENEWED_S}s"}


async def of_paths(fs: AsyncFileSystem) -> dict[str, str]:
    """Return the storages and folders that have a write type of their own, with that type."""
    defaults = (await fs.context.master.advice(cluster=False, paths=True)).paths
    return {path: own[WRITE_TYPE].upper() for path, own in sorted(defaults.items()) if WRITE_TYPE in own}


def at(own: Mapping[str, str], path: str, default: str) -> str:
    """Return the write type of a path, given the result of `of_paths`."""
    return next((own[above] for above in paths.upwards(path) if above in own), default)


def reset_of_whole_cache(properties: Mapping[str, str]) -> dict[str, str]:
    """Return the properties that undo a `--write-type ASYNC_THROUGH` of versions before 0.7, if there is one.

    Those set it for the whole cache, and did not record which storage was named. Their caches lack FOLLOWING.
    """
    is_async = all(properties.get(key) == "ASYNC_THROUGH" for key in _OF_WHOLE_CACHE)
    return dict.fromkeys(_OF_WHOLE_CACHE, "CACHE_THROUGH") if is_async and _INTERVAL not in properties else {}
