from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ProblemReader(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CALLER: _ClassVar[ProblemReader]
    VISITOR: _ClassVar[ProblemReader]
CALLER: ProblemReader
VISITOR: ProblemReader

class ClusterProblem(_message.Message):
    __slots__ = ("kind", "severity", "text", "fix", "subject", "link", "servers")
    KIND_FIELD_NUMBER: _ClassVar[int]
    SEVERITY_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    FIX_FIELD_NUMBER: _ClassVar[int]
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    LINK_FIELD_NUMBER: _ClassVar[int]
    SERVERS_FIELD_NUMBER: _ClassVar[int]
    kind: str
    severity: str
    text: str
    fix: str
    subject: str
    link: str
    servers: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, kind: _Optional[str] = ..., severity: _Optional[str] = ..., text: _Optional[str] = ..., fix: _Optional[str] = ..., subject: _Optional[str] = ..., link: _Optional[str] = ..., servers: _Optional[_Iterable[str]] = ...) -> None: ...

class ClusterProblems(_message.Message):
    __slots__ = ("problems",)
    PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    problems: _containers.RepeatedCompositeFieldContainer[ClusterProblem]
    def __init__(self, problems: _Optional[_Iterable[_Union[ClusterProblem, _Mapping]]] = ...) -> None: ...

class DirectorySpace(_message.Message):
    __slots__ = ("path", "quotaBytes", "usedBytes", "pinnedBytes", "diskFreeBytes")
    PATH_FIELD_NUMBER: _ClassVar[int]
    QUOTABYTES_FIELD_NUMBER: _ClassVar[int]
    USEDBYTES_FIELD_NUMBER: _ClassVar[int]
    PINNEDBYTES_FIELD_NUMBER: _ClassVar[int]
    DISKFREEBYTES_FIELD_NUMBER: _ClassVar[int]
    path: str
    quotaBytes: int
    usedBytes: int
    pinnedBytes: int
    diskFreeBytes: int
    def __init__(self, path: _Optional[str] = ..., quotaBytes: _Optional[int] = ..., usedBytes: _Optional[int] = ..., pinnedBytes: _Optional[int] = ..., diskFreeBytes: _Optional[int] = ...) -> None: ...

class StorageFault(_message.Message):
    __slots__ = ("mountId", "reason", "isRefusal", "isOutOfUse")
    MOUNTID_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    ISREFUSAL_FIELD_NUMBER: _ClassVar[int]
    ISOUTOFUSE_FIELD_NUMBER: _ClassVar[int]
    mountId: int
    reason: str
    isRefusal: bool
    isOutOfUse: bool
    def __init__(self, mountId: _Optional[int] = ..., reason: _Optional[str] = ..., isRefusal: _Optional[bool] = ..., isOutOfUse: _Optional[bool] = ...) -> None: ...

class CrashLoop(_message.Message):
    __slots__ = ("role", "count", "reason")
    ROLE_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    role: str
    count: int
    reason: str
    def __init__(self, role: _Optional[str] = ..., count: _Optional[int] = ..., reason: _Optional[str] = ...) -> None: ...

class Wait(_message.Message):
    __slots__ = ("kind", "subject", "mountId", "load", "requestsPerS", "retriesPerS", "throttledPerS")
    KIND_FIELD_NUMBER: _ClassVar[int]
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    MOUNTID_FIELD_NUMBER: _ClassVar[int]
    LOAD_FIELD_NUMBER: _ClassVar[int]
    REQUESTSPERS_FIELD_NUMBER: _ClassVar[int]
    RETRIESPERS_FIELD_NUMBER: _ClassVar[int]
    THROTTLEDPERS_FIELD_NUMBER: _ClassVar[int]
    kind: str
    subject: str
    mountId: int
    load: float
    requestsPerS: float
    retriesPerS: float
    throttledPerS: float
    def __init__(self, kind: _Optional[str] = ..., subject: _Optional[str] = ..., mountId: _Optional[int] = ..., load: _Optional[float] = ..., requestsPerS: _Optional[float] = ..., retriesPerS: _Optional[float] = ..., throttledPerS: _Optional[float] = ...) -> None: ...

class ExpiringCertificate(_message.Message):
    __slots__ = ("isAuthority", "endsS")
    ISAUTHORITY_FIELD_NUMBER: _ClassVar[int]
    ENDSS_FIELD_NUMBER: _ClassVar[int]
    isAuthority: bool
    endsS: int
    def __init__(self, isAuthority: _Optional[bool] = ..., endsS: _Optional[int] = ...) -> None: ...

class HostReport(_message.Message):
    __slots__ = ("version", "storageFaults", "crashLoops", "unreachedMasters", "waits", "unreachedWorkers", "certificates", "pendingSettings")
    VERSION_FIELD_NUMBER: _ClassVar[int]
    STORAGEFAULTS_FIELD_NUMBER: _ClassVar[int]
    CRASHLOOPS_FIELD_NUMBER: _ClassVar[int]
    UNREACHEDMASTERS_FIELD_NUMBER: _ClassVar[int]
    WAITS_FIELD_NUMBER: _ClassVar[int]
    UNREACHEDWORKERS_FIELD_NUMBER: _ClassVar[int]
    CERTIFICATES_FIELD_NUMBER: _ClassVar[int]
    PENDINGSETTINGS_FIELD_NUMBER: _ClassVar[int]
    version: str
    storageFaults: _containers.RepeatedCompositeFieldContainer[StorageFault]
    crashLoops: _containers.RepeatedCompositeFieldContainer[CrashLoop]
    unreachedMasters: _containers.RepeatedScalarFieldContainer[str]
    waits: _containers.RepeatedCompositeFieldContainer[Wait]
    unreachedWorkers: _containers.RepeatedScalarFieldContainer[str]
    certificates: _containers.RepeatedCompositeFieldContainer[ExpiringCertificate]
    pendingSettings: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, version: _Optional[str] = ..., storageFaults: _Optional[_Iterable[_Union[StorageFault, _Mapping]]] = ..., crashLoops: _Optional[_Iterable[_Union[CrashLoop, _Mapping]]] = ..., unreachedMasters: _Optional[_Iterable[str]] = ..., waits: _Optional[_Iterable[_Union[Wait, _Mapping]]] = ..., unreachedWorkers: _Optional[_Iterable[str]] = ..., certificates: _Optional[_Iterable[_Union[ExpiringCertificate, _Mapping]]] = ..., pendingSettings: _Optional[_Iterable[str]] = ...) -> None: ...

class MountedFolder(_message.Message):
    __slots__ = ("name", "release", "nextReportMs")
    NAME_FIELD_NUMBER: _ClassVar[int]
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    NEXTREPORTMS_FIELD_NUMBER: _ClassVar[int]
    name: str
    release: str
    nextReportMs: int
    def __init__(self, name: _Optional[str] = ..., release: _Optional[str] = ..., nextReportMs: _Optional[int] = ...) -> None: ...

class Failover(_message.Message):
    __slots__ = ("term", "leader", "atMs", "gapMs")
    TERM_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    ATMS_FIELD_NUMBER: _ClassVar[int]
    GAPMS_FIELD_NUMBER: _ClassVar[int]
    term: int
    leader: str
    atMs: int
    gapMs: int
    def __init__(self, term: _Optional[int] = ..., leader: _Optional[str] = ..., atMs: _Optional[int] = ..., gapMs: _Optional[int] = ...) -> None: ...

class CheckStorageRequest(_message.Message):
    __slots__ = ("mountId",)
    MOUNTID_FIELD_NUMBER: _ClassVar[int]
    mountId: int
    def __init__(self, mountId: _Optional[int] = ...) -> None: ...

class CheckStorageResponse(_message.Message):
    __slots__ = ("fault",)
    FAULT_FIELD_NUMBER: _ClassVar[int]
    fault: str
    def __init__(self, fault: _Optional[str] = ...) -> None: ...
