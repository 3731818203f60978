"""Objects and multipart uploads for the S3 endpoint."""

from __future__ import annotations

import random
from typing import Any


def data_of(length: int, seed: int = 1) -> bytes:
    return random.Random(seed).randbytes(length)


def upload(s3: Any, bucket: str, key: str, parts: dict[int, bytes], **options: Any) -> dict[str, Any]:
    """Send parts; return the arguments that complete the upload with all of them."""
    named = {"Bucket": bucket, "Key": key}
    named["UploadId"] = s3.create_multipart_upload(**named, **options)["UploadId"]
    etags = {number: s3.upload_part(**named, PartNumber=number, Body=data)["ETag"] for number, data in parts.items()}
    return {**named, "MultipartUpload": {"Parts": [{"PartNumber": n, "ETag": etags[n]} for n in sorted(etags)]}}
