from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Holder(_message.Message):
    __slots__ = ("kind", "name")
    class Kind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        USER: _ClassVar[Holder.Kind]
        FOLDER: _ClassVar[Holder.Kind]
        DEFAULT: _ClassVar[Holder.Kind]
    USER: Holder.Kind
    FOLDER: Holder.Kind
    DEFAULT: Holder.Kind
    KIND_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    kind: Holder.Kind
    name: str
    def __init__(self, kind: _Optional[_Union[Holder.Kind, str]] = ..., name: _Optional[str] = ...) -> None: ...

class Quota(_message.Message):
    __slots__ = ("holder", "cachedBytes", "pinnedBytes", "priority", "ufsPaths")
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    CACHEDBYTES_FIELD_NUMBER: _ClassVar[int]
    PINNEDBYTES_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    UFSPATHS_FIELD_NUMBER: _ClassVar[int]
    holder: Holder
    cachedBytes: int
    pinnedBytes: int
    priority: str
    ufsPaths: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, holder: _Optional[_Union[Holder, _Mapping]] = ..., cachedBytes: _Optional[int] = ..., pinnedBytes: _Optional[int] = ..., priority: _Optional[str] = ..., ufsPaths: _Optional[_Iterable[str]] = ...) -> None: ...

class SetQuotaRequest(_message.Message):
    __slots__ = ("quota",)
    QUOTA_FIELD_NUMBER: _ClassVar[int]
    quota: Quota
    def __init__(self, quota: _Optional[_Union[Quota, _Mapping]] = ...) -> None: ...

class ListQuotasRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class Usage(_message.Message):
    __slots__ = ("holder", "cachedBytes", "unevictableBytes")
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    CACHEDBYTES_FIELD_NUMBER: _ClassVar[int]
    UNEVICTABLEBYTES_FIELD_NUMBER: _ClassVar[int]
    holder: Holder
    cachedBytes: int
    unevictableBytes: int
    def __init__(self, holder: _Optional[_Union[Holder, _Mapping]] = ..., cachedBytes: _Optional[int] = ..., unevictableBytes: _Optional[int] = ...) -> None: ...

class QuotaRow(_message.Message):
    __slots__ = ("quota", "isSet", "cachedBytes", "unevictableBytes", "pinnedBytes", "pinnedBytesMax")
    QUOTA_FIELD_NUMBER: _ClassVar[int]
    ISSET_FIELD_NUMBER: _ClassVar[int]
    CACHEDBYTES_FIELD_NUMBER: _ClassVar[int]
    UNEVICTABLEBYTES_FIELD_NUMBER: _ClassVar[int]
    PINNEDBYTES_FIELD_NUMBER: _ClassVar[int]
    PINNEDBYTESMAX_FIELD_NUMBER: _ClassVar[int]
    quota: Quota
    isSet: bool
    cachedBytes: int
    unevictableBytes: int
    pinnedBytes: int
    pinnedBytesMax: int
    def __init__(self, quota: _Optional[_Union[Quota, _Mapping]] = ..., isSet: _Optional[bool] = ..., cachedBytes: _Optional[int] = ..., unevictableBytes: _Optional[int] = ..., pinnedBytes: _Optional[int] = ..., pinnedBytesMax: _Optional[int] = ...) -> None: ...

class QuotaReport(_message.Message):
    __slots__ = ("isOn", "capacityBytes", "pinnedBytes", "pinnedBytesMax", "refusedPins", "rows")
    ISON_FIELD_NUMBER: _ClassVar[int]
    CAPACITYBYTES_FIELD_NUMBER: _ClassVar[int]
    PINNEDBYTES_FIELD_NUMBER: _ClassVar[int]
    PINNEDBYTESMAX_FIELD_NUMBER: _ClassVar[int]
    REFUSEDPINS_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    isOn: bool
    capacityBytes: int
    pinnedBytes: int
    pinnedBytesMax: int
    refusedPins: int
    rows: _containers.RepeatedCompositeFieldContainer[QuotaRow]
    def __init__(self, isOn: _Optional[bool] = ..., capacityBytes: _Optional[int] = ..., pinnedBytes: _Optional[int] = ..., pinnedBytesMax: _Optional[int] = ..., refusedPins: _Optional[int] = ..., rows: _Optional[_Iterable[_Union[QuotaRow, _Mapping]]] = ...) -> None: ...

class SyncSharesRequest(_message.Message):
    __slots__ = ("workerId", "tableId", "placesId", "movedCount", "hasUsage", "usage", "askedFileIds")
    WORKERID_FIELD_NUMBER: _ClassVar[int]
    TABLEID_FIELD_NUMBER: _ClassVar[int]
    PLACESID_FIELD_NUMBER: _ClassVar[int]
    MOVEDCOUNT_FIELD_NUMBER: _ClassVar[int]
    HASUSAGE_FIELD_NUMBER: _ClassVar[int]
    USAGE_FIELD_NUMBER: _ClassVar[int]
    ASKEDFILEIDS_FIELD_NUMBER: _ClassVar[int]
    workerId: int
    tableId: int
    placesId: int
    movedCount: int
    hasUsage: bool
    usage: _containers.RepeatedCompositeFieldContainer[Usage]
    askedFileIds: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, workerId: _Optional[int] = ..., tableId: _Optional[int] = ..., placesId: _Optional[int] = ..., movedCount: _Optional[int] = ..., hasUsage: _Optional[bool] = ..., usage: _Optional[_Iterable[_Union[Usage, _Mapping]]] = ..., askedFileIds: _Optional[_Iterable[int]] = ...) -> None: ...

class FilePlace(_message.Message):
    __slots__ = ("fileId", "folder", "user", "isPinned")
    FILEID_FIELD_NUMBER: _ClassVar[int]
    FOLDER_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    ISPINNED_FIELD_NUMBER: _ClassVar[int]
    fileId: int
    folder: str
    user: str
    isPinned: bool
    def __init__(self, fileId: _Optional[int] = ..., folder: _Optional[str] = ..., user: _Optional[str] = ..., isPinned: _Optional[bool] = ...) -> None: ...

class SyncSharesResponse(_message.Message):
    __slots__ = ("tableId", "quotas", "capacityBytes", "unevictableFraction", "userUnevictableFraction", "placesId", "movedCount", "movedFileIds", "wantsUsage", "answeredCount", "places", "mark")
    TABLEID_FIELD_NUMBER: _ClassVar[int]
    QUOTAS_FIELD_NUMBER: _ClassVar[int]
    CAPACITYBYTES_FIELD_NUMBER: _ClassVar[int]
    UNEVICTABLEFRACTION_FIELD_NUMBER: _ClassVar[int]
    USERUNEVICTABLEFRACTION_FIELD_NUMBER: _ClassVar[int]
    PLACESID_FIELD_NUMBER: _ClassVar[int]
    MOVEDCOUNT_FIELD_NUMBER: _ClassVar[int]
    MOVEDFILEIDS_FIELD_NUMBER: _ClassVar[int]
    WANTSUSAGE_FIELD_NUMBER: _ClassVar[int]
    ANSWEREDCOUNT_FIELD_NUMBER: _ClassVar[int]
    PLACES_FIELD_NUMBER: _ClassVar[int]
    MARK_FIELD_NUMBER: _ClassVar[int]
    tableId: int
    quotas: _containers.RepeatedCompositeFieldContainer[Quota]
    capacityBytes: int
    unevictableFraction: float
    userUnevictableFraction: float
    placesId: int
    movedCount: int
    movedFileIds: _containers.RepeatedScalarFieldContainer[int]
    wantsUsage: bool
    answeredCount: int
    places: _containers.RepeatedCompositeFieldContainer[FilePlace]
    mark: int
    def __init__(self, tableId: _Optional[int] = ..., quotas: _Optional[_Iterable[_Union[Quota, _Mapping]]] = ..., capacityBytes: _Optional[int] = ..., unevictableFraction: _Optional[float] = ..., userUnevictableFraction: _Optional[float] = ..., placesId: _Optional[int] = ..., movedCount: _Optional[int] = ..., movedFileIds: _Optional[_Iterable[int]] = ..., wantsUsage: _Optional[bool] = ..., answeredCount: _Optional[int] = ..., places: _Optional[_Iterable[_Union[FilePlace, _Mapping]]] = ..., mark: _Optional[int] = ...) -> None: ...
