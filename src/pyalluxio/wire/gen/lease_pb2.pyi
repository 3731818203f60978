from pyalluxio.wire.gen import news_pb2 as _news_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class RenewRequest(_message.Message):
    __slots__ = ("holder", "leadership", "number", "waitS", "isLeaving", "reads", "owned", "savedHolder", "savedSequence", "lastBypass", "isHeartbeat")
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    LEADERSHIP_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    WAITS_FIELD_NUMBER: _ClassVar[int]
    ISLEAVING_FIELD_NUMBER: _ClassVar[int]
    READS_FIELD_NUMBER: _ClassVar[int]
    OWNED_FIELD_NUMBER: _ClassVar[int]
    SAVEDHOLDER_FIELD_NUMBER: _ClassVar[int]
    SAVEDSEQUENCE_FIELD_NUMBER: _ClassVar[int]
    LASTBYPASS_FIELD_NUMBER: _ClassVar[int]
    ISHEARTBEAT_FIELD_NUMBER: _ClassVar[int]
    holder: int
    leadership: int
    number: int
    waitS: float
    isLeaving: bool
    reads: Reads
    owned: Owned
    savedHolder: int
    savedSequence: int
    lastBypass: int
    isHeartbeat: bool
    def __init__(self, holder: _Optional[int] = ..., leadership: _Optional[int] = ..., number: _Optional[int] = ..., waitS: _Optional[float] = ..., isLeaving: _Optional[bool] = ..., reads: _Optional[_Union[Reads, _Mapping]] = ..., owned: _Optional[_Union[Owned, _Mapping]] = ..., savedHolder: _Optional[int] = ..., savedSequence: _Optional[int] = ..., lastBypass: _Optional[int] = ..., isHeartbeat: _Optional[bool] = ...) -> None: ...

class Owned(_message.Message):
    __slots__ = ("trees", "slots", "highestContainer")
    TREES_FIELD_NUMBER: _ClassVar[int]
    SLOTS_FIELD_NUMBER: _ClassVar[int]
    HIGHESTCONTAINER_FIELD_NUMBER: _ClassVar[int]
    trees: _containers.RepeatedScalarFieldContainer[str]
    slots: bytes
    highestContainer: int
    def __init__(self, trees: _Optional[_Iterable[str]] = ..., slots: _Optional[bytes] = ..., highestContainer: _Optional[int] = ...) -> None: ...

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
    __slots__ = ("path", "askedS", "hasWaited", "isOwned")
    PATH_FIELD_NUMBER: _ClassVar[int]
    ASKEDS_FIELD_NUMBER: _ClassVar[int]
    HASWAITED_FIELD_NUMBER: _ClassVar[int]
    ISOWNED_FIELD_NUMBER: _ClassVar[int]
    path: str
    askedS: float
    hasWaited: bool
    isOwned: bool
    def __init__(self, path: _Optional[str] = ..., askedS: _Optional[float] = ..., hasWaited: _Optional[bool] = ..., isOwned: _Optional[bool] = ...) -> None: ...

class ReportResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class OpenRequest(_message.Message):
    __slots__ = ("holder", "questions", "ownsObjects", "wantedIds", "movedVersion")
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    QUESTIONS_FIELD_NUMBER: _ClassVar[int]
    OWNSOBJECTS_FIELD_NUMBER: _ClassVar[int]
    WANTEDIDS_FIELD_NUMBER: _ClassVar[int]
    MOVEDVERSION_FIELD_NUMBER: _ClassVar[int]
    holder: int
    questions: _containers.RepeatedCompositeFieldContainer[Question]
    ownsObjects: bool
    wantedIds: int
    movedVersion: int
    def __init__(self, holder: _Optional[int] = ..., questions: _Optional[_Iterable[_Union[Question, _Mapping]]] = ..., ownsObjects: _Optional[bool] = ..., wantedIds: _Optional[int] = ..., movedVersion: _Optional[int] = ...) -> None: ...

class Question(_message.Message):
    __slots__ = ("path", "user", "flags", "acls", "seen", "isForChange")
    PATH_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    FLAGS_FIELD_NUMBER: _ClassVar[int]
    ACLS_FIELD_NUMBER: _ClassVar[int]
    SEEN_FIELD_NUMBER: _ClassVar[int]
    ISFORCHANGE_FIELD_NUMBER: _ClassVar[int]
    path: str
    user: str
    flags: int
    acls: bytes
    seen: Version
    isForChange: bool
    def __init__(self, path: _Optional[str] = ..., user: _Optional[str] = ..., flags: _Optional[int] = ..., acls: _Optional[bytes] = ..., seen: _Optional[_Union[Version, _Mapping]] = ..., isForChange: _Optional[bool] = ...) -> None: ...

class OpenResponse(_message.Message):
    __slots__ = ("openings", "leases", "permits", "slots", "leadership", "containers", "movedIds", "movedVersion", "sequence")
    OPENINGS_FIELD_NUMBER: _ClassVar[int]
    LEASES_FIELD_NUMBER: _ClassVar[int]
    PERMITS_FIELD_NUMBER: _ClassVar[int]
    SLOTS_FIELD_NUMBER: _ClassVar[int]
    LEADERSHIP_FIELD_NUMBER: _ClassVar[int]
    CONTAINERS_FIELD_NUMBER: _ClassVar[int]
    MOVEDIDS_FIELD_NUMBER: _ClassVar[int]
    MOVEDVERSION_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    openings: _containers.RepeatedCompositeFieldContainer[Opening]
    leases: _containers.RepeatedCompositeFieldContainer[FolderLease]
    permits: _containers.RepeatedCompositeFieldContainer[Permit]
    slots: bytes
    leadership: int
    containers: _containers.RepeatedScalarFieldContainer[int]
    movedIds: bytes
    movedVersion: int
    sequence: int
    def __init__(self, openings: _Optional[_Iterable[_Union[Opening, _Mapping]]] = ..., leases: _Optional[_Iterable[_Union[FolderLease, _Mapping]]] = ..., permits: _Optional[_Iterable[_Union[Permit, _Mapping]]] = ..., slots: _Optional[bytes] = ..., leadership: _Optional[int] = ..., containers: _Optional[_Iterable[int]] = ..., movedIds: _Optional[bytes] = ..., movedVersion: _Optional[int] = ..., sequence: _Optional[int] = ...) -> None: ...

class Opening(_message.Message):
    __slots__ = ("status", "isOwner", "isLeased", "isUnconfirmed", "wasNews")
    STATUS_FIELD_NUMBER: _ClassVar[int]
    ISOWNER_FIELD_NUMBER: _ClassVar[int]
    ISLEASED_FIELD_NUMBER: _ClassVar[int]
    ISUNCONFIRMED_FIELD_NUMBER: _ClassVar[int]
    WASNEWS_FIELD_NUMBER: _ClassVar[int]
    status: Status
    isOwner: bool
    isLeased: bool
    isUnconfirmed: bool
    wasNews: bool
    def __init__(self, status: _Optional[_Union[Status, _Mapping]] = ..., isOwner: _Optional[bool] = ..., isLeased: _Optional[bool] = ..., isUnconfirmed: _Optional[bool] = ..., wasNews: _Optional[bool] = ...) -> None: ...

class FolderLease(_message.Message):
    __slots__ = ("top", "exceptions", "folders", "stableId", "base", "form", "listingAgeS", "opensAsk", "isName", "listedBytes", "pageAgeS")
    TOP_FIELD_NUMBER: _ClassVar[int]
    EXCEPTIONS_FIELD_NUMBER: _ClassVar[int]
    FOLDERS_FIELD_NUMBER: _ClassVar[int]
    STABLEID_FIELD_NUMBER: _ClassVar[int]
    BASE_FIELD_NUMBER: _ClassVar[int]
    FORM_FIELD_NUMBER: _ClassVar[int]
    LISTINGAGES_FIELD_NUMBER: _ClassVar[int]
    OPENSASK_FIELD_NUMBER: _ClassVar[int]
    ISNAME_FIELD_NUMBER: _ClassVar[int]
    LISTEDBYTES_FIELD_NUMBER: _ClassVar[int]
    PAGEAGES_FIELD_NUMBER: _ClassVar[int]
    top: str
    exceptions: _containers.RepeatedScalarFieldContainer[str]
    folders: _containers.RepeatedScalarFieldContainer[str]
    stableId: int
    base: str
    form: ObjectForm
    listingAgeS: float
    opensAsk: bool
    isName: bool
    listedBytes: int
    pageAgeS: float
    def __init__(self, top: _Optional[str] = ..., exceptions: _Optional[_Iterable[str]] = ..., folders: _Optional[_Iterable[str]] = ..., stableId: _Optional[int] = ..., base: _Optional[str] = ..., form: _Optional[_Union[ObjectForm, _Mapping]] = ..., listingAgeS: _Optional[float] = ..., opensAsk: _Optional[bool] = ..., isName: _Optional[bool] = ..., listedBytes: _Optional[int] = ..., pageAgeS: _Optional[float] = ...) -> None: ...

class ObjectForm(_message.Message):
    __slots__ = ("info", "fingerprint", "mountPoint", "mountUri", "acls", "ageS", "accessPrecisionMs", "lengthMax", "permissions", "mountPointId")
    INFO_FIELD_NUMBER: _ClassVar[int]
    FINGERPRINT_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINT_FIELD_NUMBER: _ClassVar[int]
    MOUNTURI_FIELD_NUMBER: _ClassVar[int]
    ACLS_FIELD_NUMBER: _ClassVar[int]
    AGES_FIELD_NUMBER: _ClassVar[int]
    ACCESSPRECISIONMS_FIELD_NUMBER: _ClassVar[int]
    LENGTHMAX_FIELD_NUMBER: _ClassVar[int]
    PERMISSIONS_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINTID_FIELD_NUMBER: _ClassVar[int]
    info: bytes
    fingerprint: str
    mountPoint: str
    mountUri: str
    acls: bytes
    ageS: float
    accessPrecisionMs: float
    lengthMax: int
    permissions: BucketPermissions
    mountPointId: int
    def __init__(self, info: _Optional[bytes] = ..., fingerprint: _Optional[str] = ..., mountPoint: _Optional[str] = ..., mountUri: _Optional[str] = ..., acls: _Optional[bytes] = ..., ageS: _Optional[float] = ..., accessPrecisionMs: _Optional[float] = ..., lengthMax: _Optional[int] = ..., permissions: _Optional[_Union[BucketPermissions, _Mapping]] = ..., mountPointId: _Optional[int] = ...) -> None: ...

class Version(_message.Message):
    __slots__ = ("lengthBytes", "modifiedMs", "contentHash", "isHashOpaque", "xattr")
    class XattrEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: bytes
        def __init__(self, key: _Optional[str] = ..., value: _Optional[bytes] = ...) -> None: ...
    LENGTHBYTES_FIELD_NUMBER: _ClassVar[int]
    MODIFIEDMS_FIELD_NUMBER: _ClassVar[int]
    CONTENTHASH_FIELD_NUMBER: _ClassVar[int]
    ISHASHOPAQUE_FIELD_NUMBER: _ClassVar[int]
    XATTR_FIELD_NUMBER: _ClassVar[int]
    lengthBytes: int
    modifiedMs: int
    contentHash: str
    isHashOpaque: bool
    xattr: _containers.ScalarMap[str, bytes]
    def __init__(self, lengthBytes: _Optional[int] = ..., modifiedMs: _Optional[int] = ..., contentHash: _Optional[str] = ..., isHashOpaque: _Optional[bool] = ..., xattr: _Optional[_Mapping[str, bytes]] = ...) -> None: ...

class PageRequest(_message.Message):
    __slots__ = ("holder", "path", "mayList")
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    MAYLIST_FIELD_NUMBER: _ClassVar[int]
    holder: int
    path: str
    mayList: bool
    def __init__(self, holder: _Optional[int] = ..., path: _Optional[str] = ..., mayList: _Optional[bool] = ...) -> None: ...

class Page(_message.Message):
    __slots__ = ("listing", "names", "lengths", "modifiedMs", "hashes", "areHashesOpaque", "others", "folders", "slots", "leadership", "holder", "hasOnlyFolders", "isFolderMissing", "more")
    LISTING_FIELD_NUMBER: _ClassVar[int]
    NAMES_FIELD_NUMBER: _ClassVar[int]
    LENGTHS_FIELD_NUMBER: _ClassVar[int]
    MODIFIEDMS_FIELD_NUMBER: _ClassVar[int]
    HASHES_FIELD_NUMBER: _ClassVar[int]
    AREHASHESOPAQUE_FIELD_NUMBER: _ClassVar[int]
    OTHERS_FIELD_NUMBER: _ClassVar[int]
    FOLDERS_FIELD_NUMBER: _ClassVar[int]
    SLOTS_FIELD_NUMBER: _ClassVar[int]
    LEADERSHIP_FIELD_NUMBER: _ClassVar[int]
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    HASONLYFOLDERS_FIELD_NUMBER: _ClassVar[int]
    ISFOLDERMISSING_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    listing: Listing
    names: _containers.RepeatedScalarFieldContainer[str]
    lengths: _containers.RepeatedScalarFieldContainer[int]
    modifiedMs: _containers.RepeatedScalarFieldContainer[int]
    hashes: _containers.RepeatedScalarFieldContainer[str]
    areHashesOpaque: _containers.RepeatedScalarFieldContainer[bool]
    others: _containers.RepeatedScalarFieldContainer[str]
    folders: _containers.RepeatedScalarFieldContainer[str]
    slots: bytes
    leadership: int
    holder: int
    hasOnlyFolders: bool
    isFolderMissing: bool
    more: _containers.RepeatedCompositeFieldContainer[Page]
    def __init__(self, listing: _Optional[_Union[Listing, _Mapping]] = ..., names: _Optional[_Iterable[str]] = ..., lengths: _Optional[_Iterable[int]] = ..., modifiedMs: _Optional[_Iterable[int]] = ..., hashes: _Optional[_Iterable[str]] = ..., areHashesOpaque: _Optional[_Iterable[bool]] = ..., others: _Optional[_Iterable[str]] = ..., folders: _Optional[_Iterable[str]] = ..., slots: _Optional[bytes] = ..., leadership: _Optional[int] = ..., holder: _Optional[int] = ..., hasOnlyFolders: _Optional[bool] = ..., isFolderMissing: _Optional[bool] = ..., more: _Optional[_Iterable[_Union[Page, _Mapping]]] = ...) -> None: ...

class LoadObjectsRequest(_message.Message):
    __slots__ = ("user", "paths", "lengths", "modifiedMs", "hashes", "verifies")
    USER_FIELD_NUMBER: _ClassVar[int]
    PATHS_FIELD_NUMBER: _ClassVar[int]
    LENGTHS_FIELD_NUMBER: _ClassVar[int]
    MODIFIEDMS_FIELD_NUMBER: _ClassVar[int]
    HASHES_FIELD_NUMBER: _ClassVar[int]
    VERIFIES_FIELD_NUMBER: _ClassVar[int]
    user: str
    paths: _containers.RepeatedScalarFieldContainer[str]
    lengths: _containers.RepeatedScalarFieldContainer[int]
    modifiedMs: _containers.RepeatedScalarFieldContainer[int]
    hashes: _containers.RepeatedScalarFieldContainer[str]
    verifies: bool
    def __init__(self, user: _Optional[str] = ..., paths: _Optional[_Iterable[str]] = ..., lengths: _Optional[_Iterable[int]] = ..., modifiedMs: _Optional[_Iterable[int]] = ..., hashes: _Optional[_Iterable[str]] = ..., verifies: _Optional[bool] = ...) -> None: ...

class LoadObjectsResponse(_message.Message):
    __slots__ = ("holder", "blockIds", "wereCached", "verifiedBytes", "mendedBlocks")
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    BLOCKIDS_FIELD_NUMBER: _ClassVar[int]
    WERECACHED_FIELD_NUMBER: _ClassVar[int]
    VERIFIEDBYTES_FIELD_NUMBER: _ClassVar[int]
    MENDEDBLOCKS_FIELD_NUMBER: _ClassVar[int]
    holder: int
    blockIds: _containers.RepeatedScalarFieldContainer[int]
    wereCached: _containers.RepeatedScalarFieldContainer[bool]
    verifiedBytes: int
    mendedBlocks: int
    def __init__(self, holder: _Optional[int] = ..., blockIds: _Optional[_Iterable[int]] = ..., wereCached: _Optional[_Iterable[bool]] = ..., verifiedBytes: _Optional[int] = ..., mendedBlocks: _Optional[int] = ...) -> None: ...

class CheckLoadedRequest(_message.Message):
    __slots__ = ("blockIds",)
    BLOCKIDS_FIELD_NUMBER: _ClassVar[int]
    blockIds: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, blockIds: _Optional[_Iterable[int]] = ...) -> None: ...

class CheckLoadedResponse(_message.Message):
    __slots__ = ("holder", "evictedCount", "unownedIds")
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    EVICTEDCOUNT_FIELD_NUMBER: _ClassVar[int]
    UNOWNEDIDS_FIELD_NUMBER: _ClassVar[int]
    holder: int
    evictedCount: int
    unownedIds: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, holder: _Optional[int] = ..., evictedCount: _Optional[int] = ..., unownedIds: _Optional[_Iterable[int]] = ...) -> None: ...

class ObjectsRequest(_message.Message):
    __slots__ = ("holder", "paths", "etags", "top", "after", "fileIds")
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    PATHS_FIELD_NUMBER: _ClassVar[int]
    ETAGS_FIELD_NUMBER: _ClassVar[int]
    TOP_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    FILEIDS_FIELD_NUMBER: _ClassVar[int]
    holder: int
    paths: _containers.RepeatedScalarFieldContainer[str]
    etags: _containers.RepeatedScalarFieldContainer[bytes]
    top: str
    after: str
    fileIds: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, holder: _Optional[int] = ..., paths: _Optional[_Iterable[str]] = ..., etags: _Optional[_Iterable[bytes]] = ..., top: _Optional[str] = ..., after: _Optional[str] = ..., fileIds: _Optional[_Iterable[int]] = ...) -> None: ...

class CachedObjects(_message.Message):
    __slots__ = ("paths", "lengths", "modifiedMs", "heldBytes", "blockIds", "directories", "locations", "areInTopTier", "after")
    PATHS_FIELD_NUMBER: _ClassVar[int]
    LENGTHS_FIELD_NUMBER: _ClassVar[int]
    MODIFIEDMS_FIELD_NUMBER: _ClassVar[int]
    HELDBYTES_FIELD_NUMBER: _ClassVar[int]
    BLOCKIDS_FIELD_NUMBER: _ClassVar[int]
    DIRECTORIES_FIELD_NUMBER: _ClassVar[int]
    LOCATIONS_FIELD_NUMBER: _ClassVar[int]
    AREINTOPTIER_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    paths: _containers.RepeatedScalarFieldContainer[str]
    lengths: _containers.RepeatedScalarFieldContainer[int]
    modifiedMs: _containers.RepeatedScalarFieldContainer[int]
    heldBytes: _containers.RepeatedScalarFieldContainer[int]
    blockIds: _containers.RepeatedScalarFieldContainer[int]
    directories: _containers.RepeatedScalarFieldContainer[int]
    locations: _containers.RepeatedScalarFieldContainer[bytes]
    areInTopTier: _containers.RepeatedScalarFieldContainer[bool]
    after: str
    def __init__(self, paths: _Optional[_Iterable[str]] = ..., lengths: _Optional[_Iterable[int]] = ..., modifiedMs: _Optional[_Iterable[int]] = ..., heldBytes: _Optional[_Iterable[int]] = ..., blockIds: _Optional[_Iterable[int]] = ..., directories: _Optional[_Iterable[int]] = ..., locations: _Optional[_Iterable[bytes]] = ..., areInTopTier: _Optional[_Iterable[bool]] = ..., after: _Optional[str] = ...) -> None: ...

class BucketPermissions(_message.Message):
    __slots__ = ("owner", "group", "mode")
    OWNER_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    owner: str
    group: str
    mode: int
    def __init__(self, owner: _Optional[str] = ..., group: _Optional[str] = ..., mode: _Optional[int] = ...) -> None: ...

class FolderSumsRequest(_message.Message):
    __slots__ = ("holder", "largestCount", "folders")
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    LARGESTCOUNT_FIELD_NUMBER: _ClassVar[int]
    FOLDERS_FIELD_NUMBER: _ClassVar[int]
    holder: int
    largestCount: int
    folders: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, holder: _Optional[int] = ..., largestCount: _Optional[int] = ..., folders: _Optional[_Iterable[str]] = ...) -> None: ...

class FolderSums(_message.Message):
    __slots__ = ("mounts", "folders")
    class MountsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    class FoldersEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    MOUNTS_FIELD_NUMBER: _ClassVar[int]
    FOLDERS_FIELD_NUMBER: _ClassVar[int]
    mounts: _containers.ScalarMap[str, int]
    folders: _containers.ScalarMap[str, int]
    def __init__(self, mounts: _Optional[_Mapping[str, int]] = ..., folders: _Optional[_Mapping[str, int]] = ...) -> None: ...

class HandOverRequest(_message.Message):
    __slots__ = ("holder", "path", "range", "isPreview", "previewsAll")
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    RANGE_FIELD_NUMBER: _ClassVar[int]
    ISPREVIEW_FIELD_NUMBER: _ClassVar[int]
    PREVIEWSALL_FIELD_NUMBER: _ClassVar[int]
    holder: int
    path: str
    range: Listing
    isPreview: bool
    previewsAll: bool
    def __init__(self, holder: _Optional[int] = ..., path: _Optional[str] = ..., range: _Optional[_Union[Listing, _Mapping]] = ..., isPreview: _Optional[bool] = ..., previewsAll: _Optional[bool] = ...) -> None: ...

class OwnerResponse(_message.Message):
    __slots__ = ("objects", "hasMore", "vacated", "confirmedCount", "forgotten", "usedFolders", "more")
    OBJECTS_FIELD_NUMBER: _ClassVar[int]
    HASMORE_FIELD_NUMBER: _ClassVar[int]
    VACATED_FIELD_NUMBER: _ClassVar[int]
    CONFIRMEDCOUNT_FIELD_NUMBER: _ClassVar[int]
    FORGOTTEN_FIELD_NUMBER: _ClassVar[int]
    USEDFOLDERS_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    objects: _containers.RepeatedCompositeFieldContainer[OwnedObject]
    hasMore: bool
    vacated: str
    confirmedCount: int
    forgotten: _containers.RepeatedScalarFieldContainer[str]
    usedFolders: bytes
    more: _containers.RepeatedCompositeFieldContainer[OwnerResponse]
    def __init__(self, objects: _Optional[_Iterable[_Union[OwnedObject, _Mapping]]] = ..., hasMore: _Optional[bool] = ..., vacated: _Optional[str] = ..., confirmedCount: _Optional[int] = ..., forgotten: _Optional[_Iterable[str]] = ..., usedFolders: _Optional[bytes] = ..., more: _Optional[_Iterable[_Union[OwnerResponse, _Mapping]]] = ...) -> None: ...

class OwnedObject(_message.Message):
    __slots__ = ("path", "ufsPath", "fileId", "version", "accessedMs", "ageS", "voidAgeS", "permissions", "mountPointId", "formerHolder", "isUnopened")
    PATH_FIELD_NUMBER: _ClassVar[int]
    UFSPATH_FIELD_NUMBER: _ClassVar[int]
    FILEID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    ACCESSEDMS_FIELD_NUMBER: _ClassVar[int]
    AGES_FIELD_NUMBER: _ClassVar[int]
    VOIDAGES_FIELD_NUMBER: _ClassVar[int]
    PERMISSIONS_FIELD_NUMBER: _ClassVar[int]
    MOUNTPOINTID_FIELD_NUMBER: _ClassVar[int]
    FORMERHOLDER_FIELD_NUMBER: _ClassVar[int]
    ISUNOPENED_FIELD_NUMBER: _ClassVar[int]
    path: str
    ufsPath: str
    fileId: int
    version: Version
    accessedMs: int
    ageS: float
    voidAgeS: float
    permissions: BucketPermissions
    mountPointId: int
    formerHolder: int
    isUnopened: bool
    def __init__(self, path: _Optional[str] = ..., ufsPath: _Optional[str] = ..., fileId: _Optional[int] = ..., version: _Optional[_Union[Version, _Mapping]] = ..., accessedMs: _Optional[int] = ..., ageS: _Optional[float] = ..., voidAgeS: _Optional[float] = ..., permissions: _Optional[_Union[BucketPermissions, _Mapping]] = ..., mountPointId: _Optional[int] = ..., formerHolder: _Optional[int] = ..., isUnopened: _Optional[bool] = ...) -> None: ...

class RenewResponse(_message.Message):
    __slots__ = ("renewal", "statuses", "listings", "permits", "grantKey", "grantExpiresMs", "serial", "clusterId", "awayMounts", "nowS", "heldS", "objectSettings", "holderCount", "bypassed", "lastBypass", "ownersVersion", "slots", "news")
    RENEWAL_FIELD_NUMBER: _ClassVar[int]
    STATUSES_FIELD_NUMBER: _ClassVar[int]
    LISTINGS_FIELD_NUMBER: _ClassVar[int]
    PERMITS_FIELD_NUMBER: _ClassVar[int]
    GRANTKEY_FIELD_NUMBER: _ClassVar[int]
    GRANTEXPIRESMS_FIELD_NUMBER: _ClassVar[int]
    SERIAL_FIELD_NUMBER: _ClassVar[int]
    CLUSTERID_FIELD_NUMBER: _ClassVar[int]
    AWAYMOUNTS_FIELD_NUMBER: _ClassVar[int]
    NOWS_FIELD_NUMBER: _ClassVar[int]
    HELDS_FIELD_NUMBER: _ClassVar[int]
    OBJECTSETTINGS_FIELD_NUMBER: _ClassVar[int]
    HOLDERCOUNT_FIELD_NUMBER: _ClassVar[int]
    BYPASSED_FIELD_NUMBER: _ClassVar[int]
    LASTBYPASS_FIELD_NUMBER: _ClassVar[int]
    OWNERSVERSION_FIELD_NUMBER: _ClassVar[int]
    SLOTS_FIELD_NUMBER: _ClassVar[int]
    NEWS_FIELD_NUMBER: _ClassVar[int]
    renewal: Renewal
    statuses: _containers.RepeatedCompositeFieldContainer[Status]
    listings: _containers.RepeatedCompositeFieldContainer[Listing]
    permits: _containers.RepeatedCompositeFieldContainer[Permit]
    grantKey: bytes
    grantExpiresMs: int
    serial: int
    clusterId: str
    awayMounts: _containers.RepeatedScalarFieldContainer[int]
    nowS: float
    heldS: float
    objectSettings: int
    holderCount: int
    bypassed: _containers.RepeatedScalarFieldContainer[str]
    lastBypass: int
    ownersVersion: int
    slots: bytes
    news: _news_pb2.News
    def __init__(self, renewal: _Optional[_Union[Renewal, _Mapping]] = ..., statuses: _Optional[_Iterable[_Union[Status, _Mapping]]] = ..., listings: _Optional[_Iterable[_Union[Listing, _Mapping]]] = ..., permits: _Optional[_Iterable[_Union[Permit, _Mapping]]] = ..., grantKey: _Optional[bytes] = ..., grantExpiresMs: _Optional[int] = ..., serial: _Optional[int] = ..., clusterId: _Optional[str] = ..., awayMounts: _Optional[_Iterable[int]] = ..., nowS: _Optional[float] = ..., heldS: _Optional[float] = ..., objectSettings: _Optional[int] = ..., holderCount: _Optional[int] = ..., bypassed: _Optional[_Iterable[str]] = ..., lastBypass: _Optional[int] = ..., ownersVersion: _Optional[int] = ..., slots: _Optional[bytes] = ..., news: _Optional[_Union[_news_pb2.News, _Mapping]] = ...) -> None: ...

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
    __slots__ = ("folder", "after", "upto", "isRecursive", "mountId", "askedS", "takesUsedFolders")
    FOLDER_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    UPTO_FIELD_NUMBER: _ClassVar[int]
    ISRECURSIVE_FIELD_NUMBER: _ClassVar[int]
    MOUNTID_FIELD_NUMBER: _ClassVar[int]
    ASKEDS_FIELD_NUMBER: _ClassVar[int]
    TAKESUSEDFOLDERS_FIELD_NUMBER: _ClassVar[int]
    folder: str
    after: str
    upto: str
    isRecursive: bool
    mountId: int
    askedS: float
    takesUsedFolders: bool
    def __init__(self, folder: _Optional[str] = ..., after: _Optional[str] = ..., upto: _Optional[str] = ..., isRecursive: _Optional[bool] = ..., mountId: _Optional[int] = ..., askedS: _Optional[float] = ..., takesUsedFolders: _Optional[bool] = ...) -> None: ...

class Permit(_message.Message):
    __slots__ = ("user", "acls", "untilS")
    USER_FIELD_NUMBER: _ClassVar[int]
    ACLS_FIELD_NUMBER: _ClassVar[int]
    UNTILS_FIELD_NUMBER: _ClassVar[int]
    user: str
    acls: bytes
    untilS: float
    def __init__(self, user: _Optional[str] = ..., acls: _Optional[bytes] = ..., untilS: _Optional[float] = ...) -> None: ...
