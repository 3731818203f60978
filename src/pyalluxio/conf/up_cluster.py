"""How clients on this host find the cluster of `alluxio up`: by a small file in their user's state folder.

The file has the host's name in its own, since several hosts may share a home folder. It outlives a crash and a restart
of the host, so its master only counts while that port is open. Clients on every platform run this code.

Another cluster may have taken the port by then, or take it while a job waits for its cache. So each cache has a random
id. Its servers report it at every login and its endpoint on request, and clients refuse any other.
"""

from __future__ import annotations

import os
import socket
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple

from pyalluxio.conf import properties_file, text_file
from pyalluxio.conf.sources import Setting, Source, Written, layer

if TYPE_CHECKING:
    from pyalluxio.conf.configuration import Configuration

ID, ANY_ID = "alluxio.up.id", "any"
HOSTNAME, RPC_PORT = "alluxio.master.hostname", "alluxio.master.rpc.port"
FOLDER = "folder"  # not a property: where the cluster has its files
PROBE_TIMEOUT_S = 0.2
# In the folder of a shared cache; see `processes/up/cache_settings.py`.
CACHE_SETTINGS, ADOPTED_SETTINGS = "conf/cache-settings", "conf/adopted-settings"
OF_CLIENTS = ("alluxio.user.", "alluxio.proxy.s3.")


class Announcement(NamedTuple):
    """The content of the file."""

    folder: str
    properties: dict[str, str]

    def text(self) -> str:
        header = "# Written by `alluxio up`, for clients on this host that have no master in their configuration.\n"
        return header + properties_file.write({FOLDER: self.folder, **self.properties}.items())


def state_folder(variables: Mapping[str, str], home: str) -> str:
    """Return this program's folder for the state of a user. The XDG specification ignores a relative path."""
    named = variables.get("XDG_STATE_HOME", "")
    return f"{named if os.path.isabs(named) else f'{home}/.local/state'}/pyalluxio"  # noqa: PTH117 - as in loading.py


def file_in(folder: str) -> str:
    """Return the path of this host's file in a `state_folder`."""
    return f"{folder}/up-{socket.gethostname()}.properties"


def read(file: str) -> Announcement | None:
    """Return the content of the file; None if there is none. Raises ConfigurationError."""
    if not (os.path.isfile(file) and os.access(file, os.R_OK)):  # noqa: PTH113 - as in loading.py
        return None
    properties = {entry.key: entry.value for entry in properties_file.parse(text_file.read(file).content, file)}
    return Announcement(properties.pop(FOLDER, ""), properties)


def settings(variables: Mapping[str, str], home: str) -> dict[str, Setting]:
    """Return the properties that lead a client to the cache; without its master, if that does not run.

    Cost:  one system call without the file; with it, also a connection on loopback.
    """
    file = file_in(state_folder(variables, home))
    found = read(file)
    if found is None:
        return {}
    # A shared cache names no master here, and runs without this host.
    properties = found.properties
    if "alluxio.master.rpc.addresses.file" in properties:
        pending = pending_settings(found.folder).items()
        properties = properties | {key: value for key, value in pending if key.startswith("alluxio.user.")}
    elif not _is_open(properties.get(HOSTNAME, ""), properties.get(RPC_PORT, "")):
        properties = {key: value for key, value in properties.items() if not key.startswith("alluxio.master.")}
    return layer((Written(*each, file, file) for each in properties.items()), Source.SITE_PROPERTY)[0]


def expected_id(configuration: Configuration, *address_keys: str) -> str:
    """Return the id that the server at a configured address must have; "" if the user has chosen that address."""
    own = configuration.text_or_none(ID)
    if own is None or own == ANY_ID:
        return ""
    if configuration.role not in ("client", "fuse"):
        return own
    given = configuration.settings()
    return own if all(given[key].file == given[ID].file for key in address_keys if key in given) else ""


def for_masters(configuration: Configuration, addresses: Sequence[str]) -> Configuration:
    """Return a configuration for a client of these masters, which need not be those of the cache."""
    if not configuration.text_or_none(ID) or configuration.text_or_none("alluxio.master.rpc.addresses.file"):
        return configuration
    own = f"{configuration.text_or_none(HOSTNAME)}:{configuration.integer(RPC_PORT)}"
    is_own = [spelled(each) for each in addresses] == [spelled(own)]
    return configuration if is_own else configuration.with_overrides({ID: ANY_ID})


def spelled(address: str) -> str:
    """Return one spelling for all common names of a port on loopback."""
    host, _, port = address.lower().rpartition(":")
    return f"localhost:{port}" if host in ("127.0.0.1", "[::1]") else f"{host}:{port}"


def read_settings(folder: str, file: str) -> dict[str, str]:
    """Return the properties in one of a shared cache's two files of settings. Raises ConfigurationError."""
    found = read(f"{folder}/{file}")
    return {} if found is None else found.properties


def pending_settings(folder: str) -> dict[str, str]:
    """Return the settings of a shared cache that this host's next `up` will adopt, as far as it has heard."""
    return not_adopted(folder, read_settings(folder, CACHE_SETTINGS))


def not_adopted(folder: str, of_cache: Mapping[str, str]) -> dict[str, str]:
    adopted = read_settings(folder, ADOPTED_SETTINGS) if of_cache else {}
    return {key: value for key, value in of_cache.items() if adopted.get(key) != value}


def _is_open(host: str, port: str) -> bool:
    try:
        with socket.socket() as probe:
            probe.settimeout(PROBE_TIMEOUT_S)
            probe.connect((host, int(port)))
    except TimeoutError:
        return True  # it listens, and is busy
    except (OSError, ValueError, OverflowError):
        return False
    return True
