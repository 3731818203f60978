"""How files are read and written, read from the properties under `alluxio.user`.

Only files that are opened need this: finding out where the process runs takes longer than a listing.
"""

from __future__ import annotations

import random
import socket
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, NamedTuple

from pyalluxio.client.options import Defaults
from pyalluxio.client.policy import READ_POLICY, WRITE_POLICY, LocalFirst, Locality, Owner, Policy, policy_of
from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.runtime.portable import IS_LINUX
from pyalluxio.wire.bucket_waits import BUCKET_STEP_MAX_S

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

PASSIVE_CACHE = "alluxio.user.file.passive.cache.enabled"
BLOCK_READ_DURATION = "alluxio.user.block.read.retry.max.duration"
# Longer than a fail-over and the registration of the workers at the new leader take together.
NO_COPY_WAIT_MS = 20_000

LOOPBACK = frozenset({"localhost", "127.0.0.1", "::1"})


class BucketDeadlines(NamedTuple):
    """The longest steps that wait for a bucket; see `wire/bucket_waits.py`. A timeout that a user has set applies."""

    read_s: float = BUCKET_STEP_MAX_S
    write_s: float = BUCKET_STEP_MAX_S
    flush_s: float = BUCKET_STEP_MAX_S
    close_s: float = BUCKET_STEP_MAX_S


@dataclass(frozen=True, slots=True)
class Settings:
    """How files are read and written; see the property of the same name under `alluxio.user`."""

    defaults: Defaults = field(default_factory=Defaults)
    locality: Locality = field(default_factory=lambda: Locality(LOOPBACK))
    short_circuit: bool = True
    short_circuit_preferred: bool = False
    passive_cache: bool = True
    copies_at_once: bool = False  # the user has asked for a local copy of every block that is read
    write_policy: Policy = field(default_factory=LocalFirst)
    ufs_read_policy: Policy = field(default_factory=Owner)
    reader_chunk_bytes: int = 1 << 20
    writer_chunk_bytes: int = 1 << 20
    reserve_bytes: int = 64 << 20
    pread_bytes_max: int = 2 << 20
    read_timeout_s: float = 180.0
    write_timeout_s: float = 180.0
    flush_timeout_s: float = 1_800.0
    close_timeout_s: float = 1_800.0
    for_bucket: BucketDeadlines = field(default_factory=BucketDeadlines)
    ufs_read_concurrency_max: int = (1 << 31) - 1
    status_expires_s: float = 300.0
    workers_refresh_s: float = 120.0
    block_read_retry: RetryPolicy = field(default_factory=lambda: RetryPolicy(250, 2_000, 300_000))
    # How long a read or deletion waits for the restart of the worker with a block's only copy. The full time of
    # `block_read_retry` is for known workers that do not respond.
    no_copy_wait_ms: int = NO_COPY_WAIT_MS
    update_access_time: bool = True
    access_precision_ms: int = 86_400_000
    sync_interval_ms: int = -1
    # A lease does not stand for a comparison with the under storage.
    uses_leases: bool = True
    # Whether a worker may ask the bucket in place of the leader. It knows none of this client's options for that.
    workers_check: bool = False
    workers_fetch: bool = False
    target_media: str = ""

    @classmethod
    def of(cls, configuration: Configuration) -> Settings:
        """Read the settings from properties."""
        conf = configuration
        chance, defaults = random.Random(), Defaults.of(conf)
        sync_interval_ms = conf.duration_ms("alluxio.user.file.metadata.sync.interval")

        read_policy = policy_of(conf, READ_POLICY, chance)
        goes_by_age = sync_interval_ms < -1 and defaults.load_metadata_type == "ONCE"
        block_read_ms = conf.duration_ms(BLOCK_READ_DURATION)

        def seconds(key: str) -> float:
            return conf.duration_ms(key) / 1000

        def for_bucket(key: str) -> float:
            return seconds(key) if conf.is_set_by_user(key) else BUCKET_STEP_MAX_S

        return cls(
            defaults=defaults,
            locality=locality(conf),
            # Workers run on Linux. On other systems, a worker at localhost has its files in a virtual machine.
            short_circuit=IS_LINUX and conf.boolean("alluxio.user.short.circuit.enabled"),
            short_circuit_preferred=conf.boolean("alluxio.user.short.circuit.preferred"),
            passive_cache=conf.boolean(PASSIVE_CACHE),
            copies_at_once=conf.boolean(PASSIVE_CACHE) and conf.is_set_by_user(PASSIVE_CACHE),
            write_policy=policy_of(conf, WRITE_POLICY, chance),
            ufs_read_policy=read_policy,
            reader_chunk_bytes=conf.size_bytes("alluxio.user.streaming.reader.chunk.size.bytes"),
            writer_chunk_bytes=conf.size_bytes("alluxio.user.streaming.writer.chunk.size.bytes"),
            reserve_bytes=conf.size_bytes("alluxio.user.file.reserved.bytes"),
            pread_bytes_max=conf.size_bytes("alluxio.user.file.sequential.pread.threshold"),
            read_timeout_s=seconds("alluxio.user.streaming.data.read.timeout"),
            write_timeout_s=seconds("alluxio.user.streaming.data.write.timeout"),
            flush_timeout_s=seconds("alluxio.user.streaming.writer.flush.timeout"),
            close_timeout_s=seconds("alluxio.user.streaming.writer.close.timeout"),
            for_bucket=BucketDeadlines(
                read_s=for_bucket("alluxio.user.streaming.data.read.timeout"),
                write_s=for_bucket("alluxio.user.streaming.data.write.timeout"),
                flush_s=for_bucket("alluxio.user.streaming.writer.flush.timeout"),
                close_s=for_bucket("alluxio.user.streaming.writer.close.timeout"),
            ),
            ufs_read_concurrency_max=conf.integer("alluxio.user.ufs.block.read.concurrency.max"),
            status_expires_s=seconds("alluxio.user.file.in.stream.status.expiration.time"),
            workers_refresh_s=seconds("alluxio.user.worker.list.refresh.interval"),
            block_read_retry=RetryPolicy(
                conf.duration_ms("alluxio.user.block.read.retry.sleep.base"),
                conf.duration_ms("alluxio.user.block.read.retry.sleep.max"),
                block_read_ms,
            ),
            no_copy_wait_ms=(
                block_read_ms if conf.is_set_by_user(BLOCK_READ_DURATION) else min(block_read_ms, NO_COPY_WAIT_MS)
            ),
            update_access_time=not conf.boolean("alluxio.user.update.file.accesstime.disabled"),
            access_precision_ms=conf.duration_ms("alluxio.master.file.access.time.update.precision"),
            sync_interval_ms=sync_interval_ms,
            uses_leases=sync_interval_ms < 0 and defaults.load_metadata_type != "ALWAYS",
            workers_check=goes_by_age,
            workers_fetch=goes_by_age and defaults.ttl_ms < 0 and type(read_policy) is Owner,
            target_media=conf.text_or_none("alluxio.user.file.target.media") or "",
        )


def locality(configuration: Configuration) -> Locality:
    """Return where this process runs; `alluxio.user.hostname` replaces the names that the system knows."""
    configured = configuration.text_or_none("alluxio.user.hostname")
    hosts = {configured} if configured else {socket.gethostname(), socket.getfqdn(), *LOOPBACK}
    node = configuration.text_or_none("alluxio.locality.node")
    if node:
        hosts.add(node)
    rack = configuration.text_or_none("alluxio.locality.rack")
    return Locality(frozenset(hosts), (("rack", rack),) if rack else ())
