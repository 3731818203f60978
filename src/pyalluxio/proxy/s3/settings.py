"""The properties of the S3 interface."""

from __future__ import annotations

from typing import NamedTuple

from pyalluxio.conf import Configuration
from pyalluxio.errors import ConfigurationError
from pyalluxio.proxy.s3 import hosts

_KEY = "alluxio.proxy.s3."
DELETE_TYPES = ("ALLUXIO_AND_UFS", "ALLUXIO_ONLY")
# Without the cleaner of 2.9, uploads would stay for ever.
UPLOAD_TTL_MS = 7 * 86_400_000
BUCKET_PART_BYTES_MIN = 5 << 20  # of all parts but the last


class Settings(NamedTuple):
    """How objects are addressed and stored, and the limits that are checked."""

    write_type: str = "CACHE_THROUGH"
    deletes_stored: bool = True
    part_bytes_min: int = BUCKET_PART_BYTES_MIN
    metadata_bytes_max: int = 2 << 10
    limits_tags: bool = True
    limits_bucket_names: bool = False
    upload_ttl_ms: int = UPLOAD_TTL_MS
    domains: frozenset[str] = frozenset()
    reads_attributes: bool = True
    creates_buckets: bool = True  # not in a read-only root, as under `alluxio up`

    @classmethod
    def of(cls, conf: Configuration) -> Settings:
        """Read the properties. Raises ConfigurationError."""
        write_type, delete_type = conf.enum(_KEY + "writetype"), conf.text(_KEY + "deletetype").upper()
        if write_type == "NONE":
            raise ConfigurationError(f"{_KEY}writetype is NONE, which writes nothing: set it to CACHE_THROUGH.")
        if delete_type not in DELETE_TYPES:
            raise ConfigurationError(f"{_KEY}deletetype is {delete_type}: set it to {' or '.join(DELETE_TYPES)}.")
        cleans = conf.boolean(_KEY + "multipart.upload.cleaner.enabled")
        return cls(
            write_type=write_type,
            deletes_stored=delete_type == DELETE_TYPES[0],
            part_bytes_min=conf.size_bytes(_KEY + "complete.multipart.upload.min.part.size"),
            metadata_bytes_max=conf.size_bytes(_KEY + "header.metadata.max.size"),
            limits_tags=conf.boolean(_KEY + "tagging.restrictions.enabled"),
            limits_bucket_names=conf.boolean(_KEY + "bucket.naming.restrictions.enabled"),
            upload_ttl_ms=conf.duration_ms(_KEY + "multipart.upload.cleaner.timeout") if cleans else UPLOAD_TTL_MS,
            domains=hosts.domains_of(conf.items(hosts.DOMAINS)),
            reads_attributes=conf.boolean(_KEY + "object.attributes.enabled"),
            creates_buckets=not conf.boolean("alluxio.master.mount.table.root.readonly"),
        )

    def passes_parts(self, write_type: str) -> bool:
        """Return whether buckets get parts as they arrive. They would refuse shorter ones, and never return them."""
        return write_type in ("CACHE_THROUGH", "THROUGH") and self.part_bytes_min >= BUCKET_PART_BYTES_MIN
