"""The longest paths that under storages accept.

A file with a longer one would be acknowledged, and then wait to be persisted until it is given up. So creating,
renaming and persisting refuse it first. The limits of HDFS depend on its configuration, and are left to it.
"""

from __future__ import annotations

from pyalluxio import path as paths
from pyalluxio.errors import InvalidPath
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.state.mount_table import is_local, split_uri

# Of Linux file systems.
PATH_BYTES_MAX = 4095
# S3 and Google Cloud count the bytes of a key in UTF-8, and Azure counts its characters.
KEY_LENGTH_MAX = 1024
_COUNTS_BYTES = ("s3://", "s3a://", "gs://")
_COUNTS_CHARACTERS = ("abfs://", "abfss://", "wasb://", "wasbs://")


def check(context: ReadContext, path: str) -> None:
    """Raise InvalidPath if a path is too long for the storage of its mount."""
    path = paths.without_mark(path)
    if problem := problem_of(context.mounts.resolve(path).ufs_path):
        raise InvalidPath(
            f'"{path[:200]}" cannot be stored: {problem}. Use a shorter path, or the write type MUST_CACHE.'
        )


def problem_of(ufs_path: str) -> str:
    """Return why a storage cannot have this path; "" if it can."""
    if len(ufs_path) <= paths.NAME_BYTES_MAX and ufs_path.isascii():
        return ""
    head, plain = split_uri(ufs_path)
    encoded = plain.encode("utf-8", "surrogateescape")
    if is_local(ufs_path):
        longest = max(map(len, encoded.split(b"/")))
        if longest > paths.NAME_BYTES_MAX or len(encoded) > PATH_BYTES_MAX:
            return (
                f"its longest name has {longest} bytes, the path {len(encoded)}; file systems allow "
                f"{paths.NAME_BYTES_MAX} and {PATH_BYTES_MAX}"
            )
    elif head.lower().startswith(_COUNTS_BYTES) and len(encoded) - 1 > KEY_LENGTH_MAX:
        return f"its key has {len(encoded) - 1:,} bytes; the bucket allows {KEY_LENGTH_MAX:,}"
    elif head.lower().startswith(_COUNTS_CHARACTERS) and len(plain) - 1 > KEY_LENGTH_MAX:
        return f"its key has {len(plain) - 1:,} characters; the container allows {KEY_LENGTH_MAX:,}"
    return ""
