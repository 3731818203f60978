"""Names of local files: in messages, as URIs, and while a file is incomplete."""

from __future__ import annotations

import os
import re
from pathlib import Path

from pyalluxio.errors import AlluxioError, InvalidArgument
from pyalluxio.runtime.portable import IS_WINDOWS

LOCAL_SCHEME = "file://"

# Most file systems allow names of 255 bytes, some 143; the suffix added here takes 30.
_NAME_START_BYTES_MAX = 100
# Windows refuses these characters or takes them for drives and separators, drops a final dot or space, and has devices
# in every folder.
_NOT_ON_WINDOWS = re.compile(r'(?is).*[<>:"\\|?*\x00-\x1f].*|.*[. ]|(CON|PRN|AUX|NUL|COM[1-9]|LPT[1-9])(\..*)?')


def refused(error: OSError, place: str) -> AlluxioError:
    """Return an error of the local file system as an error of the copy."""
    return InvalidArgument(f"{readable(error.filename or place)}: {error.strerror}.")


def readable(name: str | Path) -> str:
    """Return a local name for a sentence: bytes of it that are not UTF-8 stand as `\\xff`."""
    return os.fsencode(name).decode(errors="backslashreplace")


def local_below(folder: Path, relative: str) -> Path:
    """Return the place in a local folder for a relative path of the cluster.

    Raises:  InvalidArgument: Windows would write another file, possibly outside the folder, as for the name `C:x`.
    """
    for name in relative.split("/") if IS_WINDOWS else ():
        if _NOT_ON_WINDOWS.fullmatch(name):
            raise InvalidArgument(f"{relative} was left out: Windows does not allow the name {name!r}. Rename it.")
    return folder / relative


def unfinished_name(target: Path) -> Path:
    """Return the temporary name of an incomplete file: in the same folder, and within the limit for names."""
    beginning = os.fsencode(target.name)[:_NAME_START_BYTES_MAX].decode(errors="ignore")
    return target.with_name(f".{beginning}_copyToLocal_{os.urandom(8).hex()}")


def local_uri(file: Path) -> str:
    """Return the file:// URI of a local path."""
    return f"{LOCAL_SCHEME}{file.absolute()}"


def local_path(uri: str) -> Path:
    """Return the local path of a file:// URI, or of plain text; `~` is the shell's to replace, and may begin a name."""
    return Path(uri.removeprefix(LOCAL_SCHEME))
