"""The types of the options that one method passes on to another, for editors and type checkers.

`AsyncFileSystem.open_file`, `create_file` and `append` declare and explain these options; a test keeps both equal.
A name cannot be both a parameter of a method and one of its options. So `mode`, which means something else to `open`,
and `if_file_id`, which `append` has itself, are added to the common options only where they are free.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING, Protocol, TypedDict

if TYPE_CHECKING:
    from pyalluxio.client.file_info import FileInfo, WorkerAddress
    from pyalluxio.client.policy import Policy
    from pyalluxio.wire.gen.block_worker_pb2 import CopyOf


class _Exporter(Protocol):
    def __buffer__(self, flags: int, /) -> memoryview: ...


class _Array(Protocol):
    """An array of NumPy, whose types do not show its buffer before Python 3.12."""

    @property
    def __array_interface__(self) -> object: ...


Buffer = _Exporter | _Array


class ReadArguments(TypedDict, total=False):
    """The options of `open_file`, and of `open` for reading."""

    read_type: str | None
    status: FileInfo | None
    is_checked: bool
    began_s: float | None


class InternalArguments(TypedDict, total=False):
    """The options of `create_file` for other parts of pyalluxio; see `_InternalOptions` in `path_calls.py`."""

    avoid: Collection[WorkerAddress]
    hidden: bool
    linked: bool
    deferred: bool
    renamed: bool
    umask: int
    default_mode: int | None
    source_mode: int | None
    copy_of: CopyOf | None
    weak: bool


class _CommonArguments(InternalArguments, total=False):
    write_type: str | None
    block_size_bytes: int | None
    recursive: bool
    overwrite: bool | None
    ttl_ms: int | None
    ttl_action: str | None
    replication_durable: int | None
    replication_min: int | None
    replication_max: int | None
    persistence_wait_ms: int | None
    xattr: Mapping[str, bytes] | None
    policy: Policy | None
    length_bytes: int | None
    expected_bytes: int | None


class AppendArguments(_CommonArguments, total=False):
    """The further options of `append`."""

    mode: int | None


class OpenWriteArguments(_CommonArguments, total=False):
    """The options of `open` for a new file."""

    if_file_id: int | None


class WriteArguments(AppendArguments, OpenWriteArguments):
    """The options of `create_file`, `write_bytes` and `write_many`."""


class OpenAppendArguments(OpenWriteArguments, total=False):
    """The options of `open` for appending. Such a file sets `mark` itself."""

    create: bool
    if_origin_id: int | None


class OpenArguments(ReadArguments, OpenAppendArguments, total=False):
    """The options of `open` in any mode."""

    encoding: str | None
    errors: str | None
    newline: str | None
