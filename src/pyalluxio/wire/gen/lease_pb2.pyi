from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class RenewRequest(_message.Message):
    __slots__ = ("holder", "leadership", "number", "waitS", "isLeaving", "reads", "savedHolder", "savedSequence")
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    LEADERSHIP_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    WAITS_FIELD_NUMBER: _ClassVar[int]
    ISLEAVING_FIELD_NUMBER: _ClassVar[int]
    READS_FIELD_NUMBER: _ClassVar[int]
    SAVEDHOLDER_FIELD_NUMBER: _ClassVar[int]
    SAVEDSEQUENCE_FIELD_NUMBER: _ClassVar[int]
    holder: int
    leadership: int
    number: int
    waitS: float
    isLeaving: bool
    reads: Reads
    savedHolder: int
    savedSequence: int
    def __init__(self, holder: _Optional[int] = ..., leadership: _Optional[int] = ..., number: _Optional[int] = ..., waitS: _Optional[float] = ..., isLeaving: _Optional[bool] = ..., reads: _Optional[_Union[Reads, _Mapping]] = ..., savedHolder: _Optional[int] = ..., savedSequence: _Optional[int] = ...) -> None: ...

class Reads(_message.Message):
    __slots__ = ("workerId", "missed", "expired", "used", "opened", "questions", "isLeaseOver", "checked", "leadership", "checkCount")
    WORKERID_FIELD_NUMBER: _ClassVar[int]
    MISSED_FIELD_NUMBER: _ClassVar[int]
    EXPIRED_FIELD_NUMBER: _ClassVar[int]
    USED_FIELD_NUMBER: _ClassVar[int]
    OPENED_FIELD_NUMBER: _ClassVar[int]
    QUESTIONS_FIELD_NUMBER: _ClassVar[int]
    ISLEASEOVER_FIELD_NUMBER: _ClassVar[int]
    CHECKED_FIELD_NUMBER: _ClassVar[int]
    LEADERSHIP_FIELD_NUMBER: _ClassVar[int]
    CHECKCOUNT_FIELD_NUMBER: _ClassVar[int]
    workerId: int
    missed: _containers.RepeatedScalarFieldContainer[str]
    expired: _containers.RepeatedScalarFieldContainer[str]
    used: _containers.RepeatedScalarFieldContainer[str]
    opened: _containers.RepeatedScalarFieldContainer[str]
    questions: _containers.RepeatedCompositeFieldContainer[Permit]
    isLeaseOver: bool
    checked: _containers.RepeatedCompositeFieldContainer[Check]
    leadership: int
    checkCount: int
    def __init__(self, workerId: _Optional[int] = ..., missed: _Optional[_Iterable[str]] = ..., expired: _Optional[_Iterable[str]] = ..., used: _Optional[_Iterable[str]] = ..., opened: _Optional[_Iterable[str]] = ..., questions: _Optional[_Iterable[_Union[Permit, _Mapping]]] = ..., isLeaseOver: _Optional[bool] = ..., checked: _Optional[_Iterable[_Union[Check, _Mapping]]] = ..., leadership: _Optional[int] = ..., checkCount: _Optional[int] = ...) -> None: ...

class Check(_message.Message):
    __slots__ = ("path", "askedS", "hasWaited")
    PATH_FIELD_NUMBER: _ClassVar[int]
    ASKEDS_FIELD_NUMBER: _ClassVar[int]
    HASWAITED_FIELD_NUMBER: _ClassVar[int]
    path: str
    askedS: float
    hasWaited: bool
    def __init__(self, path: _Optional[str] = ..., askedS: _Optional[float] = ..., hasWaited: _Optional[bool] = ...) -> None: ...

class ReportResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class OpenRequest(_message.Message):
    __slots__ = ("holder", "questions", "waits")
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    QUESTIONS_FIELD_NUMBER: _ClassVar[int]
    WAITS_FIELD_NUMBER: _ClassVar[int]
    holder: int
    questions: _containers.RepeatedCompositeFieldContainer[Question]
    waits: bool
    def __init__(self, holder: _Optional[int] = ..., questions: _Optional[_Iterable[_Union[Question, _Mapping]]] = ..., waits: _Optional[bool] = ...) -> None: ...

class Question(_message.Message):
    __slots__ = ("path", "user", "flags", "lengthMax")
    PATH_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    FLAGS_FIELD_NUMBER: _ClassVar[int]
    LENGTHMAX_FIELD_NUMBER: _ClassVar[int]
    path: str
    user: str
    flags: int
    lengthMax: int
    def __init__(self, path: _Optional[str] = ..., user: _Optional[str] = ..., flags: _Optional[int] = ..., lengthMax: _Optional[int] = ...) -> None: ...

class OpenResponse(_message.Message):
    __slots__ = ("openings",)
    OPENINGS_FIELD_NUMBER: _ClassVar[int]
    openings: _containers.RepeatedCompositeFieldContainer[Opening]
    def __init__(self, openings: _Optional[_Iterable[_Union[Opening, _Mapping]]] = ...) -> None: ...

class Opening(_message.Message):
    __slots__ = ("status", "isOwner", "ticket", "isBusy")
    STATUS_FIELD_NUMBER: _ClassVar[int]
    ISOWNER_FIELD_NUMBER: _ClassVar[int]
    TICKET_FIELD_NUMBER: _ClassVar[int]
    ISBUSY_FIELD_NUMBER: _ClassVar[int]
    status: Status
    isOwner: bool
    ticket: Ticket
    isBusy: bool
    def __init__(self, status: _Optional[_Union[Status, _Mapping]] = ..., isOwner: _Optional[bool] = ..., ticket: _Optional[_Union[Ticket, _Mapping]] = ..., isBusy: _Optional[bool] = ...) -> None: ...

class Ticket(_message.Message):
    __slots__ = ("mountId", "ufsPath", "lengthMax", "issuedS", "leadership", "number", "contentHash")
    MOUNTID_FIELD_NUMBER: _ClassVar[int]
    UFSPATH_FIELD_NUMBER: _ClassVar[int]
    LENGTHMAX_FIELD_NUMBER: _ClassVar[int]
    ISSUEDS_FIELD_NUMBER: _ClassVar[int]
    LEADERSHIP_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    CONTENTHASH_FIELD_NUMBER: _ClassVar[int]
    mountId: int
    ufsPath: str
    lengthMax: int
    issuedS: float
    leadership: int
    number: int
    contentHash: str
    def __init__(self, mountId: _Optional[int] = ..., ufsPath: _Optional[str] = ..., lengthMax: _Optional[int] = ..., issuedS: _Optional[float] = ..., leadership: _Optional[int] = ..., number: _Optional[int] = ..., contentHash: _Optional[str] = ...) -> None: ...

class AdoptRequest(_message.Message):
    __slots__ = ("workerId", "objects")
    WORKERID_FIELD_NUMBER: _ClassVar[int]
    OBJECTS_FIELD_NUMBER: _ClassVar[int]
    workerId: int
    objects: _containers.RepeatedCompositeFieldContainer[FetchedObject]
    def __init__(self, workerId: _Optional[int] = ..., objects: _Optional[_Iterable[_Union[FetchedObject, _Mapping]]] = ...) -> None: ...

class FetchedObject(_message.Message):
    __slots__ = ("question", "ticket", "found", "wantsStatus")
    QUESTION_FIELD_NUMBER: _ClassVar[int]
    TICKET_FIELD_NUMBER: _ClassVar[int]
    FOUND_FIELD_NUMBER: _ClassVar[int]
    WANTSSTATUS_FIELD_NUMBER: _ClassVar[int]
    question: Question
    ticket: Ticket
    found: FoundObject
    wantsStatus: bool
    def __init__(self, question: _Optional[_Union[Question, _Mapping]] = ..., ticket: _Optional[_Union[Ticket, _Mapping]] = ..., found: _Optional[_Union[FoundObject, _Mapping]] = ..., wantsStatus: _Optional[bool] = ...) -> None: ...

class FoundObject(_message.Message):
    __slots__ = ("lengthBytes", "lastModifiedMs", "contentHash", "isHashOpaque", "xattr")
    class XattrEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: bytes
        def __init__(self, key: _Optional[str] = ..., value: _Optional[bytes] = ...) -> None: ...
    LENGTHBYTES_FIELD_NUMBER: _ClassVar[int]
    LASTMODIFIEDMS_FIELD_NUMBER: _ClassVar[int]
    CONTENTHASH_FIELD_NUMBER: _ClassVar[int]
    ISHASHOPAQUE_FIELD_NUMBER: _ClassVar[int]
    XATTR_FIELD_NUMBER: _ClassVar[int]
    lengthBytes: int
    lastModifiedMs: int
    contentHash: str
    isHashOpaque: bool
    xattr: _containers.ScalarMap[str, bytes]
    def __init__(self, lengthBytes: _Optional[int] = ..., lastModifiedMs: _Optional[int] = ..., contentHash: _Optional[str] = ..., isHashOpaque: _Optional[bool] = ..., xattr: _Optional[_Mapping[str, bytes]] = ...) -> None: ...

class AdoptResponse(_message.Message):
    __slots__ = ("adoptions",)
    ADOPTIONS_FIELD_NUMBER: _ClassVar[int]
    adoptions: _containers.RepeatedCompositeFieldContainer[Adoption]
    def __init__(self, adoptions: _Optional[_Iterable[_Union[Adoption, _Mapping]]] = ...) -> None: ...

class Adoption(_message.Message):
    __slots__ = ("blockId", "isWanted", "isBusy", "status")
    BLOCKID_FIELD_NUMBER: _ClassVar[int]
    ISWANTED_FIELD_NUMBER: _ClassVar[int]
    ISBUSY_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    blockId: int
    isWanted: bool
    isBusy: bool
    status: Status
    def __init__(self, blockId: _Optional[int] = ..., isWanted: _Optional[bool] = ..., isBusy: _Optional[bool] = ..., status: _Optional[_Union[Status, _Mapping]] = ...) -> None: ...

class RenewResponse(_message.Message):
    __slots__ = ("renewal", "statuses", "listings", "permits", "grantKey", "grantExpiresMs", "serial", "clusterId", "nowS", "holderCount")
    RENEWAL_FIELD_NUMBER: _ClassVar[int]
    STATUSES_FIELD_NUMBER: _ClassVar[int]
    LISTINGS_FIELD_NUMBER: _ClassVar[int]
    PERMITS_FIELD_NUMBER: _ClassVar[int]
    GRANTKEY_FIELD_NUMBER: _ClassVar[int]
    GRANTEXPIRESMS_FIELD_NUMBER: _ClassVar[int]
    SERIAL_FIELD_NUMBER: _ClassVar[int]
    CLUSTERID_FIELD_NUMBER: _ClassVar[int]
    NOWS_FIELD_NUMBER: _ClassVar[int]
    HOLDERCOUNT_FIELD_NUMBER: _ClassVar[int]
    renewal: Renewal
    statuses: _containers.RepeatedCompositeFieldContainer[Status]
    listings: _containers.RepeatedCompositeFieldContainer[Listing]
    permits: _containers.RepeatedCompositeFieldContainer[Permit]
    grantKey: bytes
    grantExpiresMs: int
    serial: int
    clusterId: str
    nowS: float
    holderCount: int
    def __init__(self, renewal: _Optional[_Union[Renewal, _Mapping]] = ..., statuses: _Optional[_Iterable[_Union[Status, _Mapping]]] = ..., listings: _Optional[_Iterable[_Union[Listing, _Mapping]]] = ..., permits: _Optional[_Iterable[_Union[Permit, _Mapping]]] = ..., grantKey: _Optional[bytes] = ..., grantExpiresMs: _Optional[int] = ..., serial: _Optional[int] = ..., clusterId: _Optional[str] = ..., nowS: _Optional[float] = ..., holderCount: _Optional[int] = ...) -> None: ...

class Renewal(_message.Message):
    __slots__ = ("holder", "leadership", "number", "recalled", "lease_s", "settings", "first_sequence", "sequence", "predecessor")
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    LEADERSHIP_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    RECALLED_FIELD_NUMBER: _ClassVar[int]
    LEASE_S_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    FIRST_SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    PREDECESSOR_FIELD_NUMBER: _ClassVar[int]
    holder: int
    leadership: int
    number: int
    recalled: _containers.RepeatedScalarFieldContainer[str]
    lease_s: float
    settings: int
    first_sequence: int
    sequence: int
    predecessor: int
    def __init__(self, holder: _Optional[int] = ..., leadership: _Optional[int] = ..., number: _Optional[int] = ..., recalled: _Optional[_Iterable[str]] = ..., lease_s: _Optional[float] = ..., settings: _Optional[int] = ..., first_sequence: _Optional[int] = ..., sequence: _Optional[int] = ..., predecessor: _Optional[int] = ...) -> None: ...

class Status(_message.Message):
    __slots__ = ("path", "info", "freshS", "ageS", "accessDueS", "acls", "grant", "lacksAttributes", "sameUptoMs")
    PATH_FIELD_NUMBER: _ClassVar[int]
    INFO_FIELD_NUMBER: _ClassVar[int]
    FRESHS_FIELD_NUMBER: _ClassVar[int]
    AGES_FIELD_NUMBER: _ClassVar[int]
    ACCESSDUES_FIELD_NUMBER: _ClassVar[int]
    ACLS_FIELD_NUMBER: _ClassVar[int]
    GRANT_FIELD_NUMBER: _ClassVar[int]
    LACKSATTRIBUTES_FIELD_NUMBER: _ClassVar[int]
    SAMEUPTOMS_FIELD_NUMBER: _ClassVar[int]
    path: str
    info: bytes
    freshS: float
    ageS: float
    accessDueS: float
    acls: bytes
    grant: bytes
    lacksAttributes: bool
    sameUptoMs: int
    def __init__(self, path: _Optional[str] = ..., info: _Optional[bytes] = ..., freshS: _Optional[float] = ..., ageS: _Optional[float] = ..., accessDueS: _Optional[float] = ..., acls: _Optional[bytes] = ..., grant: _Optional[bytes] = ..., lacksAttributes: _Optional[bool] = ..., sameUptoMs: _Optional[int] = ...) -> None: ...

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
