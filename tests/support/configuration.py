"""Configurations for tests: files, variables and the real machine are ignored."""

from __future__ import annotations

from collections.abc import Mapping

from pyalluxio.conf import Configuration
from pyalluxio.conf.host import Machine
from pyalluxio.schemes import is_bucket

ROOT_UFS = "alluxio.master.mount.table.root.ufs"
MAX_AGE = "alluxio.underfs.metadata.max.age"
ASYNCHRONOUS = {"alluxio.user.file.writetype.default": "ASYNC_THROUGH"}
# What an installation has. Unless a test gives these, its cluster is asynchronous, and has an `unsynced_root`.
USERS_DEFAULTS = {"alluxio.user.file.writetype.default": "CACHE_THROUGH", MAX_AGE: "60s"}


def unsynced_root(master: Mapping[str, str]) -> dict[str, str]:
    """Return the option with which a root folder is only compared on command, unless these properties set an age.

    Many tests change that folder behind the cluster's back, to see where bytes come from or what a command finds.
    """
    if MAX_AGE in master or is_bucket(master.get(ROOT_UFS, "")):
        return {}
    return {f"alluxio.master.mount.table.root.option.{MAX_AGE}": "immutable"}


class ImaginedMachine(Machine):
    """A machine with 4 processors and 8 GB, called `localhost`; `facts` replace those of `Machine`."""

    def __init__(self, room_for_all_bytes: int = 8 << 30, **facts: object) -> None:
        """room_for_all_bytes   the capacity of every folder"""
        imagined: dict[str, object] = {
            "cpus": 4,
            "memory_bytes": 8 << 30,
            "host_name": "localhost",
            "ip_address": "127.0.0.1",
            "user_name": "tester",
            "user_id": 1000,
            "user_home": "/home/tester",
            "working_folder": "/home/tester",
            "install_root": None,
            "memory_folder": "/dev/shm/alluxio-1000",
        }
        super().__init__(**{**imagined, **facts})
        self._room_bytes = room_for_all_bytes

    def room_bytes(self, folder: str) -> int:
        return self._room_bytes


def conf_of(properties: Mapping[str, str] | None = None, *, role: str = "client", **facts: object) -> Configuration:
    """Return the defaults plus these properties; `facts` are those of an `ImaginedMachine`."""
    return Configuration(role=role, machine=ImaginedMachine(**facts)).with_overrides(properties or {})  # type: ignore[arg-type]
