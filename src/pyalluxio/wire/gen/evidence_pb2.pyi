from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Evidence(_message.Message):
    __slots__ = ("path", "ageS", "descendants", "after", "upto", "version")
    PATH_FIELD_NUMBER: _ClassVar[int]
    AGES_FIELD_NUMBER: _ClassVar[int]
    DESCENDANTS_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    UPTO_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    path: str
    ageS: float
    descendants: int
    after: str
    upto: str
    version: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, path: _Optional[str] = ..., ageS: _Optional[float] = ..., descendants: _Optional[int] = ..., after: _Optional[str] = ..., upto: _Optional[str] = ..., version: _Optional[_Iterable[int]] = ...) -> None: ...

class EvidenceBatch(_message.Message):
    __slots__ = ("pieces", "position", "hasMore")
    PIECES_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    HASMORE_FIELD_NUMBER: _ClassVar[int]
    pieces: _containers.RepeatedCompositeFieldContainer[Evidence]
    position: int
    hasMore: bool
    def __init__(self, pieces: _Optional[_Iterable[_Union[Evidence, _Mapping]]] = ..., position: _Optional[int] = ..., hasMore: _Optional[bool] = ...) -> None: ...
