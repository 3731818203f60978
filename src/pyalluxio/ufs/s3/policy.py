"""The permission that each request needs, for error messages: most services only answer "AccessDenied"."""

from __future__ import annotations

import re

# By the operations of botocore, and by the methods of obstore, which only transfers objects.
_REQUESTS = {
    "s3:AbortMultipartUpload": "AbortMultipartUpload",
    "s3:DeleteObject": "DeleteObject DeleteObjects",
    "s3:DeleteObjectTagging": "DeleteObjectTagging",
    "s3:GetBucketAcl": "GetBucketAcl",
    "s3:GetObject": "GetObject HeadObject GET HEAD",
    "s3:GetObject for the source and s3:PutObject for the copy": "CopyObject UploadPartCopy",
    "s3:GetObjectTagging": "GetObjectTagging",
    "s3:ListBucket": "HeadBucket ListObjects ListObjectsV2",
    "s3:PutObject": "CompleteMultipartUpload CreateMultipartUpload PutObject UploadPart PUT",
    "s3:PutObjectTagging": "PutObjectTagging",
}
_PERMISSIONS = {request: permission for permission, requests in _REQUESTS.items() for request in requests.split()}
_METHOD = re.compile(r"Error performing ([A-Z]+) ")


def permission_for(error: Exception) -> str:
    """Return what a policy must allow for the request that a library has failed with; "" if that is unknown."""
    method = _METHOD.search(str(error))
    return _PERMISSIONS.get(getattr(error, "operation_name", method[1] if method else ""), "")
