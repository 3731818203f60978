"""The request to load a path, `alluxio.job.LoadJobRequest`, as official clients send it to the master.

It is a serialised object of Java with two fields: the path, and the options in the encoding of protobuf.
"""

from __future__ import annotations

import struct

from google.protobuf.message import DecodeError
from msgspec import Struct

from pyalluxio.wire.gen.file_system_master_pb2 import LoadJobPOptions
from pyalluxio.wire.java import java_stream
from pyalluxio.wire.java.java_stream import JavaObject, NotReadable

REQUEST = "alluxio.job.LoadJobRequest"
OPTIONS = "com.google.protobuf.GeneratedMessageLite$SerializedForm"

# What Java writes before the options and between them and the path: the descriptions of the classes.
_BEFORE_OPTIONS = (
    b"\xac\xed\x00\x05sr\x00\x1aalluxio.job.LoadJobR"
    b"equest\xc7\x16\xbc\xd5[b~7\x02\x00\x02L\x00\x08mOptions"
    b"t\x00\x1eLalluxio/grpc/LoadJobPOpt"
    b"ions;L\x00\x05mPatht\x00\x12Ljava/lang/S"
    b"tring;xpsr\x007com.google.proto"
    b"buf.GeneratedMessageLite$Ser"
    b"ializedForm\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\x03[\x00\x07asB"
    b"ytest\x00\x02[BL\x00\x0cmessageClasst\x00\x11L"
    b"java/lang/Class;L\x00\x10messageCl"
    b"assNameq\x00~\x00\x02xpur\x00\x02[B\xac\xf3\x17\xf8\x06\x08T\xe0"
    b"\x02\x00\x00xp"
)
_BEFORE_PATH = (
    b"vr\x00\x1calluxio.grpc.LoadJobPOpt"
    b"ions\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\x05J\x00\nbandwidth_"
    b"I\x00\nbitField0_B\x00\x15memoizedIsIn"
    b"itializedZ\x00\x0fpartialListing_Z"
    b"\x00\x07verify_xr\x00&com.google.prot"
    b"obuf.GeneratedMessageV3\x00\x00\x00\x00\x00"
    b"\x00\x00\x01\x02\x00\x01L\x00\runknownFieldst\x00%Lco"
    b"m/google/protobuf/UnknownFie"
    b"ldSet;xpt\x00\x1calluxio.grpc.Load"
    b"JobPOptionst"
)


class LoadRequest(Struct, frozen=True):
    """The path to load, and how."""

    path: str
    options: LoadJobPOptions


def read(data: bytes) -> LoadRequest:
    """Return the request.

    Raises:   NotReadable: it is something else, such as a request to copy.
    """
    request = java_stream.read(data, (REQUEST, OPTIONS))
    options, path = request.fields.get("mOptions"), request.fields.get("mPath")
    if request.class_name != REQUEST or not isinstance(options, JavaObject) or not isinstance(path, str):
        raise NotReadable(f"an object of class {request.class_name} is not a request to load a path")
    encoded = options.fields.get("asBytes")
    if not isinstance(encoded, bytes):
        raise NotReadable("the options of the load are missing")
    try:
        return LoadRequest(path, LoadJobPOptions.FromString(encoded))
    except DecodeError:
        raise NotReadable("the options of the load are not a LoadJobPOptions message") from None


def write(request: LoadRequest) -> bytes:
    """Return the bytes of a request."""
    options, path = request.options.SerializeToString(), java_stream.encoded_text(request.path)
    return b"".join(
        (_BEFORE_OPTIONS, struct.pack(">i", len(options)), options, _BEFORE_PATH, struct.pack(">H", len(path)), path)
    )
