"""The journal addresses in the properties: from the current files, not from the start of this process.

So a changed list admits a new master without restarting the running ones.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable

from pyalluxio.conf import Configuration, Source, load
from pyalluxio.conf.addresses import journal_addresses
from pyalluxio.errors import AlluxioError

log = logging.getLogger(__name__)

READ_EVERY_S = 2.0


class ListedJournals:
    """`host:port` of each; any thread."""

    def __init__(self, conf: Configuration, clock: Callable[[], float] = time.monotonic) -> None:
        self._conf = conf
        self._clock = clock
        self._listed = journal_addresses(conf)
        self._read_s = clock()

    def __call__(self) -> list[str]:
        """Return the list; files that cannot be used now change nothing."""
        now_s = self._clock()
        if now_s - self._read_s >= READ_EVERY_S:
            self._read_s = now_s
            try:
                self._listed = journal_addresses(self._read())
            except AlluxioError as error:
                log.warning("The list of masters stays as it was: %s", error)
        return self._listed

    def _read(self) -> Configuration:
        settings = self._conf.settings().items()
        given = {name: setting.value for name, setting in settings if setting.source is Source.SYSTEM_PROPERTY}
        return load(self._conf.role, given, machine=self._conf.machine, check=False)
