"""Changes of local files that survive a power cut.

The kernel writes the content of a file and its name in a folder at different times. So a file that was only written and
renamed may be empty after a power cut, or have its old content again. Each step has to be synced before the next one.
"""

from __future__ import annotations

import os
from contextlib import suppress
from functools import partial
from pathlib import Path

from pyalluxio.runtime.descriptor_reserve import using_reserve

DRAFT_SUFFIX = ".new"


def replace_file(
    path: Path,
    content: bytes,
    *,
    mode: int | None = None,
    owner: tuple[int, int] | None = None,
    draft_suffix: str = DRAFT_SUFFIX,
) -> None:
    """Create or replace a file: a crash leaves the old content or the new one, and after the return the new one stays.

    mode          of the file, which no other user can open before it has that; None: as the umask says
    owner         the ids of its user and group; None: those of this process
    draft_suffix  follows the name until the file is complete. Writers that may run at once need different ones

    Raises:       OSError.
    """
    draft = path.with_name(path.name + draft_suffix)
    draft.unlink(missing_ok=True)
    opener = None if mode is None else partial(os.open, mode=0o600)
    try:
        with using_reserve(open, draft, "xb", opener=opener) as file:
            file.write(content)
            file.flush()
            if owner is not None and owner != (os.geteuid(), os.fstat(file.fileno()).st_gid):
                os.fchown(file.fileno(), *owner)
            if mode is not None:
                os.fchmod(file.fileno(), mode)
            os.fsync(file.fileno())
        draft.replace(path)
    except (OSError, KeyboardInterrupt):
        with suppress(OSError):
            draft.unlink()
        raise
    sync(path.parent)


def sync(path: Path) -> None:
    """Make the content of a file durable, or the names in a folder. Raises OSError."""
    descriptor = using_reserve(os.open, path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
