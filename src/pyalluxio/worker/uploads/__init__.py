"""The one way by which files reach an under storage, whatever their write type.

| module | contains |
| --- | --- |
| `upload` | one file from its first byte to its publication; all of the following use it |
| `transfer` | the part of an upload that touches bytes, in whichever process of the worker |
| `ufs_file` | a file whose writer waits for it, since it is written through |
| `part_file` | a part of a multipart upload of the S3 endpoint, which becomes a part in the bucket |
"""
