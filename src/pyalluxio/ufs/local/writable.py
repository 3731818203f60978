"""Whether a directory takes new files, asked without writing one. It blocks."""

from __future__ import annotations

import os
import socket

from pyalluxio.errors import AlluxioError, FailedPrecondition, ReadOnly, UfsAccessDenied
from pyalluxio.ufs.local.rewriting import refuse_broken_link


def write_refusal(path: str) -> AlluxioError | None:
    """Return the error that a new file at a path would get; None if there is none, or no such directory yet."""
    try:
        refuse_broken_link(path)
    except FailedPrecondition as error:
        return error
    directory = os.path.dirname(path)  # noqa: PTH120
    if os.access(directory, os.W_OK | os.X_OK) or not os.access(directory, os.F_OK):
        return None
    where = f"{directory} on {socket.gethostname()}"
    if os.statvfs(directory).f_flag & os.ST_RDONLY:
        return ReadOnly(f"Under storage refuses writes at {where}: Read-only file system.")
    return UfsAccessDenied(f"Under storage denies access to {where}: the servers' user may not write there.")
