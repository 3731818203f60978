from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class InviteRequest(_message.Message):
    __slots__ = ("role", "secret_hash", "lifetime_ms", "user", "is_read_only", "paths")
    ROLE_FIELD_NUMBER: _ClassVar[int]
    SECRET_HASH_FIELD_NUMBER: _ClassVar[int]
    LIFETIME_MS_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    IS_READ_ONLY_FIELD_NUMBER: _ClassVar[int]
    PATHS_FIELD_NUMBER: _ClassVar[int]
    role: str
    secret_hash: str
    lifetime_ms: int
    user: str
    is_read_only: bool
    paths: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, role: _Optional[str] = ..., secret_hash: _Optional[str] = ..., lifetime_ms: _Optional[int] = ..., user: _Optional[str] = ..., is_read_only: _Optional[bool] = ..., paths: _Optional[_Iterable[str]] = ...) -> None: ...

class InviteResponse(_message.Message):
    __slots__ = ("id", "expires_ms", "masters")
    ID_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_MS_FIELD_NUMBER: _ClassVar[int]
    MASTERS_FIELD_NUMBER: _ClassVar[int]
    id: str
    expires_ms: int
    masters: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, id: _Optional[str] = ..., expires_ms: _Optional[int] = ..., masters: _Optional[_Iterable[str]] = ...) -> None: ...

class Settings(_message.Message):
    __slots__ = ("properties",)
    class PropertiesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    properties: _containers.ScalarMap[str, str]
    def __init__(self, properties: _Optional[_Mapping[str, str]] = ...) -> None: ...

class Invitation(_message.Message):
    __slots__ = ("role", "secret")
    ROLE_FIELD_NUMBER: _ClassVar[int]
    SECRET_FIELD_NUMBER: _ClassVar[int]
    role: str
    secret: str
    def __init__(self, role: _Optional[str] = ..., secret: _Optional[str] = ...) -> None: ...

class ClusterDescription(_message.Message):
    __slots__ = ("version", "now_ms", "user", "masters", "journal_port", "properties", "storages", "shares_keys")
    class PropertiesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    VERSION_FIELD_NUMBER: _ClassVar[int]
    NOW_MS_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    MASTERS_FIELD_NUMBER: _ClassVar[int]
    JOURNAL_PORT_FIELD_NUMBER: _ClassVar[int]
    PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    STORAGES_FIELD_NUMBER: _ClassVar[int]
    SHARES_KEYS_FIELD_NUMBER: _ClassVar[int]
    version: str
    now_ms: int
    user: str
    masters: _containers.RepeatedScalarFieldContainer[str]
    journal_port: int
    properties: _containers.ScalarMap[str, str]
    storages: _containers.RepeatedCompositeFieldContainer[SharedStorage]
    shares_keys: bool
    def __init__(self, version: _Optional[str] = ..., now_ms: _Optional[int] = ..., user: _Optional[str] = ..., masters: _Optional[_Iterable[str]] = ..., journal_port: _Optional[int] = ..., properties: _Optional[_Mapping[str, str]] = ..., storages: _Optional[_Iterable[_Union[SharedStorage, _Mapping]]] = ..., shares_keys: _Optional[bool] = ...) -> None: ...

class SharedStorage(_message.Message):
    __slots__ = ("uri", "path", "options", "is_read_only")
    class OptionsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    URI_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    IS_READ_ONLY_FIELD_NUMBER: _ClassVar[int]
    uri: str
    path: str
    options: _containers.ScalarMap[str, str]
    is_read_only: bool
    def __init__(self, uri: _Optional[str] = ..., path: _Optional[str] = ..., options: _Optional[_Mapping[str, str]] = ..., is_read_only: _Optional[bool] = ...) -> None: ...

class EnrollRequest(_message.Message):
    __slots__ = ("invitation", "host", "public_key", "ports")
    INVITATION_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    PUBLIC_KEY_FIELD_NUMBER: _ClassVar[int]
    PORTS_FIELD_NUMBER: _ClassVar[int]
    invitation: Invitation
    host: str
    public_key: str
    ports: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, invitation: _Optional[_Union[Invitation, _Mapping]] = ..., host: _Optional[str] = ..., public_key: _Optional[str] = ..., ports: _Optional[_Iterable[int]] = ...) -> None: ...

class HostCertificate(_message.Message):
    __slots__ = ("certificate", "authority_key")
    CERTIFICATE_FIELD_NUMBER: _ClassVar[int]
    AUTHORITY_KEY_FIELD_NUMBER: _ClassVar[int]
    certificate: str
    authority_key: str
    def __init__(self, certificate: _Optional[str] = ..., authority_key: _Optional[str] = ...) -> None: ...

class DrainHostRequest(_message.Message):
    __slots__ = ("host", "is_cancelled", "only_checks")
    HOST_FIELD_NUMBER: _ClassVar[int]
    IS_CANCELLED_FIELD_NUMBER: _ClassVar[int]
    ONLY_CHECKS_FIELD_NUMBER: _ClassVar[int]
    host: str
    is_cancelled: bool
    only_checks: bool
    def __init__(self, host: _Optional[str] = ..., is_cancelled: _Optional[bool] = ..., only_checks: _Optional[bool] = ...) -> None: ...

class RevokeHostRequest(_message.Message):
    __slots__ = ("host",)
    HOST_FIELD_NUMBER: _ClassVar[int]
    host: str
    def __init__(self, host: _Optional[str] = ...) -> None: ...

class Done(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...
