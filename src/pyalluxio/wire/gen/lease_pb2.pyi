from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class RenewRequest(_message.Message):
    __slots__ = ("holder", "leadership", "number", "waitS", "isLeaving", "reads")
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    LEADERSHIP_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    WAITS_FIELD_NUMBER: _ClassVar[int]
    ISLEAVING_FIELD_NUMBER: _ClassVar[int]
    READS_FIELD_NUMBER: _ClassVar[int]
    holder: int
    leadership: int
    number: int
    waitS: float
    isLeaving: bool
    reads: Reads
    def __init__(self, holder: _Optional[int] = ..., leadership: _Optional[int] = ..., number: _Optional[int] = ..., waitS: _Optional[float] = ..., isLeaving: _Optional[bool] = ..., reads: _Optional[_Union[Reads, _Mapping]] = ...) -> None: ...

class Reads(_message.Message):
    __slots__ = ("workerId", "missed", "expired", "used", "opened", "questions", "isLeaseOver")
    WORKERID_FIELD_NUMBER: _ClassVar[int]
    MISSED_FIELD_NUMBER: _ClassVar[int]
    EXPIRED_FIELD_NUMBER: _ClassVar[int]
    USED_FIELD_NUMBER: _ClassVar[int]
    OPENED_FIELD_NUMBER: _ClassVar[int]
    QUESTIONS_FIELD_NUMBER: _ClassVar[int]
    ISLEASEOVER_FIELD_NUMBER: _ClassVar[int]
    workerId: int
    missed: _containers.RepeatedScalarFieldContainer[str]
    expired: _containers.RepeatedScalarFieldContainer[str]
    used: _containers.RepeatedScalarFieldContainer[str]
    opened: _containers.RepeatedScalarFieldContainer[str]
    questions: _containers.RepeatedCompositeFieldContainer[Permit]
    isLeaseOver: bool
    def __init__(self, workerId: _Optional[int] = ..., missed: _Optional[_Iterable[str]] = ..., expired: _Optional[_Iterable[str]] = ..., used: _Optional[_Iterable[str]] = ..., opened: _Optional[_Iterable[str]] = ..., questions: _Optional[_Iterable[_Union[Permit, _Mapping]]] = ..., isLeaseOver: _Optional[bool] = ...) -> None: ...

class ReportResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class RenewResponse(_message.Message):
    __slots__ = ("renewal", "statuses", "listings", "permits", "grantKey", "grantExpiresMs", "serial", "clusterId")
    RENEWAL_FIELD_NUMBER: _ClassVar[int]
    STATUSES_FIELD_NUMBER: _ClassVar[int]
    LISTINGS_FIELD_NUMBER: _ClassVar[int]
    PERMITS_FIELD_NUMBER: _ClassVar[int]
    GRANTKEY_FIELD_NUMBER: _ClassVar[int]
    GRANTEXPIRESMS_FIELD_NUMBER: _ClassVar[int]
    SERIAL_FIELD_NUMBER: _ClassVar[int]
    CLUSTERID_FIELD_NUMBER: _ClassVar[int]
    renewal: Renewal
    statuses: _containers.RepeatedCompositeFieldContainer[Status]
    listings: _containers.RepeatedCompositeFieldContainer[Listing]
    permits: _containers.RepeatedCompositeFieldContainer[Permit]
    grantKey: bytes
    grantExpiresMs: int
    serial: int
    clusterId: str
    def __init__(self, renewal: _Optional[_Union[Renewal, _Mapping]] = ..., statuses: _Optional[_Iterable[_Union[Status, _Mapping]]] = ..., listings: _Optional[_Iterable[_Union[Listing, _Mapping]]] = ..., permits: _Optional[_Iterable[_Union[Permit, _Mapping]]] = ..., grantKey: _Optional[bytes] = ..., grantExpiresMs: _Optional[int] = ..., serial: _Optional[int] = ..., clusterId: _Optional[str] = ...) -> None: ...

class Renewal(_message.Message):
    __slots__ = ("holder", "leadership", "number", "recalled", "lease_s", "settings", "first_sequence", "sequence")
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    LEADERSHIP_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    RECALLED_FIELD_NUMBER: _ClassVar[int]
    LEASE_S_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    FIRST_SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    holder: int
    leadership: int
    number: int
    recalled: _containers.RepeatedScalarFieldContainer[str]
    lease_s: float
    settings: int
    first_sequence: int
    sequence: int
    def __init__(self, holder: _Optional[int] = ..., leadership: _Optional[int] = ..., number: _Optional[int] = ..., recalled: _Optional[_Iterable[str]] = ..., lease_s: _Optional[float] = ..., settings: _Optional[int] = ..., first_sequence: _Optional[int] = ..., sequence: _Optional[int] = ...) -> None: ...

class Status(_message.Message):
    __slots__ = ("path", "info", "freshS", "ageS", "accessDueS", "acls", "grant", "lacksAttributes")
    PATH_FIELD_NUMBER: _ClassVar[int]
    INFO_FIELD_NUMBER: _ClassVar[int]
    FRESHS_FIELD_NUMBER: _ClassVar[int]
    AGES_FIELD_NUMBER: _ClassVar[int]
    ACCESSDUES_FIELD_NUMBER: _ClassVar[int]
    ACLS_FIELD_NUMBER: _ClassVar[int]
    GRANT_FIELD_NUMBER: _ClassVar[int]
    LACKSATTRIBUTES_FIELD_NUMBER: _ClassVar[int]
    path: str
    info: bytes
    freshS: float
    ageS: float
    accessDueS: float
    acls: bytes
    grant: bytes
    lacksAttributes: bool
    def __init__(self, path: _Optional[str] = ..., info: _Optional[bytes] = ..., freshS: _Optional[float] = ..., ageS: _Optional[float] = ..., accessDueS: _Optional[float] = ..., acls: _Optional[bytes] = ..., grant: _Optional[bytes] = ..., lacksAttributes: _Optional[bool] = ...) -> None: ...

class Listing(_message.Message):
    __slots__ = ("folder", "after", "upto", "isRecursive", "mountId", "askedS")
    FOLDER_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    UPTO_FIELD_NUMBER: _ClassVar[int]
    ISRECURSIVE_FIELD_NUMBER: _ClassVar[int]
    MOUNTID_FIELD_NUMBER: _ClassVar[int]
    ASKEDS_FIELD_NUMBER: _ClassVar[int]
    folder: str
    after: str
    upto: str
    isRecursive: bool
    mountId: int
    askedS: float
    def __init__(self, folder: _Optional[str] = ..., after: _Optional[str] = ..., upto: _Optional[str] = ..., isRecursive: _Optional[bool] = ..., mountId: _Optional[int] = ..., askedS: _Optional[float] = ...) -> None: ...

class Permit(_message.Message):
    __slots__ = ("user", "acls", "untilS")
    USER_FIELD_NUMBER: _ClassVar[int]
    ACLS_FIELD_NUMBER: _ClassVar[int]
    UNTILS_FIELD_NUMBER: _ClassVar[int]
    user: str
    acls: bytes
    untilS: float
    def __init__(self, user: _Optional[str] = ..., acls: _Optional[bytes] = ..., untilS: _Optional[float] = ...) -> None: ...
