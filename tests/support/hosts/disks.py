"""A disk for a host's `~/.local`: it can fill up, and a power cut loses all that was not synced."""

from __future__ import annotations

import fcntl
import os
import struct

from tests.support.hosts.network import HOME, UID, Host

SIZE_BYTES = 1 << 30
IMAGE, PLACE = "/var/tmp/disk", f"{HOME}/.local"
# EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH: from then on, neither data nor the journal is written.
_SHUTDOWN, _WITHOUT_FLUSH = 0x8004587D, struct.pack("I", 2)
_OPTIONS = "loop,noauto_da_alloc"  # as on XFS, a rename does not write the file's bytes first


def install(host: Host) -> None:
    options = f"-q -m 0 -E root_owner={UID}:{UID},lazy_itable_init=0"
    host.run_as_root(f"truncate -s {SIZE_BYTES} {IMAGE} && mkfs.ext4 {options} {IMAGE} && mkdir -p {PLACE}")
    attach(host)


def attach(host: Host) -> None:
    """Mount the disk after a boot. The boot gets a new id, by which servers know that unsynced bytes are gone."""
    boot_id = "/proc/sys/kernel/random/boot_id"
    host.run_as_root(
        f"mount -o {_OPTIONS} {IMAGE} {PLACE} && cat /proc/sys/kernel/random/uuid > /run/boot_id && "
        f"chmod 444 /run/boot_id && mount --bind /run/boot_id {boot_id}"
    )


def cut_power(host: Host) -> None:
    host.unplug()  # so that nobody hears of the disk's errors
    descriptor = os.open(host.root / PLACE[1:], os.O_RDONLY)
    try:
        fcntl.ioctl(descriptor, _SHUTDOWN, _WITHOUT_FLUSH)
    finally:
        os.close(descriptor)
    host.power_off()
