from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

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
