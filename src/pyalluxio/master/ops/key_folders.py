"""What the master needs to know about the directories of the S3 endpoint, from the attributes that it gives them.

In a bucket a directory exists while any key begins with its path. Only a directory that a client has asked for gets a
marker: one from a mkdir or a PUT of its key, or one whose last file was deleted by a client of a file system.
"""

from __future__ import annotations

from collections.abc import Mapping

# The directory was written as an object, or exists only for the keys below it.
FOLDER, WRITTEN, IMPLIED = "s3_folder", b"written", b"implied"
UPLOAD = "s3_upload"  # it holds the parts of a multipart upload
BOOKKEEPING = ".alluxio_s3_api_metadata"  # the name of the directory above all uploads


def is_written(xattr: Mapping[str, bytes] | None) -> bool:
    return xattr is not None and xattr.get(FOLDER) == WRITTEN


def is_implied(xattr: Mapping[str, bytes] | None) -> bool:
    return xattr is not None and xattr.get(FOLDER) == IMPLIED


def is_upload(xattr: Mapping[str, bytes] | None) -> bool:
    return xattr is not None and UPLOAD in xattr
