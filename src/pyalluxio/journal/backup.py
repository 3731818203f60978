"""The file format of backups, which is that of 2.9: one gzip stream of journal entries, each preceded by its length.

    gzip( varint length | JournalEntry without a number, length bytes | varint length | JournalEntry | … )

There is no header, footer or count. Damage is detected by gzip's own trailer, with the checksum and length of the
content: a backup is only used after it was read once up to there.

Rule 1: reading and writing work in parts; a namespace never has to fit into memory.
"""

from __future__ import annotations

import zlib
from collections.abc import Callable, Iterator
from typing import BinaryIO

from msgspec import Struct, field

from pyalluxio.errors import DataLoss, JournalCorrupt
from pyalluxio.journal import codec
from pyalluxio.journal.entries import (
    AddMountPointEntry,
    BlockInfoEntry,
    CertificateRevokedEntry,
    ClusterInfoEntry,
    Entry,
    InodeDirectoryEntry,
    InodeFileEntry,
    TokenEntry,
)
from pyalluxio.ufs.left_out_keys import advice_on_keys
from pyalluxio.wire.blocks.frames import read_varint, varint

PART_BYTES = 256 << 10
# The journal does not accept larger entries either, so a larger number is not a length.
ENTRY_BYTES_MAX = 64 << 20
_GZIP = 16 + zlib.MAX_WBITS  # zlib's parameter for a gzip stream


class BackupWriter:
    """Converts entries to the bytes of a backup, which are passed to `write` in parts."""

    def __init__(self, write: Callable[[bytes], object]) -> None:
        self._write = write
        self._compressor = zlib.compressobj(wbits=_GZIP)
        self._waiting: list[bytes] = []
        self._waiting_bytes = 0
        self.entry_count = 0

    def add(self, entry: Entry) -> None:
        """Append an entry."""
        data = codec.encode(entry)
        self._waiting += (varint(len(data)), data)
        self._waiting_bytes += len(data)
        self.entry_count += 1
        if self._waiting_bytes >= PART_BYTES:
            self._compress()

    def finish(self) -> None:
        """Write the remaining data and the trailer, without which the file is invalid."""
        self._compress()
        self._write(self._compressor.flush())

    def _compress(self) -> None:
        data = self._compressor.compress(b"".join(self._waiting))
        self._waiting.clear()
        self._waiting_bytes = 0
        if data:
            self._write(data)


def entries_of(file: BinaryIO, name: object) -> Iterator[tuple[Entry, int]]:
    """Yield each entry of a backup and its size in bytes; the last one only if the file is complete.

    name   the file's name in error messages

    Raises:   DataLoss: it is not a backup, incomplete, or damaged; entries yielded before may be wrong, too.
    """
    waiting, count = b"", 0
    for part in _unpacked(file, name):
        data = waiting + part if waiting else part
        at = 0
        while (read := read_varint(data, at)) is not None:
            length, begin = read
            if length > ENTRY_BYTES_MAX:
                raise DataLoss(f"{name} is not a backup: its entry {count + 1:,} claims to have {length} bytes.")
            if begin + length > len(data):
                break
            try:
                _, entry = codec.decode(data[begin : begin + length])
            except JournalCorrupt as error:
                raise DataLoss(f"Entry {count + 1:,} of the backup {name} cannot be read: {error}") from error
            count += 1
            at = begin + length
            yield entry, length
        waiting = data[at:]
    if waiting:
        raise DataLoss(f"{name} ends within entry {count + 1:,}: it is not the whole backup. Use another copy.")
    if not count:
        raise DataLoss(f"{name} has no entries: it is not a backup of a namespace.")


def _unpacked(file: BinaryIO, name: object) -> Iterator[bytes]:
    """Yield the decompressed data in parts, and verify gzip's checksum and length at the end."""
    unpacker = zlib.decompressobj(wbits=_GZIP)
    is_begun = False
    try:
        while packed := file.read(PART_BYTES):
            while packed:
                is_begun = True
                # Bounded: a part may unpack to a thousand times its size.
                if data := unpacker.decompress(packed, PART_BYTES):
                    yield data
                packed = unpacker.unconsumed_tail
                if unpacker.eof:
                    # Another gzip stream may follow and continue the content.
                    packed, unpacker, is_begun = unpacker.unused_data, zlib.decompressobj(wbits=_GZIP), False
    except zlib.error as error:
        raise DataLoss(f"{name} is damaged, or not a backup ({error}). Use another copy.") from error
    if is_begun:
        raise DataLoss(f"{name} ends too early: it is not the whole backup. Use another copy.")


class Summary(Struct):
    """The content of a complete backup; `root_owner` is "" if it has none.

    missing_keys  for each storage whose keys were left out, how it gets them again
    """

    entry_count: int = 0
    file_count: int = 0
    directory_count: int = 0
    block_count: int = 0
    mount_count: int = 0
    cluster_id: str = ""
    root_owner: str = ""
    mount_uris: list[str] = field(default_factory=list)
    missing_keys: list[str] = field(default_factory=list)
    tokens: list[TokenEntry] = field(default_factory=list)
    revoked_serials: set[str] = field(default_factory=set)


def inspect(file: BinaryIO, name: object) -> Summary:
    """Read a whole backup and return a summary.

    Raises:   DataLoss: it is not a backup, is incomplete or damaged, or has no root directory.
    """
    found = Summary()
    has_root = False
    for entry, _ in entries_of(file, name):
        found.entry_count += 1
        match entry:
            case InodeFileEntry():
                found.file_count += 1
            case InodeDirectoryEntry():
                found.directory_count += 1
                if not entry.name:
                    has_root = True
                    found.root_owner = (entry.acl.owning_user if entry.acl else entry.owner) or ""
            case BlockInfoEntry():
                found.block_count += 1
            case AddMountPointEntry():
                found.mount_count += 1
                found.mount_uris.append(entry.ufs_path)
                if advice := advice_on_keys(entry.alluxio_path, entry):
                    found.missing_keys.append(advice)
            case TokenEntry():
                found.tokens.append(entry)
            case CertificateRevokedEntry():
                found.revoked_serials.add(entry.serial)
            case ClusterInfoEntry():
                found.cluster_id = entry.cluster_id
    if not has_root:
        raise DataLoss(f"{name} has no root directory: it is not a backup of a namespace. Use another copy.")
    return found
