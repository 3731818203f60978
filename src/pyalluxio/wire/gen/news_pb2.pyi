from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

class News(_message.Message):
    __slots__ = ("pinListId", "pinVersion", "sharesMark", "mayHaveOrders", "reportMark")
    PINLISTID_FIELD_NUMBER: _ClassVar[int]
    PINVERSION_FIELD_NUMBER: _ClassVar[int]
    SHARESMARK_FIELD_NUMBER: _ClassVar[int]
    MAYHAVEORDERS_FIELD_NUMBER: _ClassVar[int]
    REPORTMARK_FIELD_NUMBER: _ClassVar[int]
    pinListId: int
    pinVersion: int
    sharesMark: int
    mayHaveOrders: bool
    reportMark: int
    def __init__(self, pinListId: _Optional[int] = ..., pinVersion: _Optional[int] = ..., sharesMark: _Optional[int] = ..., mayHaveOrders: _Optional[bool] = ..., reportMark: _Optional[int] = ...) -> None: ...
