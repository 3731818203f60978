from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

class SessionEntry(_message.Message):
    __slots__ = ("id", "epoch", "user", "client", "sequence", "lock_count", "has_ended")
    ID_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    CLIENT_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    LOCK_COUNT_FIELD_NUMBER: _ClassVar[int]
    HAS_ENDED_FIELD_NUMBER: _ClassVar[int]
    id: int
    epoch: int
    user: str
    client: str
    sequence: int
    lock_count: int
    has_ended: bool
    def __init__(self, id: _Optional[int] = ..., epoch: _Optional[int] = ..., user: _Optional[str] = ..., client: _Optional[str] = ..., sequence: _Optional[int] = ..., lock_count: _Optional[int] = ..., has_ended: _Optional[bool] = ...) -> None: ...

class LockEntry(_message.Message):
    __slots__ = ("epoch", "path", "owner", "is_flock", "ranges")
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    IS_FLOCK_FIELD_NUMBER: _ClassVar[int]
    RANGES_FIELD_NUMBER: _ClassVar[int]
    epoch: int
    path: str
    owner: str
    is_flock: bool
    ranges: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, epoch: _Optional[int] = ..., path: _Optional[str] = ..., owner: _Optional[str] = ..., is_flock: _Optional[bool] = ..., ranges: _Optional[_Iterable[int]] = ...) -> None: ...

class WriterEntry(_message.Message):
    __slots__ = ("file_id", "session_id", "user", "client", "epoch", "is_silent", "own_name", "own_ttl_ms", "own_ttl_action")
    FILE_ID_FIELD_NUMBER: _ClassVar[int]
    SESSION_ID_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    CLIENT_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    IS_SILENT_FIELD_NUMBER: _ClassVar[int]
    OWN_NAME_FIELD_NUMBER: _ClassVar[int]
    OWN_TTL_MS_FIELD_NUMBER: _ClassVar[int]
    OWN_TTL_ACTION_FIELD_NUMBER: _ClassVar[int]
    file_id: int
    session_id: int
    user: str
    client: str
    epoch: int
    is_silent: bool
    own_name: str
    own_ttl_ms: int
    own_ttl_action: int
    def __init__(self, file_id: _Optional[int] = ..., session_id: _Optional[int] = ..., user: _Optional[str] = ..., client: _Optional[str] = ..., epoch: _Optional[int] = ..., is_silent: _Optional[bool] = ..., own_name: _Optional[str] = ..., own_ttl_ms: _Optional[int] = ..., own_ttl_action: _Optional[int] = ...) -> None: ...
