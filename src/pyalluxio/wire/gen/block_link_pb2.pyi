from pyalluxio.wire.gen import block_worker_pb2 as _block_worker_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class StoreBlocksRequest(_message.Message):
    __slots__ = ("command", "blockIds", "length", "uploadFolderId", "receipts", "arePartsCached")
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    BLOCKIDS_FIELD_NUMBER: _ClassVar[int]
    LENGTH_FIELD_NUMBER: _ClassVar[int]
    UPLOADFOLDERID_FIELD_NUMBER: _ClassVar[int]
    RECEIPTS_FIELD_NUMBER: _ClassVar[int]
    AREPARTSCACHED_FIELD_NUMBER: _ClassVar[int]
    command: _block_worker_pb2.WriteRequestCommand
    blockIds: _containers.RepeatedScalarFieldContainer[int]
    length: int
    uploadFolderId: int
    receipts: _containers.RepeatedScalarFieldContainer[str]
    arePartsCached: bool
    def __init__(self, command: _Optional[_Union[_block_worker_pb2.WriteRequestCommand, _Mapping]] = ..., blockIds: _Optional[_Iterable[int]] = ..., length: _Optional[int] = ..., uploadFolderId: _Optional[int] = ..., receipts: _Optional[_Iterable[str]] = ..., arePartsCached: _Optional[bool] = ...) -> None: ...

class BeginPartsRequest(_message.Message):
    __slots__ = ("uploadFolderId", "mountId", "ufsPath")
    UPLOADFOLDERID_FIELD_NUMBER: _ClassVar[int]
    MOUNTID_FIELD_NUMBER: _ClassVar[int]
    UFSPATH_FIELD_NUMBER: _ClassVar[int]
    uploadFolderId: int
    mountId: int
    ufsPath: str
    def __init__(self, uploadFolderId: _Optional[int] = ..., mountId: _Optional[int] = ..., ufsPath: _Optional[str] = ...) -> None: ...

class BeginPartsResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class LinkBlockRequest(_message.Message):
    __slots__ = ("id", "sourceId", "length")
    ID_FIELD_NUMBER: _ClassVar[int]
    SOURCEID_FIELD_NUMBER: _ClassVar[int]
    LENGTH_FIELD_NUMBER: _ClassVar[int]
    id: int
    sourceId: int
    length: int
    def __init__(self, id: _Optional[int] = ..., sourceId: _Optional[int] = ..., length: _Optional[int] = ...) -> None: ...

class LinkBlockResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ExtendBlocksRequest(_message.Message):
    __slots__ = ("fileId", "sourceFileId", "sourceLength", "blockBytes", "data", "crc32c")
    FILEID_FIELD_NUMBER: _ClassVar[int]
    SOURCEFILEID_FIELD_NUMBER: _ClassVar[int]
    SOURCELENGTH_FIELD_NUMBER: _ClassVar[int]
    BLOCKBYTES_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    CRC32C_FIELD_NUMBER: _ClassVar[int]
    fileId: int
    sourceFileId: int
    sourceLength: int
    blockBytes: int
    data: bytes
    crc32c: int
    def __init__(self, fileId: _Optional[int] = ..., sourceFileId: _Optional[int] = ..., sourceLength: _Optional[int] = ..., blockBytes: _Optional[int] = ..., data: _Optional[bytes] = ..., crc32c: _Optional[int] = ...) -> None: ...

class ExtendBlocksResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...
