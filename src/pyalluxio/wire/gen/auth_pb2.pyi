from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Identity(_message.Message):
    __slots__ = ("user", "connection_user", "method", "groups", "is_read_only", "paths", "credential", "expires_ms", "is_invited")
    USER_FIELD_NUMBER: _ClassVar[int]
    CONNECTION_USER_FIELD_NUMBER: _ClassVar[int]
    METHOD_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    IS_READ_ONLY_FIELD_NUMBER: _ClassVar[int]
    PATHS_FIELD_NUMBER: _ClassVar[int]
    CREDENTIAL_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_MS_FIELD_NUMBER: _ClassVar[int]
    IS_INVITED_FIELD_NUMBER: _ClassVar[int]
    user: str
    connection_user: str
    method: str
    groups: _containers.RepeatedScalarFieldContainer[str]
    is_read_only: bool
    paths: _containers.RepeatedScalarFieldContainer[str]
    credential: str
    expires_ms: int
    is_invited: bool
    def __init__(self, user: _Optional[str] = ..., connection_user: _Optional[str] = ..., method: _Optional[str] = ..., groups: _Optional[_Iterable[str]] = ..., is_read_only: _Optional[bool] = ..., paths: _Optional[_Iterable[str]] = ..., credential: _Optional[str] = ..., expires_ms: _Optional[int] = ..., is_invited: _Optional[bool] = ...) -> None: ...

class Credential(_message.Message):
    __slots__ = ("secret", "serial")
    SECRET_FIELD_NUMBER: _ClassVar[int]
    SERIAL_FIELD_NUMBER: _ClassVar[int]
    secret: str
    serial: str
    def __init__(self, secret: _Optional[str] = ..., serial: _Optional[str] = ...) -> None: ...

class Verdict(_message.Message):
    __slots__ = ("identity", "status", "reason")
    IDENTITY_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    identity: Identity
    status: int
    reason: str
    def __init__(self, identity: _Optional[_Union[Identity, _Mapping]] = ..., status: _Optional[int] = ..., reason: _Optional[str] = ...) -> None: ...

class VerifyCredentialsRequest(_message.Message):
    __slots__ = ("credentials",)
    CREDENTIALS_FIELD_NUMBER: _ClassVar[int]
    credentials: _containers.RepeatedCompositeFieldContainer[Credential]
    def __init__(self, credentials: _Optional[_Iterable[_Union[Credential, _Mapping]]] = ...) -> None: ...

class VerifyCredentialsResponse(_message.Message):
    __slots__ = ("verdicts",)
    VERDICTS_FIELD_NUMBER: _ClassVar[int]
    verdicts: _containers.RepeatedCompositeFieldContainer[Verdict]
    def __init__(self, verdicts: _Optional[_Iterable[_Union[Verdict, _Mapping]]] = ...) -> None: ...

class WhoAmIRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class Token(_message.Message):
    __slots__ = ("id", "user", "created_ms", "expires_ms", "is_read_only", "paths", "comment", "creator")
    ID_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    CREATED_MS_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_MS_FIELD_NUMBER: _ClassVar[int]
    IS_READ_ONLY_FIELD_NUMBER: _ClassVar[int]
    PATHS_FIELD_NUMBER: _ClassVar[int]
    COMMENT_FIELD_NUMBER: _ClassVar[int]
    CREATOR_FIELD_NUMBER: _ClassVar[int]
    id: str
    user: str
    created_ms: int
    expires_ms: int
    is_read_only: bool
    paths: _containers.RepeatedScalarFieldContainer[str]
    comment: str
    creator: str
    def __init__(self, id: _Optional[str] = ..., user: _Optional[str] = ..., created_ms: _Optional[int] = ..., expires_ms: _Optional[int] = ..., is_read_only: _Optional[bool] = ..., paths: _Optional[_Iterable[str]] = ..., comment: _Optional[str] = ..., creator: _Optional[str] = ...) -> None: ...

class Tokens(_message.Message):
    __slots__ = ("tokens",)
    TOKENS_FIELD_NUMBER: _ClassVar[int]
    tokens: _containers.RepeatedCompositeFieldContainer[Token]
    def __init__(self, tokens: _Optional[_Iterable[_Union[Token, _Mapping]]] = ...) -> None: ...

class CreateTokenRequest(_message.Message):
    __slots__ = ("secret_hash", "user", "lifetime_ms", "is_read_only", "paths", "comment")
    SECRET_HASH_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    LIFETIME_MS_FIELD_NUMBER: _ClassVar[int]
    IS_READ_ONLY_FIELD_NUMBER: _ClassVar[int]
    PATHS_FIELD_NUMBER: _ClassVar[int]
    COMMENT_FIELD_NUMBER: _ClassVar[int]
    secret_hash: str
    user: str
    lifetime_ms: int
    is_read_only: bool
    paths: _containers.RepeatedScalarFieldContainer[str]
    comment: str
    def __init__(self, secret_hash: _Optional[str] = ..., user: _Optional[str] = ..., lifetime_ms: _Optional[int] = ..., is_read_only: _Optional[bool] = ..., paths: _Optional[_Iterable[str]] = ..., comment: _Optional[str] = ...) -> None: ...

class ListTokensRequest(_message.Message):
    __slots__ = ("user",)
    USER_FIELD_NUMBER: _ClassVar[int]
    user: str
    def __init__(self, user: _Optional[str] = ...) -> None: ...

class RevokeTokenRequest(_message.Message):
    __slots__ = ("id",)
    ID_FIELD_NUMBER: _ClassVar[int]
    id: str
    def __init__(self, id: _Optional[str] = ...) -> None: ...

class CertificateRequest(_message.Message):
    __slots__ = ("serial",)
    SERIAL_FIELD_NUMBER: _ClassVar[int]
    serial: str
    def __init__(self, serial: _Optional[str] = ...) -> None: ...

class RestoreCertificateResponse(_message.Message):
    __slots__ = ("was_revoked",)
    WAS_REVOKED_FIELD_NUMBER: _ClassVar[int]
    was_revoked: bool
    def __init__(self, was_revoked: _Optional[bool] = ...) -> None: ...

class ListRevokedCertificatesRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class RevokedCertificates(_message.Message):
    __slots__ = ("revoked_ms",)
    class RevokedMsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: int
        def __init__(self, key: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...
    REVOKED_MS_FIELD_NUMBER: _ClassVar[int]
    revoked_ms: _containers.ScalarMap[str, int]
    def __init__(self, revoked_ms: _Optional[_Mapping[str, int]] = ...) -> None: ...
