"""The file of `journal backup --authority`: all that a shared cache needs, besides a backup, to return on a new host.

It has the authority's key, and so is never part of a backup, which usually lies in a bucket.
"""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Final

from pyalluxio.conf import text_file
from pyalluxio.conf.addresses import split
from pyalluxio.errors import InvalidArgument
from pyalluxio.processes.setup.secure_files import write_file

FORMAT_VERSION: Final = 1


@dataclass(frozen=True, slots=True)
class AuthorityFile:
    """The content of the file.

    certificate, key  of the authority, in PEM format
    masters           their RPC addresses when the file was written
    properties        those that a new master adopts
    """

    cluster_id: str
    certificate: str
    key: str = field(repr=False)
    masters: list[str]
    journal_port: int
    shares_keys: bool
    properties: dict[str, str]

    def write(self, file: Path) -> None:
        """Raises:   InvalidArgument: that would overwrite anything but an earlier file of this authority."""
        if file.exists() and self.read(file).certificate != self.certificate:
            raise InvalidArgument(f"{file} has the authority of another cache: name another file.")
        content = json.dumps({"version": FORMAT_VERSION, **asdict(self)}, indent=2)
        write_file(file, f"{content}\n".encode(), mode=0o600, folder_mode=0o700)

    @classmethod
    def read(cls, file: Path) -> AuthorityFile:
        """Raises:   InvalidArgument, which shows nothing of the content.  ConfigurationError: it cannot be read."""
        text = text_file.read(str(file)).content
        try:
            saved = json.loads(text)
            if (version := int(saved["version"])) > FORMAT_VERSION:
                raise InvalidArgument(f"{file} has format {version}: install the version that wrote it.")
            split(saved["masters"][0])
            return cls(
                str(saved["cluster_id"]),
                str(saved["certificate"]),
                str(saved["key"]),
                [*map(str, saved["masters"])],
                int(saved["journal_port"]),
                bool(saved["shares_keys"]),
                {str(key): str(value) for key, value in dict(saved["properties"]).items()},
            )
        except (ValueError, LookupError, TypeError):
            raise InvalidArgument(
                f"{file} was not written by `alluxio journal backup --authority`, or is damaged: name another file."
            ) from None
