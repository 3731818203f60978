"""A copy of a process's log on standard output, where container platforms collect it.

The file stays, since the status pages and `info collect` read it.
"""

from __future__ import annotations

import logging
import os
import sys

VARIABLE = "PYALLUXIO_LOG_TO_STDOUT"
_NAME = "standard output"


def copy_log_if_wanted() -> None:
    """Add the copy if the environment asks for it, with the format and the masked secrets of the installed log."""
    root = logging.getLogger()
    is_wanted = os.environ.get(VARIABLE, "").lower() in ("1", "true")
    if not is_wanted or not root.handlers or any(handler.name == _NAME for handler in root.handlers):
        return
    copy = logging.StreamHandler(sys.stdout)
    copy.name = _NAME
    copy.setFormatter(root.handlers[0].formatter)
    root.addHandler(copy)
