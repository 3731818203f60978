from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

class Quorum(_message.Message):
    __slots__ = ("recovered_ms", "is_leader", "masters", "former_masters")
    RECOVERED_MS_FIELD_NUMBER: _ClassVar[int]
    IS_LEADER_FIELD_NUMBER: _ClassVar[int]
    MASTERS_FIELD_NUMBER: _ClassVar[int]
    FORMER_MASTERS_FIELD_NUMBER: _ClassVar[int]
    recovered_ms: int
    is_leader: bool
    masters: _containers.RepeatedScalarFieldContainer[str]
    former_masters: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, recovered_ms: _Optional[int] = ..., is_leader: _Optional[bool] = ..., masters: _Optional[_Iterable[str]] = ..., former_masters: _Optional[_Iterable[str]] = ...) -> None: ...
