"""The settings of an HDFS mount: its address, Hadoop's configuration files, and the mount's options."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from xml.etree import ElementTree

from pyalluxio.conf import Configuration
from pyalluxio.errors import ConfigurationError, InvalidArgument
from pyalluxio.ufs.hdfs.errors import translated
from pyalluxio.ufs.interface import Ufs

FILES = "alluxio.underfs.hdfs.configuration"
PORT = 8020
# The library's defaults would retry a NameNode that is down for three minutes, while the caller waits.
DEFAULTS = {
    "dfs.client.failover.max.attempts": "4",
    "dfs.client.failover.sleep.base.millis": "250",
    "dfs.client.failover.sleep.max.millis": "2000",
}


def open_hdfs(uri: str, options: Mapping[str, str], conf: Configuration | None) -> Ufs:
    """Return the under storage at `hdfs://namenode[:port]/folder` or `hdfs://nameservice/folder`. Does not connect yet.

    Raises:   InvalidArgument: the URI has no NameNode.  ConfigurationError: a file cannot be read.
    """
    from hdfs_native import Client

    from pyalluxio.ufs.hdfs.hdfs import HdfsUfs
    from pyalluxio.ufs.hdfs.name_node import NameNodeClients

    of_mount = (conf or Configuration()).with_mount_options(options)
    properties = {**DEFAULTS, **_of_files(of_mount), **options}
    address = address_of(uri, properties)
    try:
        clients = NameNodeClients(lambda: Client(address, properties))
    except Exception as error:
        raise translated(error, address, uri) from None
    return HdfsUfs(address.removeprefix("hdfs://"), clients)


def address_of(uri: str, properties: Mapping[str, str]) -> str:
    """Return `hdfs://host:port`, or `hdfs://name` of a pair of NameNodes that the properties know.

    Raises:   InvalidArgument: neither the URI nor `fs.defaultFS` has one, or it has both a password and a port.
    """
    authority = uri.partition("://")[2].partition("/")[0]
    if not authority:
        authority = properties.get("fs.defaultFS", "").removeprefix("hdfs://").partition("/")[0]
    if not authority:
        raise InvalidArgument(f"{uri} has no NameNode: write hdfs://namenode:{PORT}/folder.")
    user, _, host = authority.rpartition("@")
    if ":" in user and ":" in host:  # with the name of a pair of NameNodes, the library ignores them
        raise InvalidArgument(f"{uri} has a user and a password, which HDFS does not use: write hdfs://{host}/folder.")
    is_pair = f"dfs.ha.namenodes.{authority}" in properties
    has_port = authority.rpartition("]")[2].count(":") == 1
    return f"hdfs://{authority}" if is_pair or has_port else f"hdfs://{authority}:{PORT}"


def _of_files(conf: Configuration) -> dict[str, str]:
    """Return the properties of Hadoop's configuration files. The default ones may be missing."""
    found: dict[str, str] = {}
    for name in filter(None, conf.text(FILES).split(":")):
        file = Path(name.strip())
        if not file.exists() and not conf.is_set_by_user(FILES):
            continue
        try:
            root = ElementTree.parse(file).getroot()
        except (OSError, ElementTree.ParseError) as error:
            raise ConfigurationError(f"Cannot read {file}, which is listed in {FILES}:  {error}.") from None
        for entry in root.iter("property"):
            key, value = entry.findtext("name"), entry.findtext("value")
            if key and value is not None:
                found[key.strip()] = value.strip()
    return found
