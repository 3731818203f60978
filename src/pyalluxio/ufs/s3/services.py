"""Differences between S3-compatible services and Amazon's that cannot be detected, or only too late."""

from __future__ import annotations

from dataclasses import dataclass, field

from pyalluxio.ufs.objects.parted_writer import Cut
from pyalluxio.ufs.s3.addresses import host_of, is_amazon_s3
from pyalluxio.ufs.s3.multipart import MIB, PartLimits


@dataclass(frozen=True, slots=True)
class Service:
    """The properties of a service.

    copies_parts        it can copy a part of an object to an upload; others copy objects of any size with one request
    deletes_by_version  it can delete an object on the condition that it has a certain content hash; others ignore the
                        condition, and delete
    decides_conditions  it is known to decide the conditions of all writes; others are tried, see `conditions.py`
    tags_uploads        it is known to keep the tags with which an upload in parts begins
    sorts_keys          it is known to list in the order of keys; others are tried, see `objects/bucket_listings.py`
    """

    limits: PartLimits = field(default_factory=PartLimits)
    copies_parts: bool = True
    deletes_by_version: bool = False
    decides_conditions: bool = False
    tags_uploads: bool = False
    sorts_keys: bool = False


# https://docs.aws.amazon.com/AmazonS3/latest/userguide/conditional-deletes.html
AMAZON = Service(deletes_by_version=True, decides_conditions=True, tags_uploads=True, sorts_keys=True)
# OpenStack Swift takes 1,000 parts unless its operator has raised that. Its address says nothing, but its replies do.
SWIFT = Service(PartLimits(doubtful_parts=9_000).with_parts(parts_max=1_000))
HEADER_OF_SWIFT = "x-openstack-request-id"
_OTHERS = {
    # https://www.scaleway.com/en/docs/object-storage/api-cli/multipart-uploads/
    ".scw.cloud": Service(PartLimits().with_parts(parts_max=1_000)),
    # https://developers.cloudflare.com/r2/objects/multipart-objects/: all parts but the last must have the same size.
    # 64 MiB allow a file of unknown length to have 671 GB.
    ".r2.cloudflarestorage.com": Service(PartLimits(streamed=Cut(64 * MIB), copied_max_bytes=(5 << 30) - 5 * MIB)),
    ".storage.googleapis.com": Service(copies_parts=False, sorts_keys=True),
    ".gateway.storjshare.io": Service(copies_parts=False),
}


def service_at(address: str) -> Service:
    """Return the properties of the service at `https://host:port`."""
    if is_amazon_s3(address):
        return AMAZON
    return next((service for ending, service in _OTHERS.items() if f".{host_of(address)}".endswith(ending)), Service())
