"""Brings changed settings of a shared cache to this host's endpoint and mounted folders while they run.

Jobs read and write through these processes, so they cannot be restarted for a new write type. Each watches the files
from which a new program would get its settings (`up/cache_settings.py`). A change applies to files that are opened
afterwards. Settings of connections and buffers wait for a restart.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Final

from pyalluxio.conf import up_cluster
from pyalluxio.conf.addresses import RPC_ADDRESSES_FILE
from pyalluxio.errors import ConfigurationError

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

log = logging.getLogger(__name__)

INTERVAL_S: Final = 2.0
_SITE_FILE: Final = "conf/alluxio-site.properties"


async def follow(
    conf: Configuration, apply: Callable[[Mapping[str, str]], None], *, is_started_by_user: bool = False
) -> None:
    """Pass on changed settings of clients until this task is cancelled. It returns at once outside a shared cache.

    apply               may raise ConfigurationError
    is_started_by_user  its options and variables are the user's choice, and stay; those of the endpoint are from `up`
    """
    if (masters_file := conf.text_or_none(RPC_ADDRESSES_FILE)) is None:
        return
    folder, refusal = str(Path(masters_file).parent.parent), ""
    if not await asyncio.to_thread(Path(folder, "up.json").exists):
        return
    fixed = await asyncio.to_thread(_chosen_by_user, conf, folder) if is_started_by_user else set()
    while True:
        try:
            current = await asyncio.to_thread(_current, folder)
            wanted = conf.with_overrides(current)
            if changed := {
                key: value
                for key, value in current.items()
                if key not in fixed and wanted.text_or_none(key) != conf.text_or_none(key)
            }:
                apply(changed)
                conf = conf.with_overrides(changed)
                log.info("The cache's settings have changed: %s.", ", ".join(sorted(changed)))
        except ConfigurationError as error:
            if refusal != (refusal := str(error)):
                log.warning("The cache's settings cannot be applied: %s", error)
        await asyncio.sleep(INTERVAL_S)


def _chosen_by_user(conf: Configuration, folder: str) -> set[str]:
    """Return the properties that come from elsewhere than the cache's files, such as the user's own site file."""
    site, announcement = Path(folder, _SITE_FILE).resolve(), Path(up_cluster.file_in(folder)).name

    def is_of_cache(file: Path) -> bool:
        return file.name == announcement or file.resolve() == site

    return {key for key, setting in conf.settings().items() if not (setting.file and is_of_cache(Path(setting.file)))}


def _current(folder: str) -> dict[str, str]:
    """Read the pending ones first: `up` adds them to the site file before they stop being pending."""
    pending = up_cluster.pending_settings(folder)
    found = up_cluster.read_settings(folder, _SITE_FILE) | pending
    return {key: value for key, value in found.items() if value and key.startswith(up_cluster.OF_CLIENTS)}
