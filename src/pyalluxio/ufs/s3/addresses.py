"""What the host name of an endpoint says about its service; pure.

Load balancers, machines and gateways at Amazon have names under `amazonaws.com`, too, and may run any service.
"""

from __future__ import annotations

import re
from urllib.parse import urlsplit

# Such as s3.eu-west-1, s3-eu-west-1, s3-fips.dualstack.us-east-2, s3-accelerate, bucket.vpce-1a.s3.eu-west-1.vpce
_AMAZON_S3 = re.compile(
    r"(?:^|\.)s3(?:-accelerate|-accesspoint|-external-1|express-[a-z0-9-]+)?(?:-fips)?(?:\.dualstack)?"
    r"(?:[.-](?P<region>[a-z]{2,4}(?:-[a-z]+)+-\d+))?(?:\.vpce)?\.amazonaws\.(?:com|com\.cn|eu)$"
)
_HOST_STYLE_ONLY = re.compile(r"\.aliyuncs\.com$|(?:^|\.)s3-(?:outposts|object-lambda)\.[\w-]+\.amazonaws\.com$")


def host_of(endpoint: str) -> str:
    """Return the host; "" for a malformed address, which the first request reports."""
    try:
        return (urlsplit(endpoint).hostname or "").rstrip(".")
    except ValueError:
        return ""


def is_amazon_s3(endpoint: str) -> bool:
    return _AMAZON_S3.search(host_of(endpoint)) is not None


def region_in(endpoint: str) -> str | None:
    """Return the only region that an endpoint of Amazon S3 serves; None for global ones and other services."""
    match = _AMAZON_S3.search(host_of(endpoint))
    return match["region"] if match else None


def is_path_style(endpoint: str) -> bool:
    """Return whether a service expects the bucket in the path, unless the user has set it.

    Source:   2.9 puts it into the host name unless `disable.dns.buckets` is true; differs: only for Amazon and services
              that require it, since few others have such host names.
    """
    return not is_amazon_s3(endpoint) and not _HOST_STYLE_ONLY.search(host_of(endpoint))
