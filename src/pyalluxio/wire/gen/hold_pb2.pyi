from pyalluxio.wire.gen import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class GetDeletedFileRequest(_message.Message):
    __slots__ = ("fileId",)
    FILEID_FIELD_NUMBER: _ClassVar[int]
    fileId: int
    def __init__(self, fileId: _Optional[int] = ...) -> None: ...

class GetDeletedFileResponse(_message.Message):
    __slots__ = ("lengthBytes", "blockBytes", "blocks")
    LENGTHBYTES_FIELD_NUMBER: _ClassVar[int]
    BLOCKBYTES_FIELD_NUMBER: _ClassVar[int]
    BLOCKS_FIELD_NUMBER: _ClassVar[int]
    lengthBytes: int
    blockBytes: int
    blocks: _containers.RepeatedCompositeFieldContainer[_common_pb2.BlockInfo]
    def __init__(self, lengthBytes: _Optional[int] = ..., blockBytes: _Optional[int] = ..., blocks: _Optional[_Iterable[_Union[_common_pb2.BlockInfo, _Mapping]]] = ...) -> None: ...
