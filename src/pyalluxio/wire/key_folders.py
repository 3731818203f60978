"""The attributes by which the S3 endpoint describes its directories and multipart uploads to the master.

In a bucket a directory exists while any key begins with its path. Only a directory that a client has asked for gets a
marker: one from a mkdir or a PUT of its key, or one whose last file was deleted by a client of a file system.
"""

from __future__ import annotations

from collections.abc import Mapping

# The directory was written as an object, or exists only for the keys below it.
FOLDER, WRITTEN, IMPLIED = "s3_folder", b"written", b"implied"
UPLOAD = "s3_upload"  # it holds the parts of a multipart upload; JSON with bucket, key and user
# Of such a directory: the path of its object, and the user who writes it.
OBJECT_PATH, UPLOADER = "s3_upload_path", "s3_upload_user"
GAPLESS = "s3_upload_gapless"  # its client has asked for checksums, with which Amazon allows no gaps between parts
PASSES_PARTS = "s3_upload_passed"  # the leader has begun an upload in the bucket for it
RECEIPT = "s3_part_receipt"  # of the file of a part that the bucket has
UPLOAD_ID = "s3_uploads_mulitpartupload_id"  # of the finished object, as the proxy of 2.9 spells it
BOOKKEEPING = ".alluxio_s3_api_metadata"  # the name of the directory above all uploads, as in 2.9
MISSING_KEY_ID = -1  # the file id in the deletion of a key that has no file


def is_written(xattr: Mapping[str, bytes] | None) -> bool:
    return xattr is not None and xattr.get(FOLDER) == WRITTEN


def is_implied(xattr: Mapping[str, bytes] | None) -> bool:
    return xattr is not None and xattr.get(FOLDER) == IMPLIED


def is_upload(xattr: Mapping[str, bytes] | None) -> bool:
    return xattr is not None and UPLOAD in xattr


def object_path(xattr: Mapping[str, bytes] | None) -> str:
    return (xattr or {}).get(OBJECT_PATH, b"").decode(errors="replace")


def is_passed_part(xattr: Mapping[str, bytes] | None) -> bool:
    """Return whether the blocks of a file are only a copy, although it is not persisted."""
    return xattr is not None and RECEIPT in xattr
