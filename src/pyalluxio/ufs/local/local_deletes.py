"""Deleting files and directories of a local or network-mounted file system; these functions block."""

# ruff: noqa: PTH106, PTH108, PTH112, PTH114, PTH208 - paths are text here, as in `local.py`.

from __future__ import annotations

import errno
import os

from pyalluxio.errors import DirectoryNotEmpty, InvalidArgument
from pyalluxio.ufs.local import local_trees


def delete_file(path: str) -> bool:
    """Delete a file; False if there is none."""
    try:
        os.unlink(path)
    except (FileNotFoundError, NotADirectoryError):
        return False
    except IsADirectoryError as error:
        raise InvalidArgument(f"Cannot delete {path} as a file: it is a directory.") from error
    return True


def delete_directory(path: str, recursive: bool) -> bool:
    """Delete a directory, or the link to one; False if there is none."""
    try:
        if os.path.islink(path) and os.path.isdir(path):
            if not recursive and os.listdir(path):
                raise OSError(errno.ENOTEMPTY, "not empty", path)
            os.unlink(path)  # only the link: its target may be used by others
        elif recursive:
            local_trees.delete(path)
        else:
            os.rmdir(path)
    except FileNotFoundError:
        return False
    except NotADirectoryError as error:
        raise InvalidArgument(f"Cannot delete {path} as a directory: it is a file.") from error
    except OSError as error:
        if error.errno in (errno.ENOTEMPTY, errno.EEXIST):
            raise DirectoryNotEmpty(
                f"Cannot delete {path}: the directory is not empty in the under storage."
            ) from error
        raise
    return True
