from pyalluxio.wire.gen import block_worker_pb2 as _block_worker_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class StoreBlocksRequest(_message.Message):
    __slots__ = ("command", "blockIds", "length", "headStart")
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    BLOCKIDS_FIELD_NUMBER: _ClassVar[int]
    LENGTH_FIELD_NUMBER: _ClassVar[int]
    HEADSTART_FIELD_NUMBER: _ClassVar[int]
    command: _block_worker_pb2.WriteRequestCommand
    blockIds: _containers.RepeatedScalarFieldContainer[int]
    length: int
    headStart: int
    def __init__(self, command: _Optional[_Union[_block_worker_pb2.WriteRequestCommand, _Mapping]] = ..., blockIds: _Optional[_Iterable[int]] = ..., length: _Optional[int] = ..., headStart: _Optional[int] = ...) -> None: ...

class StoreAheadRequest(_message.Message):
    __slots__ = ("headStart", "mountId", "ufsPath", "replacesFile", "number", "blockIds", "xattr")
    class XattrEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: bytes
        def __init__(self, key: _Optional[str] = ..., value: _Optional[bytes] = ...) -> None: ...
    HEADSTART_FIELD_NUMBER: _ClassVar[int]
    MOUNTID_FIELD_NUMBER: _ClassVar[int]
    UFSPATH_FIELD_NUMBER: _ClassVar[int]
    REPLACESFILE_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    BLOCKIDS_FIELD_NUMBER: _ClassVar[int]
    XATTR_FIELD_NUMBER: _ClassVar[int]
    headStart: int
    mountId: int
    ufsPath: str
    replacesFile: bool
    number: int
    blockIds: _containers.RepeatedScalarFieldContainer[int]
    xattr: _containers.ScalarMap[str, bytes]
    def __init__(self, headStart: _Optional[int] = ..., mountId: _Optional[int] = ..., ufsPath: _Optional[str] = ..., replacesFile: _Optional[bool] = ..., number: _Optional[int] = ..., blockIds: _Optional[_Iterable[int]] = ..., xattr: _Optional[_Mapping[str, bytes]] = ...) -> None: ...

class DropHeadStartRequest(_message.Message):
    __slots__ = ("headStart",)
    HEADSTART_FIELD_NUMBER: _ClassVar[int]
    headStart: int
    def __init__(self, headStart: _Optional[int] = ...) -> None: ...

class HeadStartResponse(_message.Message):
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
