"""Replaces a client of HDFS whose connection to the NameNode has died without a word.

The library keeps that connection for ever, and its calls have no deadline (see `objects/dead_connections.py` for the
causes). Replacing every idle client would be simpler, but a new one has to log in and to find the active NameNode
again. So a client gets a small question from time to time, before it is used.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable
from contextlib import suppress

from hdfs_native import Client

from pyalluxio.ufs.objects import dead_connections

log = logging.getLogger(__name__)

ANSWER_WITHIN_S = 5.0
UNANSWERED_MAX = 32  # each keeps a thread until the kernel gives up its connection


class NameNodeClients:
    """Provides a client whose connection was alive a moment ago; for any number of threads."""

    def __init__(self, connect: Callable[[], Client]) -> None:
        self._connect = connect
        self._client = connect()
        self._checked_at_s = time.monotonic()
        self._questions: list[threading.Thread] = []
        self._lock = threading.Lock()

    def current(self) -> Client:
        """Return the client for the next call; blocks for up to `ANSWER_WITHIN_S`."""
        with self._lock:
            if time.monotonic() - self._checked_at_s >= dead_connections.IDLE_S:
                self._questions = [question for question in self._questions if question.is_alive()]
                if len(self._questions) < UNANSWERED_MAX and not self._answers():
                    log.warning("The NameNode has not answered within %g s; connecting again.", ANSWER_WITHIN_S)
                    self._client = self._connect()
                self._checked_at_s = time.monotonic()
            return self._client

    def _answers(self) -> bool:
        question = threading.Thread(target=_ask, args=(self._client,), name="ufs-hdfs-check", daemon=True)
        self._questions.append(question)
        question.start()
        question.join(ANSWER_WITHIN_S)
        return not question.is_alive()


def _ask(client: Client) -> None:
    with suppress(BaseException):  # the next call reports it; a panic of the library is not an Exception
        client.get_file_info("/")
