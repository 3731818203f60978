from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class SaslMessageType(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CHALLENGE: _ClassVar[SaslMessageType]
    SUCCESS: _ClassVar[SaslMessageType]

class ChannelAuthenticationScheme(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    NOSASL: _ClassVar[ChannelAuthenticationScheme]
    SIMPLE: _ClassVar[ChannelAuthenticationScheme]
    CUSTOM: _ClassVar[ChannelAuthenticationScheme]
CHALLENGE: SaslMessageType
SUCCESS: SaslMessageType
NOSASL: ChannelAuthenticationScheme
SIMPLE: ChannelAuthenticationScheme
CUSTOM: ChannelAuthenticationScheme

class SaslMessage(_message.Message):
    __slots__ = ("messageType", "message", "clientId", "authenticationScheme", "channelRef", "directVersion", "directSecret", "readPort", "callPort", "linkPort", "localKey", "rpcPort", "canRenew", "upId", "release")
    MESSAGETYPE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    CLIENTID_FIELD_NUMBER: _ClassVar[int]
    AUTHENTICATIONSCHEME_FIELD_NUMBER: _ClassVar[int]
    CHANNELREF_FIELD_NUMBER: _ClassVar[int]
    DIRECTVERSION_FIELD_NUMBER: _ClassVar[int]
    DIRECTSECRET_FIELD_NUMBER: _ClassVar[int]
    READPORT_FIELD_NUMBER: _ClassVar[int]
    CALLPORT_FIELD_NUMBER: _ClassVar[int]
    LINKPORT_FIELD_NUMBER: _ClassVar[int]
    LOCALKEY_FIELD_NUMBER: _ClassVar[int]
    RPCPORT_FIELD_NUMBER: _ClassVar[int]
    CANRENEW_FIELD_NUMBER: _ClassVar[int]
    UPID_FIELD_NUMBER: _ClassVar[int]
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    messageType: SaslMessageType
    message: bytes
    clientId: str
    authenticationScheme: ChannelAuthenticationScheme
    channelRef: str
    directVersion: int
    directSecret: bytes
    readPort: int
    callPort: int
    linkPort: int
    localKey: bytes
    rpcPort: int
    canRenew: bool
    upId: str
    release: str
    def __init__(self, messageType: _Optional[_Union[SaslMessageType, str]] = ..., message: _Optional[bytes] = ..., clientId: _Optional[str] = ..., authenticationScheme: _Optional[_Union[ChannelAuthenticationScheme, str]] = ..., channelRef: _Optional[str] = ..., directVersion: _Optional[int] = ..., directSecret: _Optional[bytes] = ..., readPort: _Optional[int] = ..., callPort: _Optional[int] = ..., linkPort: _Optional[int] = ..., localKey: _Optional[bytes] = ..., rpcPort: _Optional[int] = ..., canRenew: _Optional[bool] = ..., upId: _Optional[str] = ..., release: _Optional[str] = ...) -> None: ...
