from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

class LeaseEntry(_message.Message):
    __slots__ = ("holder", "path", "is_held")
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    IS_HELD_FIELD_NUMBER: _ClassVar[int]
    holder: int
    path: str
    is_held: bool
    def __init__(self, holder: _Optional[int] = ..., path: _Optional[str] = ..., is_held: _Optional[bool] = ...) -> None: ...
