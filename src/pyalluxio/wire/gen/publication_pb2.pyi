from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Kind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ASK: _ClassVar[Kind]
    BEGIN: _ClassVar[Kind]
    END: _ClassVar[Kind]
ASK: Kind
BEGIN: Kind
END: Kind

class Step(_message.Message):
    __slots__ = ("kind", "ufsPath", "fileId", "number", "length", "contentHash", "isTaken", "isPersisted", "targetUfsPath", "onlyNew", "ifFileId", "isRenewal", "digest", "overflowedUfsPath", "isCompletedAtOnce", "keepsEncryption", "takesOptions", "ofUpload", "uploadFolderId", "uploadId", "arePartsRefused", "wasRepeated")
    KIND_FIELD_NUMBER: _ClassVar[int]
    UFSPATH_FIELD_NUMBER: _ClassVar[int]
    FILEID_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    LENGTH_FIELD_NUMBER: _ClassVar[int]
    CONTENTHASH_FIELD_NUMBER: _ClassVar[int]
    ISTAKEN_FIELD_NUMBER: _ClassVar[int]
    ISPERSISTED_FIELD_NUMBER: _ClassVar[int]
    TARGETUFSPATH_FIELD_NUMBER: _ClassVar[int]
    ONLYNEW_FIELD_NUMBER: _ClassVar[int]
    IFFILEID_FIELD_NUMBER: _ClassVar[int]
    ISRENEWAL_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    OVERFLOWEDUFSPATH_FIELD_NUMBER: _ClassVar[int]
    ISCOMPLETEDATONCE_FIELD_NUMBER: _ClassVar[int]
    KEEPSENCRYPTION_FIELD_NUMBER: _ClassVar[int]
    TAKESOPTIONS_FIELD_NUMBER: _ClassVar[int]
    OFUPLOAD_FIELD_NUMBER: _ClassVar[int]
    UPLOADFOLDERID_FIELD_NUMBER: _ClassVar[int]
    UPLOADID_FIELD_NUMBER: _ClassVar[int]
    AREPARTSREFUSED_FIELD_NUMBER: _ClassVar[int]
    WASREPEATED_FIELD_NUMBER: _ClassVar[int]
    kind: Kind
    ufsPath: str
    fileId: int
    number: int
    length: int
    contentHash: str
    isTaken: bool
    isPersisted: bool
    targetUfsPath: str
    onlyNew: bool
    ifFileId: int
    isRenewal: bool
    digest: str
    overflowedUfsPath: str
    isCompletedAtOnce: bool
    keepsEncryption: bool
    takesOptions: bool
    ofUpload: Kind
    uploadFolderId: int
    uploadId: str
    arePartsRefused: bool
    wasRepeated: bool
    def __init__(self, kind: _Optional[_Union[Kind, str]] = ..., ufsPath: _Optional[str] = ..., fileId: _Optional[int] = ..., number: _Optional[int] = ..., length: _Optional[int] = ..., contentHash: _Optional[str] = ..., isTaken: _Optional[bool] = ..., isPersisted: _Optional[bool] = ..., targetUfsPath: _Optional[str] = ..., onlyNew: _Optional[bool] = ..., ifFileId: _Optional[int] = ..., isRenewal: _Optional[bool] = ..., digest: _Optional[str] = ..., overflowedUfsPath: _Optional[str] = ..., isCompletedAtOnce: _Optional[bool] = ..., keepsEncryption: _Optional[bool] = ..., takesOptions: _Optional[bool] = ..., ofUpload: _Optional[_Union[Kind, str]] = ..., uploadFolderId: _Optional[int] = ..., uploadId: _Optional[str] = ..., arePartsRefused: _Optional[bool] = ..., wasRepeated: _Optional[bool] = ...) -> None: ...

class BucketUpload(_message.Message):
    __slots__ = ("mountId", "ufsPath", "key", "id", "secret", "isSummed", "folderId", "tag")
    MOUNTID_FIELD_NUMBER: _ClassVar[int]
    UFSPATH_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    SECRET_FIELD_NUMBER: _ClassVar[int]
    ISSUMMED_FIELD_NUMBER: _ClassVar[int]
    FOLDERID_FIELD_NUMBER: _ClassVar[int]
    TAG_FIELD_NUMBER: _ClassVar[int]
    mountId: int
    ufsPath: str
    key: str
    id: str
    secret: bytes
    isSummed: bool
    folderId: int
    tag: bytes
    def __init__(self, mountId: _Optional[int] = ..., ufsPath: _Optional[str] = ..., key: _Optional[str] = ..., id: _Optional[str] = ..., secret: _Optional[bytes] = ..., isSummed: _Optional[bool] = ..., folderId: _Optional[int] = ..., tag: _Optional[bytes] = ...) -> None: ...

class Reply(_message.Message):
    __slots__ = ("fileId", "unfinishedUfsPath", "onlyNew", "ifHash", "isFence", "knowsTargets", "isEndOptional", "isJournaled", "upload")
    FILEID_FIELD_NUMBER: _ClassVar[int]
    UNFINISHEDUFSPATH_FIELD_NUMBER: _ClassVar[int]
    ONLYNEW_FIELD_NUMBER: _ClassVar[int]
    IFHASH_FIELD_NUMBER: _ClassVar[int]
    ISFENCE_FIELD_NUMBER: _ClassVar[int]
    KNOWSTARGETS_FIELD_NUMBER: _ClassVar[int]
    ISENDOPTIONAL_FIELD_NUMBER: _ClassVar[int]
    ISJOURNALED_FIELD_NUMBER: _ClassVar[int]
    UPLOAD_FIELD_NUMBER: _ClassVar[int]
    fileId: int
    unfinishedUfsPath: str
    onlyNew: bool
    ifHash: str
    isFence: bool
    knowsTargets: bool
    isEndOptional: bool
    isJournaled: bool
    upload: BucketUpload
    def __init__(self, fileId: _Optional[int] = ..., unfinishedUfsPath: _Optional[str] = ..., onlyNew: _Optional[bool] = ..., ifHash: _Optional[str] = ..., isFence: _Optional[bool] = ..., knowsTargets: _Optional[bool] = ..., isEndOptional: _Optional[bool] = ..., isJournaled: _Optional[bool] = ..., upload: _Optional[_Union[BucketUpload, _Mapping]] = ...) -> None: ...
