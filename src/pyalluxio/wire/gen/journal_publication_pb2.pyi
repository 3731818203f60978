from pyalluxio.wire.gen import acl_pb2 as _acl_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class PublicationEntry(_message.Message):
    __slots__ = ("file_id", "number", "kind", "mount_id", "path", "length", "content_hash", "digest", "replaced_hash", "replaced_id", "may_overwrite", "is_final", "is_stored", "acl", "xattr", "keeps_acl", "upload_folder_id", "upload_id", "is_unconditional")
    class XattrEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: bytes
        def __init__(self, key: _Optional[str] = ..., value: _Optional[bytes] = ...) -> None: ...
    FILE_ID_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    MOUNT_ID_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    LENGTH_FIELD_NUMBER: _ClassVar[int]
    CONTENT_HASH_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    REPLACED_HASH_FIELD_NUMBER: _ClassVar[int]
    REPLACED_ID_FIELD_NUMBER: _ClassVar[int]
    MAY_OVERWRITE_FIELD_NUMBER: _ClassVar[int]
    IS_FINAL_FIELD_NUMBER: _ClassVar[int]
    IS_STORED_FIELD_NUMBER: _ClassVar[int]
    ACL_FIELD_NUMBER: _ClassVar[int]
    XATTR_FIELD_NUMBER: _ClassVar[int]
    KEEPS_ACL_FIELD_NUMBER: _ClassVar[int]
    UPLOAD_FOLDER_ID_FIELD_NUMBER: _ClassVar[int]
    UPLOAD_ID_FIELD_NUMBER: _ClassVar[int]
    IS_UNCONDITIONAL_FIELD_NUMBER: _ClassVar[int]
    file_id: int
    number: int
    kind: str
    mount_id: int
    path: str
    length: int
    content_hash: str
    digest: str
    replaced_hash: str
    replaced_id: int
    may_overwrite: bool
    is_final: bool
    is_stored: bool
    acl: _acl_pb2.AccessControlList
    xattr: _containers.ScalarMap[str, bytes]
    keeps_acl: bool
    upload_folder_id: int
    upload_id: str
    is_unconditional: bool
    def __init__(self, file_id: _Optional[int] = ..., number: _Optional[int] = ..., kind: _Optional[str] = ..., mount_id: _Optional[int] = ..., path: _Optional[str] = ..., length: _Optional[int] = ..., content_hash: _Optional[str] = ..., digest: _Optional[str] = ..., replaced_hash: _Optional[str] = ..., replaced_id: _Optional[int] = ..., may_overwrite: _Optional[bool] = ..., is_final: _Optional[bool] = ..., is_stored: _Optional[bool] = ..., acl: _Optional[_Union[_acl_pb2.AccessControlList, _Mapping]] = ..., xattr: _Optional[_Mapping[str, bytes]] = ..., keeps_acl: _Optional[bool] = ..., upload_folder_id: _Optional[int] = ..., upload_id: _Optional[str] = ..., is_unconditional: _Optional[bool] = ...) -> None: ...

class PublicationClosedEntry(_message.Message):
    __slots__ = ("file_id", "number")
    FILE_ID_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    file_id: int
    number: int
    def __init__(self, file_id: _Optional[int] = ..., number: _Optional[int] = ...) -> None: ...
