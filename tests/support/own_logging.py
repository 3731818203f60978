"""Each test finds the logging of its process as pytest has set it up, whatever the tests before it changed."""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Iterator

OURS = "pyalluxio"


@contextlib.contextmanager
def restored() -> Iterator[None]:
    """Undo what the block changes: levels and handlers of the root and of the program's loggers, and `disable`.

    Loggers of libraries are left alone: some are set up once for the whole process.
    """
    disabled_to = logging.root.manager.disable
    before = {logger: _state(logger) for logger in _loggers()}
    try:
        yield
    finally:
        if logging.root.manager.disable != disabled_to:
            logging.disable(disabled_to)
        for logger in _loggers():
            level, handlers, propagates, is_disabled = before.get(logger, (logging.NOTSET, [], True, False))
            for handler in logger.handlers:
                if handler not in handlers:
                    handler.close()
            if logger.level != level:  # each call empties the caches of all loggers
                logger.setLevel(level)
            logger.handlers[:] = handlers
            logger.propagate, logger.disabled = propagates, is_disabled


def _state(logger: logging.Logger) -> tuple[int, list[logging.Handler], bool, bool]:
    return logger.level, list(logger.handlers), logger.propagate, logger.disabled


def _loggers() -> list[logging.Logger]:
    known = list(logging.root.manager.loggerDict.items())
    ours = [logger for name, logger in known if isinstance(logger, logging.Logger) and name.partition(".")[0] == OURS]
    return [logging.root, *ours]
