from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

class FallbackTerms(_message.Message):
    __slots__ = ("mirrors", "isOpenToAll", "superuser")
    class MirrorsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    MIRRORS_FIELD_NUMBER: _ClassVar[int]
    ISOPENTOALL_FIELD_NUMBER: _ClassVar[int]
    SUPERUSER_FIELD_NUMBER: _ClassVar[int]
    mirrors: _containers.ScalarMap[str, str]
    isOpenToAll: bool
    superuser: str
    def __init__(self, mirrors: _Optional[_Mapping[str, str]] = ..., isOpenToAll: _Optional[bool] = ..., superuser: _Optional[str] = ...) -> None: ...
