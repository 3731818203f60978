"""Where `init secure` keeps its files on a host, and the properties that name them.

    FOLDER/ca.pem               the authority's certificate
    FOLDER/node.pem, node.key   this host's certificate and key
    FOLDER/authority/           the authority's certificate and key; only on the host that ran the command

FOLDER is `alluxio.security.certificates.dir`.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Final

from pyalluxio.conf import properties_file, site_file, text_file
from pyalluxio.conf.loading import SITE_FILE
from pyalluxio.errors import ConfigurationError
from pyalluxio.runtime import durable
from pyalluxio.wire.auth import tls

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

FOLDER: Final = "alluxio.security.certificates.dir"
AUTHORITY: Final = "authority"
CA_FILE, CA_KEY_FILE = "ca.pem", "ca.key"
NODE_FILE, NODE_KEY_FILE = "node.pem", "node.key"
USER_FILE, USER_KEY_FILE = "user.pem", "user.key"


def folder_of(conf: Configuration) -> Path:
    return Path(conf.text(FOLDER)).absolute()


def node_properties(folder: Path) -> dict[str, str]:
    """Return the properties of a secure master or worker whose files are in `folder`."""
    return {
        tls.SECURE: "true",
        tls.ENABLED: "true",
        FOLDER: str(folder),
        tls.CA: str(folder / CA_FILE),
        tls.CERTIFICATE: str(folder / NODE_FILE),
        tls.KEY: str(folder / NODE_KEY_FILE),
    }


def set_properties(conf: Configuration, properties: Mapping[str, str]) -> bool:
    """Set properties in the site file that is in force, or in a new one; return whether that changed it.

    Raises:   ConfigurationError: it cannot be read or written.
    """
    found = site_file(conf)
    file = Path(found or Path(conf.text("alluxio.conf.dir")) / SITE_FILE).resolve()
    try:
        raw, status = (file.read_bytes(), file.stat()) if found else (b"", None)
    except OSError as error:
        raise ConfigurationError(f"Cannot read {file}: {error.strerror}.") from None
    old = text_file.for_editing(raw, str(file))
    new = properties_file.updated(old, properties)
    if new != old:
        write_file(file, new.encode(errors="surrogateescape"), like=status)
    return new != old


def write_file(
    file: Path, content: bytes, *, mode: int = 0o644, folder_mode: int = 0o755, like: os.stat_result | None = None
) -> None:
    """Replace a file atomically and durably. It gets the mode, owner and group of `like`, or else `mode`.

    Raises:   ConfigurationError: it cannot be written.
    """
    try:
        file.parent.mkdir(folder_mode, parents=True, exist_ok=True)
        durable.replace_file(
            file,
            content,
            mode=mode if like is None else like.st_mode & 0o777,
            owner=None if like is None else (like.st_uid, like.st_gid),
            draft_suffix=f".{os.urandom(4).hex()}{durable.DRAFT_SUFFIX}",  # no lock keeps two commands apart
        )
    except OSError as error:
        raise ConfigurationError(
            f"Cannot write {file}: {error.strerror}. Run this as a user who may write to {file.parent}."
        ) from None
