from pyalluxio.wire.gen import problems_pb2 as _problems_pb2
from pyalluxio.wire.gen import quota_pb2 as _quota_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class FileBytes(_message.Message):
    __slots__ = ("user", "kind", "fileIds", "counts", "folders")
    USER_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    FILEIDS_FIELD_NUMBER: _ClassVar[int]
    COUNTS_FIELD_NUMBER: _ClassVar[int]
    FOLDERS_FIELD_NUMBER: _ClassVar[int]
    user: str
    kind: int
    fileIds: _containers.RepeatedScalarFieldContainer[int]
    counts: _containers.RepeatedScalarFieldContainer[int]
    folders: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, user: _Optional[str] = ..., kind: _Optional[int] = ..., fileIds: _Optional[_Iterable[int]] = ..., counts: _Optional[_Iterable[int]] = ..., folders: _Optional[_Iterable[str]] = ...) -> None: ...

class OwnedBlocks(_message.Message):
    __slots__ = ("blockCount", "cachedBytes", "changeCount")
    BLOCKCOUNT_FIELD_NUMBER: _ClassVar[int]
    CACHEDBYTES_FIELD_NUMBER: _ClassVar[int]
    CHANGECOUNT_FIELD_NUMBER: _ClassVar[int]
    blockCount: int
    cachedBytes: int
    changeCount: int
    def __init__(self, blockCount: _Optional[int] = ..., cachedBytes: _Optional[int] = ..., changeCount: _Optional[int] = ...) -> None: ...

class ReadBatch(_message.Message):
    __slots__ = ("number", "files", "simulatedBytes", "simulatedMisses", "traffic")
    class TrafficEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    FILES_FIELD_NUMBER: _ClassVar[int]
    SIMULATEDBYTES_FIELD_NUMBER: _ClassVar[int]
    SIMULATEDMISSES_FIELD_NUMBER: _ClassVar[int]
    TRAFFIC_FIELD_NUMBER: _ClassVar[int]
    number: int
    files: _containers.RepeatedCompositeFieldContainer[FileBytes]
    simulatedBytes: float
    simulatedMisses: _containers.RepeatedScalarFieldContainer[float]
    traffic: _containers.ScalarMap[str, int]
    def __init__(self, number: _Optional[int] = ..., files: _Optional[_Iterable[_Union[FileBytes, _Mapping]]] = ..., simulatedBytes: _Optional[float] = ..., simulatedMisses: _Optional[_Iterable[float]] = ..., traffic: _Optional[_Mapping[str, int]] = ...) -> None: ...

class PageCacheHits(_message.Message):
    __slots__ = ("opens", "fileIds", "counts", "folders")
    OPENS_FIELD_NUMBER: _ClassVar[int]
    FILEIDS_FIELD_NUMBER: _ClassVar[int]
    COUNTS_FIELD_NUMBER: _ClassVar[int]
    FOLDERS_FIELD_NUMBER: _ClassVar[int]
    opens: int
    fileIds: _containers.RepeatedScalarFieldContainer[int]
    counts: _containers.RepeatedScalarFieldContainer[int]
    folders: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, opens: _Optional[int] = ..., fileIds: _Optional[_Iterable[int]] = ..., counts: _Optional[_Iterable[int]] = ..., folders: _Optional[_Iterable[str]] = ...) -> None: ...

class CacheUseRequest(_message.Message):
    __slots__ = ("waitsForCensus", "omitsRetired")
    WAITSFORCENSUS_FIELD_NUMBER: _ClassVar[int]
    OMITSRETIRED_FIELD_NUMBER: _ClassVar[int]
    waitsForCensus: bool
    omitsRetired: bool
    def __init__(self, waitsForCensus: _Optional[bool] = ..., omitsRetired: _Optional[bool] = ...) -> None: ...

class UseRow(_message.Message):
    __slots__ = ("name", "hitBytes", "missBytes", "fetchedBytes", "cachedBytes")
    NAME_FIELD_NUMBER: _ClassVar[int]
    HITBYTES_FIELD_NUMBER: _ClassVar[int]
    MISSBYTES_FIELD_NUMBER: _ClassVar[int]
    FETCHEDBYTES_FIELD_NUMBER: _ClassVar[int]
    CACHEDBYTES_FIELD_NUMBER: _ClassVar[int]
    name: str
    hitBytes: int
    missBytes: int
    fetchedBytes: int
    cachedBytes: int
    def __init__(self, name: _Optional[str] = ..., hitBytes: _Optional[int] = ..., missBytes: _Optional[int] = ..., fetchedBytes: _Optional[int] = ..., cachedBytes: _Optional[int] = ...) -> None: ...

class CurvePoint(_message.Message):
    __slots__ = ("sizeFactor", "hitRate")
    SIZEFACTOR_FIELD_NUMBER: _ClassVar[int]
    HITRATE_FIELD_NUMBER: _ClassVar[int]
    sizeFactor: float
    hitRate: float
    def __init__(self, sizeFactor: _Optional[float] = ..., hitRate: _Optional[float] = ...) -> None: ...

class AgeCost(_message.Message):
    __slots__ = ("folder", "requestsPerHour", "waitsPerHour")
    FOLDER_FIELD_NUMBER: _ClassVar[int]
    REQUESTSPERHOUR_FIELD_NUMBER: _ClassVar[int]
    WAITSPERHOUR_FIELD_NUMBER: _ClassVar[int]
    folder: str
    requestsPerHour: int
    waitsPerHour: int
    def __init__(self, folder: _Optional[str] = ..., requestsPerHour: _Optional[int] = ..., waitsPerHour: _Optional[int] = ...) -> None: ...

class CacheUse(_message.Message):
    __slots__ = ("sinceMs", "nowMs", "censusMs", "capacityBytes", "total", "mounts", "folders", "users", "workers", "curve", "shares", "pageCacheOpens", "pageCacheBytes", "traffic", "ageCosts", "waits")
    class TrafficEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    SINCEMS_FIELD_NUMBER: _ClassVar[int]
    NOWMS_FIELD_NUMBER: _ClassVar[int]
    CENSUSMS_FIELD_NUMBER: _ClassVar[int]
    CAPACITYBYTES_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    MOUNTS_FIELD_NUMBER: _ClassVar[int]
    FOLDERS_FIELD_NUMBER: _ClassVar[int]
    USERS_FIELD_NUMBER: _ClassVar[int]
    WORKERS_FIELD_NUMBER: _ClassVar[int]
    CURVE_FIELD_NUMBER: _ClassVar[int]
    SHARES_FIELD_NUMBER: _ClassVar[int]
    PAGECACHEOPENS_FIELD_NUMBER: _ClassVar[int]
    PAGECACHEBYTES_FIELD_NUMBER: _ClassVar[int]
    TRAFFIC_FIELD_NUMBER: _ClassVar[int]
    AGECOSTS_FIELD_NUMBER: _ClassVar[int]
    WAITS_FIELD_NUMBER: _ClassVar[int]
    sinceMs: int
    nowMs: int
    censusMs: int
    capacityBytes: int
    total: UseRow
    mounts: _containers.RepeatedCompositeFieldContainer[UseRow]
    folders: _containers.RepeatedCompositeFieldContainer[UseRow]
    users: _containers.RepeatedCompositeFieldContainer[UseRow]
    workers: _containers.RepeatedCompositeFieldContainer[UseRow]
    curve: _containers.RepeatedCompositeFieldContainer[CurvePoint]
    shares: _quota_pb2.QuotaReport
    pageCacheOpens: int
    pageCacheBytes: int
    traffic: _containers.ScalarMap[str, int]
    ageCosts: _containers.RepeatedCompositeFieldContainer[AgeCost]
    waits: _containers.RepeatedCompositeFieldContainer[_problems_pb2.Wait]
    def __init__(self, sinceMs: _Optional[int] = ..., nowMs: _Optional[int] = ..., censusMs: _Optional[int] = ..., capacityBytes: _Optional[int] = ..., total: _Optional[_Union[UseRow, _Mapping]] = ..., mounts: _Optional[_Iterable[_Union[UseRow, _Mapping]]] = ..., folders: _Optional[_Iterable[_Union[UseRow, _Mapping]]] = ..., users: _Optional[_Iterable[_Union[UseRow, _Mapping]]] = ..., workers: _Optional[_Iterable[_Union[UseRow, _Mapping]]] = ..., curve: _Optional[_Iterable[_Union[CurvePoint, _Mapping]]] = ..., shares: _Optional[_Union[_quota_pb2.QuotaReport, _Mapping]] = ..., pageCacheOpens: _Optional[int] = ..., pageCacheBytes: _Optional[int] = ..., traffic: _Optional[_Mapping[str, int]] = ..., ageCosts: _Optional[_Iterable[_Union[AgeCost, _Mapping]]] = ..., waits: _Optional[_Iterable[_Union[_problems_pb2.Wait, _Mapping]]] = ...) -> None: ...
