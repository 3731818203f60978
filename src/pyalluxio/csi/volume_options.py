"""What the author of a volume may ask for: a folder of the namespace, and options that concern only that mount.

Mounts run as root on the node. So an option must not name a local file, another cluster or another user, and only those
in a list are accepted. Pure: no I/O.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping

from pyalluxio import path as paths
from pyalluxio.errors import InvalidArgument, NotFound
from pyalluxio.fuse.kernel import options
from pyalluxio.wire.gen.csi_pb2 import VolumeCapability

ALLOWED = frozenset({
    "ro", "rw", "noexec", "exec", "sync", "async", "dirsync", "nosymfollow", "nosuid", "nodev", *options.TIME_FLAGS,
    "allow_other", "default_permissions", "uid", "gid", "umask", "fmask", "dmask",
    "attr_timeout", "entry_timeout", "negative_timeout", "open_timeout",
    "direct_io", "local_locks", "logs", "max_readahead", "processes", "staging_size", "whole_appends", "write_type",
    "alluxio.user.block.size.bytes.default", "alluxio.user.file.metadata.sync.interval",
    "alluxio.user.file.readtype.default", "alluxio.user.file.writetype.default",
    "alluxio.user.file.replication.durable", "alluxio.user.file.replication.max", "alluxio.user.file.replication.min",
})  # fmt: skip
# Without `$`: the value of a property may refer to other properties and to variables.
_VALUE = re.compile(r"[A-Za-z0-9_.-]{0,32}")
_PATTERNS = re.compile(r"[A-Za-z0-9_.*?/:-]{0,256}")
_READ_ONLY = (VolumeCapability.SINGLE_NODE_READER_ONLY, VolumeCapability.MULTI_NODE_READER_ONLY)
_OF_KUBERNETES = ("csi.storage.k8s.io/", "storage.kubernetes.io/")


def require(**fields: object) -> None:
    """Raise InvalidArgument if one of these fields of a request is empty."""
    for name, value in fields.items():
        if not value:
            raise InvalidArgument(f"The request has no {name}.")


def require_known(given: Mapping[str, str], known: Collection[str], what: str) -> None:
    """Raise InvalidArgument for a key that is neither known nor added by Kubernetes, such as a misspelt one."""
    for key in sorted(given):
        if key not in known and not key.startswith(_OF_KUBERNETES):
            raise InvalidArgument(f'Unknown {what} "{key}". The driver takes: {", ".join(known)}.')


def plain_path(text: str) -> str:
    """Return a path of the namespace. Raises InvalidArgument for a URI, which could name another cluster, or `..`."""
    if "\0" in text or not text.startswith("/") or paths.parse_own(text) != (text.removesuffix("/") or paths.ROOT):
        raise InvalidArgument(f"{text!r} is not a plain path of the cluster. Write it like /datasets/images.")
    return paths.parse_own(text)


def folder_of(volume_id: str, attributes: Mapping[str, str]) -> str:
    """Return a volume's folder: its attribute `path`, or else its id. Raises InvalidArgument and NotFound."""
    require_known(attributes, ["path"], "volume attribute")
    if "path" not in attributes and not volume_id.startswith("/"):
        raise NotFound(f"The volume {volume_id!r} names no folder. Set `path` in its volumeAttributes.")
    return plain_path(attributes.get("path", volume_id))


def mount_options(capability: VolumeCapability, *, read_only: bool = False) -> list[str]:
    """Return the options of a volume's mount; a later one overrides an earlier one. Raises InvalidArgument."""
    if not capability.HasField("mount"):
        raise InvalidArgument("A volume is a folder, not a block device. Use the volumeMode Filesystem.")
    mode = capability.access_mode.mode
    if not mode or mode not in VolumeCapability.Mode.values():
        raise InvalidArgument(f"Unknown access mode {mode}. Use ReadWriteMany, ReadOnlyMany or ReadWriteOnce.")
    words = [word.strip() for flag in capability.mount.mount_flags for word in flag.split(",") if word.strip()]
    for word in words:
        name, _, value = word.partition("=")
        if name not in ALLOWED:  # its value is not shown: it may be a secret
            raise InvalidArgument(f"A volume cannot have the mount option {name!r}. Use: {', '.join(sorted(ALLOWED))}.")
        if name == "logs" and not _PATTERNS.fullmatch(value):
            raise InvalidArgument("The mount option logs takes up to 256 letters, digits and characters of _.*?/:-")
        if name != "logs" and not _VALUE.fullmatch(value):
            raise InvalidArgument(f"The mount option {name} takes a number or a word of up to 32 characters.")
    options.parse(words)
    # The driver does not know the ids of a pod's processes, so by default the kernel must not judge by them.
    return ["cluster_permissions", *words, *["ro"] * (read_only or mode in _READ_ONLY)]
