"""Finds misspelled options of storages.

A mount accepts any option, since users copy them from Hadoop and HDFS reads keys of its own. So a typing error would
only show later, as a setting that has no effect.
"""

from __future__ import annotations

from difflib import get_close_matches

from pyalluxio.cli.storage.opening import OF_STORAGES
from pyalluxio.conf.sources import is_mistyped
from pyalluxio.conf.table import TABLE

# Storages read these, which are not properties of the cluster.
_OF_HADOOP = (
    "fs.azure.abfs.endpoint",
    "fs.gs.storage.root.url",
    "fs.s3a.encryption.algorithm",
    "fs.s3a.encryption.key",
    "fs.s3a.requester.pays.enabled",
)


def warning_for(name: str) -> str | None:
    """Return a sentence about an unknown or useless option; None if it is read, or may be a key of another system."""
    if (found := TABLE.find(TABLE.successor(name) or name)) is not None:
        return None if found.has_effect else f"{name} has no effect: only Alluxio 2.9 uses it."
    if name in _OF_HADOOP:
        return None
    known = [*(each for each in TABLE.names if each.startswith(OF_STORAGES) and TABLE[each].has_effect), *_OF_HADOOP]
    is_useless = is_mistyped(name) or "." not in name
    near = [each for each in known if each.endswith(f".{name}")]
    near = near or get_close_matches(name, known, n=1, cutoff=0.8 if is_useless else 0.9)
    if near:
        return f"{name} is not a known option. Did you mean {' or '.join(near[:3])}?"
    return f"{name} is not a known option, and has no effect." if is_useless else None
