"""Finds the credentials that commands have written into a folder, so that `init copy-dir` leaves them out.

`auth certificate create` writes to the current folder, which is often the installation, and `--output` to any other.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Collection, Iterator
from pathlib import Path

from pyalluxio.errors import InvalidArgument
from pyalluxio.passwords import MASK, without_passwords
from pyalluxio.processes.setup.secure_files import CA_KEY_FILE, USER_FILE, USER_KEY_FILE

TOKEN_FILE_BYTES_MAX = 64  # one of the cluster's tokens; a JWT, which a master may need, is longer


def find(top: Path, skipped: Collection[Path]) -> Iterator[Path]:
    """Yield the folders of users' certificates, token files and keys of authorities, relative to `top`.

    skipped  folders that are not searched, relative to `top`

    Raises:  InvalidArgument: `top` itself is a user's folder.
    """
    for at, folders, files in os.walk(top):
        folder = Path(at).relative_to(top)
        if USER_KEY_FILE in files and USER_FILE in files:
            if not folder.parts:
                raise InvalidArgument(f"{top} has a user's private key: copy it only to that user's host, as with scp.")
            folders.clear()
            yield folder
        else:
            folders[:] = [name for name in folders if folder / name not in skipped]
            yield from (folder / name for name in files if name == CA_KEY_FILE or _is_token(Path(at, name)))


def _is_token(file: Path) -> bool:
    try:
        status = file.lstat()
        is_short = stat.S_ISREG(status.st_mode) and status.st_size <= TOKEN_FILE_BYTES_MAX
        return is_short and without_passwords(file.read_text(errors="replace").strip()) == MASK
    except OSError:  # it cannot be copied either, which is reported then
        return False
