from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class FetchedObject(_message.Message):
    __slots__ = ("fileId", "mountId", "ufsPath", "contentHash", "lastModifiedMs", "ageMs", "xattr")
    class XattrEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: bytes
        def __init__(self, key: _Optional[str] = ..., value: _Optional[bytes] = ...) -> None: ...
    FILEID_FIELD_NUMBER: _ClassVar[int]
    MOUNTID_FIELD_NUMBER: _ClassVar[int]
    UFSPATH_FIELD_NUMBER: _ClassVar[int]
    CONTENTHASH_FIELD_NUMBER: _ClassVar[int]
    LASTMODIFIEDMS_FIELD_NUMBER: _ClassVar[int]
    AGEMS_FIELD_NUMBER: _ClassVar[int]
    XATTR_FIELD_NUMBER: _ClassVar[int]
    fileId: int
    mountId: int
    ufsPath: str
    contentHash: str
    lastModifiedMs: int
    ageMs: int
    xattr: _containers.ScalarMap[str, bytes]
    def __init__(self, fileId: _Optional[int] = ..., mountId: _Optional[int] = ..., ufsPath: _Optional[str] = ..., contentHash: _Optional[str] = ..., lastModifiedMs: _Optional[int] = ..., ageMs: _Optional[int] = ..., xattr: _Optional[_Mapping[str, bytes]] = ...) -> None: ...

class ReportAttributesRequest(_message.Message):
    __slots__ = ("objects",)
    OBJECTS_FIELD_NUMBER: _ClassVar[int]
    objects: _containers.RepeatedCompositeFieldContainer[FetchedObject]
    def __init__(self, objects: _Optional[_Iterable[_Union[FetchedObject, _Mapping]]] = ...) -> None: ...

class ReportAttributesResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...
