"""The calls of lease.proto between a leader and its workers, each with the types of its request and its reply."""

from __future__ import annotations

from typing import Final, Generic, TypeVar

from google.protobuf.message import Message

from pyalluxio.wire.gen import lease_pb2 as pb

Request = TypeVar("Request", bound=Message)
Reply = TypeVar("Reply", bound=Message)


class Rpc(str, Generic[Request, Reply]):
    """The name of a call. Its types exist only for the type checker."""

    __slots__ = ()


# To the leader.
OPEN_FILES: Final = Rpc[pb.OpenRequest, pb.OpenResponse]("OpenFiles")
GET_PAGE: Final = Rpc[pb.PageRequest, pb.Page]("GetPage")

# To a worker.
HAND_OVER: Final = Rpc[pb.HandOverRequest, pb.OwnerResponse]("HandOver")
COMPARE_PAGE: Final = Rpc[pb.Page, pb.OwnerResponse]("ComparePage")
FIND_OBJECTS: Final = Rpc[pb.ObjectsRequest, pb.CachedObjects]("FindObjects")
FREE_OBJECTS: Final = Rpc[pb.ObjectsRequest, pb.CachedObjects]("FreeObjects")
SUM_FOLDERS: Final = Rpc[pb.FolderSumsRequest, pb.FolderSums]("SumFolders")
