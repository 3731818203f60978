"""A request for every RPC, aimed at alice's private things, and what another user must get; see `test_every_rpc`.

These expectations are written down apart from `wire/server/access.py`, so that a wrong rule there fails the test.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, NamedTuple

from pyalluxio.errors import Status
from pyalluxio.wire.gen.file_system_master_pb2 import LoadJobPOptions
from pyalluxio.wire.java import job_configs, load_request

OK, DENIED, HIDDEN = Status.OK, Status.PERMISSION_DENIED, Status.NOT_FOUND
FOLDER, FILE, UNFINISHED, MOUNT = "/alice", "/alice/merger-plans", "/alice/draft-of-offer", "/alice/legal-archive"
CONTENT = b"we buy them on Monday"


@dataclass(frozen=True)
class Private:
    """What a stranger might learn or guess: ids are sequential."""

    file_id: int
    block_id: int
    ufs_path: str
    unfinished_id: int
    unfinished_block_id: int
    unfinished_ufs_path: str
    mount_uri: str
    job: int
    sync: int
    token_id: str
    serial: str
    worker_port: int


class Case(NamedTuple):
    """The fields of a request, and the status for other users. For alice's read-only token it is `read_only`."""

    fields: dict[str, Any]
    stranger: Status = DENIED
    read_only: Status = DENIED
    is_open: bool = False


def reads(stranger: Status = DENIED, /, **fields: Any) -> list[Case]:
    """Alice gets an answer, which shows that the request is a real one."""
    return [Case(fields, stranger, OK)]


def refused(stranger: Status = DENIED, /, **fields: Any) -> list[Case]:
    return [Case(fields, stranger)]


def loads(**fields: Any) -> list[Case]:
    """Alice may load her file. An option of the request is invalid, so that no job begins."""
    return [Case(fields, DENIED, Status.INVALID_ARGUMENT)]


def cases(it: Private) -> dict[str, list[Case]]:
    """Return the cases by the last word of the service and the name of the RPC."""
    by_service = {**_of_files(it), **_of_masters(it), **_of_workers(it)}
    return {f"{service}/{name}": found for service, of_it in by_service.items() for name, found in of_it.items()}


def _of_files(it: Private) -> dict[str, dict[str, list[Case]]]:
    load = {"type": "load", "path": FILE}
    whole = {"recursive": True}
    own_keys = {"s3a.accessKeyId": "bob", "s3a.secretKey": "bob", "alluxio.underfs.s3.endpoint": "http://127.0.0.1:1"}
    of_workers = {"GetFileInfo": refused(fileId=it.file_id), "GetUfsInfo": refused(mountId=1)}
    return {
        "FileSystemMasterClientService": {
            "CheckAccess": reads(path=FILE, options={"bits": "READ"}),
            "CheckConsistency": reads(path=FOLDER),
            "Exists": reads(path=FILE) + reads(path=f"{FOLDER}/missing") + reads(path=f"{FILE}/below"),
            "GetStatus": reads(path=FILE) + reads(path=FILE, options={"accessMode": "READ"}),
            "GetFilePath": reads(fileId=it.file_id),
            "ListStatus": reads(path=FOLDER) + reads(OK, path="/", options=whole),
            "ListStatusPartial": reads(path=FOLDER)
            + reads(OK, path="/", options={"options": whole})
            + reads(path="/", options={"options": whole, "offsetId": it.file_id})
            + reads(OK, path="/", options={"options": whole, "keys": {"count": 99, "after": "alice/"}}),
            "GetMountTable": reads(OK),
            "GetSyncPathList": reads(OK),
            "GetStateLockHolders": reads(OK),
            "ReverseResolve": reads(ufsUri=f"{it.mount_uri}/a"),
            "NeedsSync": reads(path=FILE),
            "GetJobProgress": reads(HIDDEN, jobDescription=load),
            "GetSyncProgress": reads(HIDDEN, taskGroupId=it.sync),
            "CompleteFile": refused(path=UNFINISHED) + refused(path=UNFINISHED, options={"fileId": it.unfinished_id}),
            "CreateDirectory": refused(path=f"{FOLDER}/new"),
            "CreateFile": refused(path=FILE, options={"overwrite": True, "blockSizeBytes": 1 << 20}),
            "Free": refused(path=FILE) + refused(path="/", options=whole),
            "GetNewBlockIdForFile": refused(path=UNFINISHED, options={"fileId": it.unfinished_id}),
            "Mount": refused(alluxioPath=f"{FOLDER}/m", ufsPath="s3://bucket/", options={"properties": own_keys}),
            "Unmount": refused(alluxioPath=MOUNT),
            "UpdateMount": refused(alluxioPath=MOUNT, options={"readOnly": True}),
            "UpdateUfsMode": refused(ufsPath="/", options={"ufsMode": "NO_ACCESS"}),
            "Remove": refused(path=FILE) + refused(path=UNFINISHED, options={"unfinishedFileId": it.unfinished_id}),
            "Rename": refused(path=FILE, dstPath="/all/mine") + refused(path="/all/bobs", dstPath=f"{FOLDER}/new"),
            "ScheduleAsyncPersistence": refused(path=FILE),
            "SetAcl": refused(path=FILE, action="REMOVE_ALL"),
            "SetAttribute": refused(path=FILE, options={"pinned": True})
            + refused(path=FILE, options={"owner": "bob"})
            + refused(path=FOLDER, options={"commonOptions": {"ttl": 0, "ttlAction": "DELETE"}}),
            "StartSync": refused(path=FILE) + refused(path="/"),
            "StopSync": refused(path=MOUNT),
            "SyncMetadata": refused(path=FILE),
            "SyncMetadataAsync": refused(path=FILE),
            "CancelSyncMetadata": refused(HIDDEN, taskGroupId=it.sync),
            "submitJob": loads(
                request_body=load_request.write(load_request.LoadRequest(FILE, LoadJobPOptions(bandwidth=-1)))
            ),
            "StopJob": reads(OK, jobDescription=load),
        },
        "FileSystemMasterWorkerService": of_workers | {"FileSystemHeartbeat": refused(), "GetPinnedFileIds": refused()},
        "FileSystemMasterJobService": of_workers,
        "JobMasterClientService": {
            "Submit": refused(job={"kind": "copy", "path": FILE, "destination": "/all/mine"})
            + refused(job={"kind": "free", "path": FILE})
            + refused(job={"kind": "persist", "path": FILE})
            + refused(job={"kind": "sync", "path": FILE})
            + loads(job={"kind": "load", "path": FILE, "copies": 0}),
            "Run": loads(jobConfig=job_configs.write(job_configs.LoadConfig(path=FILE, replication=0)))
            + refused(jobConfig=job_configs.write(job_configs.MigrateConfig(source=FILE, destination="/all/mine"))),
            "Cancel": reads(HIDDEN, jobId=it.job),
            "GetJobStatus": reads(HIDDEN, jobId=it.job),
            "GetJobStatusDetailed": reads(HIDDEN, jobId=it.job),
            "GetCmdStatus": reads(HIDDEN, jobControlId=it.job),
            "GetCmdStatusDetailed": reads(HIDDEN, jobControlId=it.job),
            **_each(reads(OK), "ListAll GetJobServiceSummary GetAllWorkerHealth GetAllMasterStatus"),
        },
    }


def _of_masters(it: Private) -> dict[str, dict[str, list[Case]]]:
    worker = {"workerHostname": "127.0.0.1"}
    member = {"serverAddress": {"host": "127.0.0.1", "rpcPort": 1}}
    return {
        "ServiceVersionClientService": {"getServiceVersion": [Case({}, OK, OK, is_open=True)]},
        "GrantService": {"Authorize": refused()},
        "GroupService": {"SizeGroup": refused()},
        "LeaseService": {
            "RenewLease": refused(),
            "ReportReads": refused(),
            "OpenFiles": refused(),
            "GetPage": refused(path=FILE, mayList=True),
        },
        "ChangeService": {"AskAndTell": refused(), "ReportDoubt": refused(path=FILE, isDeletion=True)},
        "HoldService": {
            "GetDeletedFile": [Case({"fileId": it.file_id}, HIDDEN, HIDDEN)],
        },
        "SessionService": {
            "RenewSession": reads(OK, writtenFileIds=[it.unfinished_id], heldFileIds=[it.file_id]),
            "OpenSession": reads(OK),
            "SetLock": reads(lock={"path": FILE, "ranges": [0, 9, 0]})
            + reads(lock={"path": f"{FOLDER}/missing", "ranges": [0, 9, 0]}),
            "EndSessions": refused(client="host:/mnt"),
        },
        "HiddenKeyService": {
            "ListHiddenKeys": reads(path=f"{FOLDER}//", recursive=True),
            "FindLeftOut": reads(path=FOLDER, recursive=True),
            "DescribeKey": reads(path=f"{FOLDER}/why?"),
            "OpenKey": reads(path=FILE) + refused(path=f"/all/..{FILE}"),
            "CreateKey": refused(path=f"{FOLDER}/why?") + refused(path=f"/all/..{FILE}"),
            "DeleteKey": refused(path=f"{FOLDER}/why?") + refused(path=f"/{FILE}"),
            "TagKey": refused(path=f"{FOLDER}/why?"),
        },
        "KeyTicketService": _each(refused(), "UseTicket ReportStored"),
        "FetchedObjectService": {"ReportAttributes": refused()},
        "StorageLimitService": {"TakeAllowance": refused()},
        "QuotaService": {
            "SetQuota": refused(quota={"holder": {"kind": "USER", "name": "alice"}, "cachedBytes": 1}),
            "RemoveQuota": refused(kind="FOLDER", name=FOLDER),
            "ListQuotas": refused(),
        },
        "ShareService": {"SyncShares": refused(askedFileIds=[it.file_id])},
        "ProcessService": {"LogLevel": refused(level="DEBUG"), "Collect": refused(), "IdentifyCaller": refused()},
        "BlockMasterClientService": {
            "GetBlockInfo": reads(blockId=it.block_id) + refused(askedBlockIds=[it.block_id]),
            "DecommissionWorker": refused(**worker),
            "RemoveDisabledWorker": refused(**worker),
            **_each(reads(OK), "GetBlockMasterInfo GetCapacityBytes GetUsedBytes GetWorkerInfoList GetWorkerReport"),
            "GetWorkerLostStorage": reads(OK),
        },
        "BlockMasterWorkerService": {
            **_each(refused(blockId=it.block_id, length=1), "CommitBlock CommitBlockInUfs"),
            "BlockHeartbeat": refused(removedBlockIds=[it.block_id]),
            **_each(refused(), "GetWorkerId NotifyWorkerId RegisterWorker RegisterWorkerStream RequestRegisterLease"),
        },
        "MetaMasterClientService": {
            **_each(refused(), "Backup GetBackupStatus Checkpoint"),
            **_each(reads(OK), "GetConfigReport GetMasterInfo ListProxyStatus"),
        },
        "MetaMasterConfigurationService": {
            "GetConfiguration": [Case(fields, OK, OK, is_open=True) for fields in ({}, {"asInForce": True})],
            "GetConfigHash": [Case({}, OK, OK, is_open=True)],
            "SetPathConfiguration": refused(path=FOLDER, properties={"alluxio.user.file.create.ttl": "1"}),
            "RemovePathConfiguration": refused(path="/all"),
            "UpdateConfiguration": refused(properties={"alluxio.user.file.create.ttl": "1"}),
        },
        "MetaMasterMasterService": _each(refused(), "GetMasterId RegisterMaster MasterHeartbeat"),
        "MetaMasterProxyService": {"ProxyHeartbeat": refused(OK)},
        "RaftJournalService": _each(
            refused(), "RequestLatestSnapshotInfo RequestLatestSnapshotData UploadSnapshot DownloadSnapshot"
        ),
        "MetricsMasterClientService": {
            "GetMetrics": reads(OK) + reads(OK, cacheUse={}),
            "MetricsHeartbeat": reads(OK),
            "ClearMetrics": refused(),
        },
        "JournalMasterClientService": {
            "GetQuorumInfo": reads(OK, options={"problemsFor": "CALLER"}),
            "GetNodeState": reads(OK),
            "RemoveQuorumServer": refused(**member),
            "TransferLeadership": refused(**member),
            "ResetPriorities": refused(),
            "GetTransferLeaderMessage": reads(OK, transferId="1"),
        },
        "AuthService": {
            **_each(reads(OK), "WhoAmI VerifyCredentials"),
            "ListTokens": reads(OK, user="alice"),
            "CreateToken": [Case({"user": "root", "secret_hash": "0" * 64, "paths": ["/"]})],
            "RevokeToken": [Case({"id": it.token_id}, HIDDEN, HIDDEN)],
            "ListRevokedCertificates": refused(),
            **_each(refused(serial=it.serial), "RevokeCertificate RestoreCertificate"),
        },
    }


def _of_workers(it: Private) -> dict[str, dict[str, list[Case]]]:
    length, own, unfinished = len(CONTENT), it.block_id, it.unfinished_block_id
    stored = {"ufs_path": it.ufs_path, "block_size": length, "mountId": 1}
    read = {"block_id": own, "length": length, "chunk_size": 1 << 20}
    cache = {"block_id": own, "length": length, "open_ufs_block_options": stored}
    cache |= {"source_host": "127.0.0.1", "source_port": it.worker_port}
    target = {"ufs_path": it.unfinished_ufs_path, "mount_id": 1, "file_id": it.unfinished_id}
    store = {"type": "UFS_FILE", "id": it.unfinished_id, "create_ufs_file_options": target}
    block = {"block_id": own, "length": length, "ufs_path": it.ufs_path, "mountId": 1}
    return {
        "BlockWorker": {
            "ReadBlock": reads(**read) + reads(**read, open_ufs_block_options=stored),
            "OpenLocalBlock": [Case({"block_id": own}, DENIED, HIDDEN)],  # no caller gets the path of a block file
            "Cache": reads(**cache),
            "AsyncCache": reads(**cache),
            "Load": refused(blocks=[block], options={"tag": "", "position_short": False}),
            "WriteBlock": refused(command={"id": unfinished}) + refused(command=store),
            "CreateLocalBlock": refused(block_id=unfinished, space_to_reserve=1),
            "RemoveBlock": refused(block_id=own),
            "MoveBlock": refused(block_id=own, medium_type="MEM"),
            **_each(refused(), "ClearMetrics FreeWorker"),
        },
        "SmallBlockService": {
            "FetchAhead": reads(blocks=[read | {"open_ufs_block_options": stored}]),
            "PutBlock": refused(id=unfinished, data=b"forged"),
            "PutFile": refused(command=store, data=b"forged"),
        },
        # The worker's answer is "unchanged"; test_small_changes.py tries strangers in a bucket.
        "ObjectService": {
            "ChangeObject": refused(OK, change={"path": FILE, "isDeletion": True}),
            "ReadSource": reads(OK, path=FILE),
        },
        "FirstReadService": {
            "AwaitCached": reads(OK),
        },
        "BlockLinkService": {
            "LinkBlock": refused(id=unfinished, sourceId=own, length=length),
            "ExtendBlocks": refused(fileId=unfinished | 0xFFFFFF, sourceFileId=it.file_id, sourceLength=length),
            "StoreBlocks": refused(command=store, blockIds=[own], length=length),
            "BeginParts": refused(uploadFolderId=it.file_id, mountId=1, ufsPath=it.ufs_path),
        },
        "OwnerService": _each(
            refused(), "CheckLoaded ComparePage FindObjects FreeObjects HandOver LoadObjects SumFolders"
        ),
        "KeyTransferService": {"ReadKey": refused(ticket={"secret": b"guess"}), "WriteKey": refused()},
        "StorageCheckService": {"CheckStorage": refused(mountId=1)},
        "CopyService": {"Copy": refused(user="alice", paths=[{"source": FILE, "target": "/all/mine"}])},
    }


def _each(found: list[Case], names: str) -> dict[str, list[Case]]:
    return dict.fromkeys(names.split(), found)
