from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Session(_message.Message):
    __slots__ = ("id", "client", "epoch")
    ID_FIELD_NUMBER: _ClassVar[int]
    CLIENT_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    id: int
    client: str
    epoch: int
    def __init__(self, id: _Optional[int] = ..., client: _Optional[str] = ..., epoch: _Optional[int] = ...) -> None: ...

class Lock(_message.Message):
    __slots__ = ("path", "owner", "ranges", "isFlock")
    PATH_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    RANGES_FIELD_NUMBER: _ClassVar[int]
    ISFLOCK_FIELD_NUMBER: _ClassVar[int]
    path: str
    owner: str
    ranges: _containers.RepeatedScalarFieldContainer[int]
    isFlock: bool
    def __init__(self, path: _Optional[str] = ..., owner: _Optional[str] = ..., ranges: _Optional[_Iterable[int]] = ..., isFlock: _Optional[bool] = ...) -> None: ...

class RenewSessionRequest(_message.Message):
    __slots__ = ("session", "writtenFileIds", "heldFileIds")
    SESSION_FIELD_NUMBER: _ClassVar[int]
    WRITTENFILEIDS_FIELD_NUMBER: _ClassVar[int]
    HELDFILEIDS_FIELD_NUMBER: _ClassVar[int]
    session: Session
    writtenFileIds: _containers.RepeatedScalarFieldContainer[int]
    heldFileIds: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, session: _Optional[_Union[Session, _Mapping]] = ..., writtenFileIds: _Optional[_Iterable[int]] = ..., heldFileIds: _Optional[_Iterable[int]] = ...) -> None: ...

class RenewSessionResponse(_message.Message):
    __slots__ = ("epoch", "renewalMs")
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    RENEWALMS_FIELD_NUMBER: _ClassVar[int]
    epoch: int
    renewalMs: int
    def __init__(self, epoch: _Optional[int] = ..., renewalMs: _Optional[int] = ...) -> None: ...

class OpenSessionRequest(_message.Message):
    __slots__ = ("session",)
    SESSION_FIELD_NUMBER: _ClassVar[int]
    session: Session
    def __init__(self, session: _Optional[_Union[Session, _Mapping]] = ...) -> None: ...

class OpenSessionResponse(_message.Message):
    __slots__ = ("epoch", "renewalMs", "sequence", "locks")
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    RENEWALMS_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    LOCKS_FIELD_NUMBER: _ClassVar[int]
    epoch: int
    renewalMs: int
    sequence: int
    locks: _containers.RepeatedCompositeFieldContainer[Lock]
    def __init__(self, epoch: _Optional[int] = ..., renewalMs: _Optional[int] = ..., sequence: _Optional[int] = ..., locks: _Optional[_Iterable[_Union[Lock, _Mapping]]] = ...) -> None: ...

class SetLockRequest(_message.Message):
    __slots__ = ("session", "sequence", "lock", "waits", "isTest")
    SESSION_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    LOCK_FIELD_NUMBER: _ClassVar[int]
    WAITS_FIELD_NUMBER: _ClassVar[int]
    ISTEST_FIELD_NUMBER: _ClassVar[int]
    session: Session
    sequence: int
    lock: Lock
    waits: bool
    isTest: bool
    def __init__(self, session: _Optional[_Union[Session, _Mapping]] = ..., sequence: _Optional[int] = ..., lock: _Optional[_Union[Lock, _Mapping]] = ..., waits: _Optional[bool] = ..., isTest: _Optional[bool] = ...) -> None: ...

class SetLockResponse(_message.Message):
    __slots__ = ("outcome", "sequence", "conflict", "quietMs")
    class Outcome(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        DONE: _ClassVar[SetLockResponse.Outcome]
        CONFLICT: _ClassVar[SetLockResponse.Outcome]
        OVERTAKEN: _ClassVar[SetLockResponse.Outcome]
        EPOCH_ENDED: _ClassVar[SetLockResponse.Outcome]
    DONE: SetLockResponse.Outcome
    CONFLICT: SetLockResponse.Outcome
    OVERTAKEN: SetLockResponse.Outcome
    EPOCH_ENDED: SetLockResponse.Outcome
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    CONFLICT_FIELD_NUMBER: _ClassVar[int]
    QUIETMS_FIELD_NUMBER: _ClassVar[int]
    outcome: SetLockResponse.Outcome
    sequence: int
    conflict: _containers.RepeatedScalarFieldContainer[int]
    quietMs: int
    def __init__(self, outcome: _Optional[_Union[SetLockResponse.Outcome, str]] = ..., sequence: _Optional[int] = ..., conflict: _Optional[_Iterable[int]] = ..., quietMs: _Optional[int] = ...) -> None: ...

class EndSessionsRequest(_message.Message):
    __slots__ = ("client",)
    CLIENT_FIELD_NUMBER: _ClassVar[int]
    client: str
    def __init__(self, client: _Optional[str] = ...) -> None: ...

class EndSessionsResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...
