"""Which user metadata describes a file's content, and so ends with it."""

from __future__ import annotations

from pyalluxio.ufs.attributes import Attributes, as_xattr, for_new_content, of_xattr

CHECKSUMS = ["md5", "md5chksum", "content-md5", "sha256sum", "sha-1", "checksum-crc32c", "large_file_sha1", "etag"]
TIMES = ["mtime", "last-modified", "src_last_modified_millis", "goog-reserved-file-mtime", "modification_time"]
OTHERS = ["s3cmd-attrs", "uncompressed-size", "x-amz-unencrypted-content-length"]
OF_FILE = ["modified-by", "last-modified-by", "git-sha1", "modification-reason", "simtime", "batch-size", "file-name"]


def test_only_a_whole_name_describes_the_content() -> None:
    before = as_xattr(Attributes(metadata=dict.fromkeys([*CHECKSUMS, *TIMES, *OTHERS, *OF_FILE], "1")))
    assert list(of_xattr(for_new_content(before, is_append=True)).metadata) == OF_FILE
