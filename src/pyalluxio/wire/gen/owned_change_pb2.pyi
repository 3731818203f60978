from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class RowUse(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    NO_ROW: _ClassVar[RowUse]
    UNOPENED: _ClassVar[RowUse]
    OPENED: _ClassVar[RowUse]

class Outcome(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    UNCHANGED: _ClassVar[Outcome]
    DONE: _ClassVar[Outcome]
    UNKNOWN: _ClassVar[Outcome]
NO_ROW: RowUse
UNOPENED: RowUse
OPENED: RowUse
UNCHANGED: Outcome
DONE: Outcome
UNKNOWN: Outcome

class Change(_message.Message):
    __slots__ = ("path", "number", "isDeletion", "isKey", "mayOverwrite", "mode", "lengthBytes", "digest", "user", "row", "hasLease", "outcome", "mayArriveLate", "mayEndFolder", "asksForSibling")
    PATH_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    ISDELETION_FIELD_NUMBER: _ClassVar[int]
    ISKEY_FIELD_NUMBER: _ClassVar[int]
    MAYOVERWRITE_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    LENGTHBYTES_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    ROW_FIELD_NUMBER: _ClassVar[int]
    HASLEASE_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    MAYARRIVELATE_FIELD_NUMBER: _ClassVar[int]
    MAYENDFOLDER_FIELD_NUMBER: _ClassVar[int]
    ASKSFORSIBLING_FIELD_NUMBER: _ClassVar[int]
    path: str
    number: int
    isDeletion: bool
    isKey: bool
    mayOverwrite: bool
    mode: int
    lengthBytes: int
    digest: str
    user: str
    row: RowUse
    hasLease: bool
    outcome: Outcome
    mayArriveLate: bool
    mayEndFolder: bool
    asksForSibling: bool
    def __init__(self, path: _Optional[str] = ..., number: _Optional[int] = ..., isDeletion: _Optional[bool] = ..., isKey: _Optional[bool] = ..., mayOverwrite: _Optional[bool] = ..., mode: _Optional[int] = ..., lengthBytes: _Optional[int] = ..., digest: _Optional[str] = ..., user: _Optional[str] = ..., row: _Optional[_Union[RowUse, str]] = ..., hasLease: _Optional[bool] = ..., outcome: _Optional[_Union[Outcome, str]] = ..., mayArriveLate: _Optional[bool] = ..., mayEndFolder: _Optional[bool] = ..., asksForSibling: _Optional[bool] = ...) -> None: ...

class ObjectChange(_message.Message):
    __slots__ = ("clusterId", "change", "data", "xattr", "isCached", "crc32c")
    class XattrEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: bytes
        def __init__(self, key: _Optional[str] = ..., value: _Optional[bytes] = ...) -> None: ...
    CLUSTERID_FIELD_NUMBER: _ClassVar[int]
    CHANGE_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    XATTR_FIELD_NUMBER: _ClassVar[int]
    ISCACHED_FIELD_NUMBER: _ClassVar[int]
    CRC32C_FIELD_NUMBER: _ClassVar[int]
    clusterId: str
    change: Change
    data: bytes
    xattr: _containers.ScalarMap[str, bytes]
    isCached: bool
    crc32c: int
    def __init__(self, clusterId: _Optional[str] = ..., change: _Optional[_Union[Change, _Mapping]] = ..., data: _Optional[bytes] = ..., xattr: _Optional[_Mapping[str, bytes]] = ..., isCached: _Optional[bool] = ..., crc32c: _Optional[int] = ...) -> None: ...

class ObjectChanged(_message.Message):
    __slots__ = ("outcome", "etag", "obstacle")
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    ETAG_FIELD_NUMBER: _ClassVar[int]
    OBSTACLE_FIELD_NUMBER: _ClassVar[int]
    outcome: Outcome
    etag: str
    obstacle: Verdict.Kind
    def __init__(self, outcome: _Optional[_Union[Outcome, str]] = ..., etag: _Optional[str] = ..., obstacle: _Optional[_Union[Verdict.Kind, str]] = ...) -> None: ...

class SourceRequest(_message.Message):
    __slots__ = ("clusterId", "path")
    CLUSTERID_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    clusterId: str
    path: str
    def __init__(self, clusterId: _Optional[str] = ..., path: _Optional[str] = ...) -> None: ...

class Source(_message.Message):
    __slots__ = ("data", "crc32c", "xattr")
    class XattrEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: bytes
        def __init__(self, key: _Optional[str] = ..., value: _Optional[bytes] = ...) -> None: ...
    DATA_FIELD_NUMBER: _ClassVar[int]
    CRC32C_FIELD_NUMBER: _ClassVar[int]
    XATTR_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    crc32c: int
    xattr: _containers.ScalarMap[str, bytes]
    def __init__(self, data: _Optional[bytes] = ..., crc32c: _Optional[int] = ..., xattr: _Optional[_Mapping[str, bytes]] = ...) -> None: ...

class Changes(_message.Message):
    __slots__ = ("holder", "changes")
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    holder: int
    changes: _containers.RepeatedCompositeFieldContainer[Change]
    def __init__(self, holder: _Optional[int] = ..., changes: _Optional[_Iterable[_Union[Change, _Mapping]]] = ...) -> None: ...

class Verdicts(_message.Message):
    __slots__ = ("verdicts",)
    VERDICTS_FIELD_NUMBER: _ClassVar[int]
    verdicts: _containers.RepeatedCompositeFieldContainer[Verdict]
    def __init__(self, verdicts: _Optional[_Iterable[_Union[Verdict, _Mapping]]] = ...) -> None: ...

class Verdict(_message.Message):
    __slots__ = ("kind", "listedHash")
    class Kind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        DECLINED: _ClassVar[Verdict.Kind]
        GRANTED: _ClassVar[Verdict.Kind]
        UNFIT_FOLDER: _ClassVar[Verdict.Kind]
        NEEDS_LEASE: _ClassVar[Verdict.Kind]
        NEEDS_PAGE: _ClassVar[Verdict.Kind]
        HEARD: _ClassVar[Verdict.Kind]
        NEEDS_FOLDER: _ClassVar[Verdict.Kind]
        HAS_SIBLING: _ClassVar[Verdict.Kind]
        LOCKED: _ClassVar[Verdict.Kind]
    DECLINED: Verdict.Kind
    GRANTED: Verdict.Kind
    UNFIT_FOLDER: Verdict.Kind
    NEEDS_LEASE: Verdict.Kind
    NEEDS_PAGE: Verdict.Kind
    HEARD: Verdict.Kind
    NEEDS_FOLDER: Verdict.Kind
    HAS_SIBLING: Verdict.Kind
    LOCKED: Verdict.Kind
    KIND_FIELD_NUMBER: _ClassVar[int]
    LISTEDHASH_FIELD_NUMBER: _ClassVar[int]
    kind: Verdict.Kind
    listedHash: str
    def __init__(self, kind: _Optional[_Union[Verdict.Kind, str]] = ..., listedHash: _Optional[str] = ...) -> None: ...
