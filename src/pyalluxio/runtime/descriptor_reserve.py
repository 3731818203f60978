"""File descriptors for files that have to be written even while connections have taken all others.

A server keeps its soft limit on open files below the hard one (`wire/server/open_files.py`). The numbers between them
are the reserve.
"""

from __future__ import annotations

import errno
import resource
import threading
from collections.abc import Callable
from typing import Final, ParamSpec, TypeVar

RESERVE_MAX: Final = 64

_P = ParamSpec("_P")
_T = TypeVar("_T")
_changing_limit = threading.Lock()


def using_reserve(opener: Callable[_P, _T], /, *arguments: _P.args, **named: _P.kwargs) -> _T:
    """Call a function that opens a file; if the process has no descriptor left, take one from the reserve.

    The function may be called several times. Raises its errors, and EMFILE only if the reserve is used up, too.
    """
    try:
        return opener(*arguments, **named)
    except OSError as error:
        if error.errno != errno.EMFILE:
            raise
        failure = error
    with _changing_limit:
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        end = soft + RESERVE_MAX if hard == resource.RLIM_INFINITY else min(hard, soft + RESERVE_MAX)
        try:
            # One at a time: while the limit is raised, other threads can take the new descriptors, too.
            for raised in range(soft + 1, end + 1):
                resource.setrlimit(resource.RLIMIT_NOFILE, (raised, hard))
                try:
                    return opener(*arguments, **named)
                except OSError as error:
                    if error.errno != errno.EMFILE:
                        raise
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
    raise failure
