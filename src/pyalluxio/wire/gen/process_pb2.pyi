from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class LogLevelRequest(_message.Message):
    __slots__ = ("logger", "level")
    LOGGER_FIELD_NUMBER: _ClassVar[int]
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    logger: str
    level: str
    def __init__(self, logger: _Optional[str] = ..., level: _Optional[str] = ...) -> None: ...

class LogLevelResponse(_message.Message):
    __slots__ = ("logger", "level")
    LOGGER_FIELD_NUMBER: _ClassVar[int]
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    logger: str
    level: str
    def __init__(self, logger: _Optional[str] = ..., level: _Optional[str] = ...) -> None: ...

class CollectRequest(_message.Message):
    __slots__ = ("parts", "since", "until", "includedLogs", "excludedLogs", "additionalLogs")
    PARTS_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    INCLUDEDLOGS_FIELD_NUMBER: _ClassVar[int]
    EXCLUDEDLOGS_FIELD_NUMBER: _ClassVar[int]
    ADDITIONALLOGS_FIELD_NUMBER: _ClassVar[int]
    parts: _containers.RepeatedScalarFieldContainer[str]
    since: str
    until: str
    includedLogs: _containers.RepeatedScalarFieldContainer[str]
    excludedLogs: _containers.RepeatedScalarFieldContainer[str]
    additionalLogs: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, parts: _Optional[_Iterable[str]] = ..., since: _Optional[str] = ..., until: _Optional[str] = ..., includedLogs: _Optional[_Iterable[str]] = ..., excludedLogs: _Optional[_Iterable[str]] = ..., additionalLogs: _Optional[_Iterable[str]] = ...) -> None: ...

class CollectedPiece(_message.Message):
    __slots__ = ("name", "data")
    NAME_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    name: str
    data: bytes
    def __init__(self, name: _Optional[str] = ..., data: _Optional[bytes] = ...) -> None: ...

class Connections(_message.Message):
    __slots__ = ("connections",)
    class Connection(_message.Message):
        __slots__ = ("caller", "caller_port", "server", "server_port")
        CALLER_FIELD_NUMBER: _ClassVar[int]
        CALLER_PORT_FIELD_NUMBER: _ClassVar[int]
        SERVER_FIELD_NUMBER: _ClassVar[int]
        SERVER_PORT_FIELD_NUMBER: _ClassVar[int]
        caller: str
        caller_port: int
        server: str
        server_port: int
        def __init__(self, caller: _Optional[str] = ..., caller_port: _Optional[int] = ..., server: _Optional[str] = ..., server_port: _Optional[int] = ...) -> None: ...
    CONNECTIONS_FIELD_NUMBER: _ClassVar[int]
    connections: _containers.RepeatedCompositeFieldContainer[Connections.Connection]
    def __init__(self, connections: _Optional[_Iterable[_Union[Connections.Connection, _Mapping]]] = ...) -> None: ...

class CallerIdentity(_message.Message):
    __slots__ = ("is_own_user",)
    IS_OWN_USER_FIELD_NUMBER: _ClassVar[int]
    is_own_user: bool
    def __init__(self, is_own_user: _Optional[bool] = ...) -> None: ...
