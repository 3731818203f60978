from pyalluxio.wire.gen import block_worker_pb2 as _block_worker_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class PutBlockRequest(_message.Message):
    __slots__ = ("id", "tier", "mediumType", "data", "isLocal", "isWrittenThrough", "crc32c", "grant")
    ID_FIELD_NUMBER: _ClassVar[int]
    TIER_FIELD_NUMBER: _ClassVar[int]
    MEDIUMTYPE_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    ISLOCAL_FIELD_NUMBER: _ClassVar[int]
    ISWRITTENTHROUGH_FIELD_NUMBER: _ClassVar[int]
    CRC32C_FIELD_NUMBER: _ClassVar[int]
    GRANT_FIELD_NUMBER: _ClassVar[int]
    id: int
    tier: int
    mediumType: str
    data: bytes
    isLocal: bool
    isWrittenThrough: bool
    crc32c: int
    grant: bytes
    def __init__(self, id: _Optional[int] = ..., tier: _Optional[int] = ..., mediumType: _Optional[str] = ..., data: _Optional[bytes] = ..., isLocal: _Optional[bool] = ..., isWrittenThrough: _Optional[bool] = ..., crc32c: _Optional[int] = ..., grant: _Optional[bytes] = ...) -> None: ...

class PutBlockResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class PutFileRequest(_message.Message):
    __slots__ = ("command", "data", "crc32c", "block")
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    CRC32C_FIELD_NUMBER: _ClassVar[int]
    BLOCK_FIELD_NUMBER: _ClassVar[int]
    command: _block_worker_pb2.WriteRequestCommand
    data: bytes
    crc32c: int
    block: PutBlockRequest
    def __init__(self, command: _Optional[_Union[_block_worker_pb2.WriteRequestCommand, _Mapping]] = ..., data: _Optional[bytes] = ..., crc32c: _Optional[int] = ..., block: _Optional[_Union[PutBlockRequest, _Mapping]] = ...) -> None: ...

class BlockRanges(_message.Message):
    __slots__ = ("blocks", "intoCache")
    BLOCKS_FIELD_NUMBER: _ClassVar[int]
    INTOCACHE_FIELD_NUMBER: _ClassVar[int]
    blocks: _containers.RepeatedCompositeFieldContainer[_block_worker_pb2.ReadRequest]
    intoCache: bool
    def __init__(self, blocks: _Optional[_Iterable[_Union[_block_worker_pb2.ReadRequest, _Mapping]]] = ..., intoCache: _Optional[bool] = ...) -> None: ...

class FetchAheadResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...
