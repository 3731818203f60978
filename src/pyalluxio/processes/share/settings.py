"""What makes the folder of `alluxio up` one host of a secure cluster. Besides the usual files, it then has:

    DIR/conf/master-addresses   the masters as last seen, one on each line; running processes read it again
    DIR/conf/tls/               the files of `secure_files`; a client has only the authority's certificate
    DIR/conf/*-settings         those of the whole cache, as last heard and as adopted (`up/cache_settings.py`)
    DIR/conf/token              what a client logs in with

All masters have the same ports, since they derive each other's RPC addresses from those of their journals.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from pyalluxio.client.masters import tokens
from pyalluxio.conf import addresses, properties_file, up_cluster
from pyalluxio.conf.masked import shown
from pyalluxio.processes.proxy_address import PERSONAL
from pyalluxio.processes.setup import secure_files
from pyalluxio.ufs.registry import OPENS_FOLDERS
from pyalluxio.wire.auth import tls
from pyalluxio.wire.key_folders import BOOKKEEPING
from pyalluxio.wire.server import own_user

SERVICE: Final = "pyalluxio.join.JoinService"
FOLDER: Final = "alluxio.master.share.folder"
MASTER, WORKER, CLIENT = ROLES = ("master", "worker", "client")
ALL_ADDRESSES: Final = "0.0.0.0"
STILL_RUNS: Final = "{host} still runs: run `alluxio leave` there, which saves its data, or shut it out with --force."
TLS_FOLDER, TOKEN_FILE, MASTERS_FILE = "conf/tls", "conf/token", "conf/master-addresses"
_OF_ONE_HOST: Final = re.compile(
    r"tieredstore|ramdisk|locality|hostname|\.client\.cache\.|\.host$|\.port$|\.processes$|\.memory\.max$|\.up\.id$"
)


@dataclass(slots=True)
class Share:
    """One host's part in a shared cache. Its properties take precedence over those that the user has given.

    host         the name or address at which other hosts reach this one
    user         whom its programs act as: on masters and workers the cache's owner, whatever their Unix user is
    shares_keys  the owner has agreed that credentials in the options of storages reach masters and workers
    """

    role: str
    host: str
    user: str
    shares_keys: bool = False

    def client_properties(self, folder: Path) -> dict[str, str]:
        properties = secure_files.node_properties(folder / TLS_FOLDER)
        if self.role == CLIENT:
            del properties[tls.CERTIFICATE], properties[tls.KEY]
            properties[tokens.FILE] = str(folder / TOKEN_FILE)
        return properties | {
            addresses.RPC_ADDRESSES_FILE: str(folder / MASTERS_FILE),
            "alluxio.security.login.username": self.user,
            "alluxio.locality.node": self.host,
        }

    def proxy_properties(self, folder: Path) -> dict[str, str]:
        own = {"alluxio.proxy.s3.uploads.folder": uploads_of(self.user)} if self.role == CLIENT else {}
        return self.client_properties(folder) | own | {PERSONAL: "true", own_user.PROPERTY: "true"}

    def server_properties(self, folder: Path, role: str, journal_port: int) -> dict[str, str]:
        properties = self.client_properties(folder) | {
            f"alluxio.{role}.hostname": self.host,
            f"alluxio.{role}.bind.host": ALL_ADDRESSES,
            f"alluxio.{role}.web.bind.host": ALL_ADDRESSES,
            "alluxio.security.authorization.permission.enabled": "true",
            own_user.PROPERTY: "false",
            OPENS_FOLDERS: "false",
        }
        if role == MASTER:
            others = (addresses.split(each)[0] for each in addresses.masters_in(str(folder / MASTERS_FILE)))
            properties |= {
                FOLDER: str(folder),
                addresses.JOURNAL_ADDRESSES: ",".join(
                    f"{each}:{journal_port}" for each in sorted({self.host, *others})
                ),
            }
        return properties


def uploads_of(user: str) -> str:
    """Return the folder for the multipart uploads of a client, which must not see those of other users."""
    return f"/{BOOKKEEPING}/multipart-{user}"


def passed_on(properties: Mapping[str, str], role: str) -> dict[str, str]:
    """Return the owner's properties that other hosts adopt: no credentials, and no paths, sizes or addresses."""
    return {
        key: value
        for key, value in properties.items()
        if key.startswith(up_cluster.OF_CLIENTS if role == CLIENT else "alluxio.")
        and not (_OF_ONE_HOST.search(key) or value.startswith(("/", "~")) or "${" in value)
        and shown(key, value) == value
    }


def write_settings(folder: Path, file: str, properties: Mapping[str, str]) -> None:
    """Replace a host's copy of the cache's settings, if they have changed."""
    if properties != up_cluster.read_settings(str(folder), file):
        secure_files.write_file(folder / file, properties_file.write(sorted(properties.items())).encode())


def write_masters(file: Path, masters: Iterable[str]) -> None:
    """Replace the list of masters, if it has changed."""
    listed = sorted(set(masters))
    if listed and listed != addresses.masters_in(str(file)):
        secure_files.write_file(file, "".join(f"{each}\n" for each in listed).encode())
