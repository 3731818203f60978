"""Our message definitions against the reference descriptor sets of Alluxio 2.9.6 and Ratis 2.4.1."""

from __future__ import annotations

from importlib import import_module
from pathlib import Path

from google.protobuf import descriptor_pb2

from pyalluxio.wire import gen
from pyalluxio.wire.methods import SERVICES, methods_of

DATA = Path(__file__).parent / "data"
# Ratis ships the messages of its examples and its Netty transport in the same jar; masters never get those.
NOT_SPOKEN = {"Examples.proto", "Experiments.proto", "Netty.proto", "RMap.proto"}

# Definitions of our own: no official program uses them, and their names clash with none.
OWN = "pyalluxio."

# What our messages have beyond the reference: absent from official peers, and ignored by them.
ADDED_FROM = 10000
PARTIAL_BLOCKS = {"partialBlockIds": 10040, "partialBytes": 10041, "partialTiers": 10042}
ADDITIONS = {
    "ratis.common.RequestVoteRequestProto": {"transferTerm": 10001},
    "ratis.common.RequestVoteReplyProto": {"isRecovering": 10001, "knowsNothing": 10002},
    "ratis.common.StartLeaderElectionReplyProto": {"isUnwilling": 10001},
    "ratis.common.AppendEntriesRequestProto": {"admitsRecovery": 10001},
    "ratis.common.AppendEntriesReplyProto": {"promiseMs": 10001, "recovery": 10002, "featureLevel": 10003},
    "ratis.common.InstallSnapshotReplyProto": {"recovery": 10001},
    "alluxio.grpc.sasl.SaslMessage": {
        "directVersion": 10001,
        "directSecret": 10003,
        "readPort": 10090,
        "callPort": 10091,
        "linkPort": 10092,
        "localKey": 10093,
        "rpcPort": 10004,
        "canRenew": 10010,
        "upId": 10094,
        "release": 10200,
    },
    "alluxio.grpc.block.RegisterWorkerPRequest": {
        "reportSession": 10001,
        "reportNumber": 10002,
        "run": 10003,
        "holdsLeases": 10090,
        **PARTIAL_BLOCKS,
        "digestTiers": 10140,
        "blockCounts": 10141,
        "blockMarks": 10142,
    },
    "alluxio.grpc.block.RegisterWorkerPResponse": {"knowsBlocks": 10140},
    "alluxio.grpc.file.FileInfo": {
        "isVolatile": 10001,
        "grant": 10040,
        "stableId": 10120,
        "siblings": 10121,
        "isOwned": 10130,
    },
    "alluxio.grpc.block.GetBlockInfoPRequest": {"askedBlockIds": 10001, "wantsReplicaCounts": 10002},
    "alluxio.grpc.block.GetBlockInfoPResponse": {"lengths": 10001, "replicaCounts": 10002},
    "alluxio.grpc.block.GetWorkerInfoListPOptions": {"knownVersion": 10120},
    "alluxio.grpc.block.GetWorkerInfoListPResponse": {"version": 10120, "hasOnlyChanges": 10121, "leftIds": 10122},
    "alluxio.grpc.block.CacheRequest": {"isHot": 10001, "isForOwner": 10002, "readBytes": 10003, "grant": 10040},
    "alluxio.grpc.block.FreeWorkerResponse": {"freedBlocks": 10001, "onlyCopies": 10002, "blocksInUse": 10003},
    "alluxio.grpc.block.OpenLocalBlockRequest": {
        "readBlockIds": 10001,
        "reportsReadBytes": 10030,
        "countedBlockIds": 10031,
        "countedBytes": 10032,
        "grant": 10040,
        "takesDescriptor": 10041,
    },
    "alluxio.grpc.block.OpenLocalBlockResponse": {
        "mayOpenOthers": 10001,
        "takesReadBytes": 10030,
        "socketName": 10040,
        "socketUserId": 10041,
        "ticket": 10042,
    },
    "alluxio.grpc.block.CreateLocalBlockResponse": {"takesChecksums": 10002},
    "alluxio.grpc.block.ReadRequest": {
        "isForMending": 10001,
        "wantsChecksum": 10002,
        "wantsChunkChecksums": 10003,
        "fetchesWhole": 10004,
        "openForMs": 10005,
        "isForServer": 10030,
        "forUser": 10031,
        "grant": 10040,
        "isFromLink": 10200,
    },
    "alluxio.grpc.block.ReadResponse": {"crc32c": 10001, "chunkChecksum": 10002},
    "alluxio.grpc.block.WriteResponse": {
        "comparesChecksums": 10010,
        "isCached": 10011,
        "carriesBlocks": 10012,
        "blockError": 10013,
        "creditBytes": 10050,
    },
    "alluxio.grpc.block.LoadRequest": {
        "blockIdsToVerify": 10001,
        "blockIdsToSum": 10002,
        "wantsMd5": 10003,
        "blocksToCompare": 10004,
        "sumAlgorithm": 10005,
    },
    "alluxio.grpc.block.LoadResponse": {"verifiedBytes": 10001, "mendedBlocks": 10002, "sums": 10003},
    "alluxio.grpc.block.WriteRequestCommand": {
        "fromBlock": 10001,
        "fileBytes": 10002,
        "crc32c": 10010,
        "beginsBlock": 10011,
        "endsBlock": 10012,
        "uploadFolderId": 10030,
        "partNumber": 10031,
        "partMd5": 10032,
        "partSha256": 10033,
        "uploadTag": 10034,
        "copyOf": 10040,
        "isCarried": 10013,
        "pacedBytes": 10050,
    },
    "alluxio.grpc.block.CreateLocalBlockRequest": {
        "plannedBytes": 10001,
        "fileBytes": 10002,
        "refusedBytes": 10003,
        "checksums": 10004,
    },
    "alluxio.grpc.metric.ClientMetrics": {
        "pageCache": 10001,
        "unlinkedWorkers": 10002,
        "busyMountPercent": 10003,
        "mountedFolders": 10200,
    },
    "alluxio.grpc.metric.GetMetricsPOptions": {"cacheUse": 10001},
    "alluxio.grpc.metric.GetMetricsPResponse": {"cacheUse": 10001},
    "alluxio.grpc.block.GetWorkerIdPRequest": {"keptId": 10001},
    "alluxio.grpc.block.GetWorkerIdPResponse": {"clusterId": 10001},
    "alluxio.grpc.block.NotifyWorkerIdPRequest": {"hasNoDisk": 10160},
    "alluxio.grpc.block.NotifyWorkerIdPResponse": {"clusterId": 10001, "awaitsDisks": 10160, "masterRun": 10185},
    "alluxio.grpc.block.WorkerInfo": {
        "onlyThere": 10001,
        "activeStreams": 10002,
        "storesAttributes": 10003,
        "cachesPages": 10040,
        "holdsLeases": 10090,
        "clusterId": 10091,
        "passesParts": 10130,
        "unevictableBytes": 10140,
        "isSilent": 10200,
    },
    "alluxio.grpc.block.BlockHeartbeatPRequest": {
        "reportSession": 10001,
        "reportNumber": 10002,
        "acknowledgedReport": 10003,
        "digestTiers": 10004,
        "blockCounts": 10005,
        "blockMarks": 10006,
        "leaving": 10007,
        "activeStreams": 10008,
        "directories": 10009,
        **PARTIAL_BLOCKS,
        "reads": 10030,
        "owned": 10031,
        "host": 10032,
    },
    "alluxio.grpc.journal.GetQuorumInfoPOptions": {"anyMember": 10001, "admits": 10002, "problemsFor": 10003},
    "alluxio.grpc.journal.GetQuorumInfoPResponse": {
        "term": 10001,
        "answeredBy": 10002,
        "isServing": 10003,
        "noLeaderReason": 10004,
        "leaderSinceMs": 10005,
        "lastIndex": 10006,
        "webPort": 10007,
        "leaderRpcAddress": 10008,
        "featureLevel": 10009,
        "featureLevelOutlook": 10010,
        "problems": 10011,
        "release": 10200,
        "failovers": 10201,
    },
    "alluxio.grpc.version.GetServiceVersionPRequest": {"tellsOfCluster": 10001},
    "alluxio.grpc.version.GetServiceVersionPResponse": {"leader": 10001, "masters": 10002, "clusterId": 10003},
    "alluxio.grpc.journal.QuorumServerInfo": {
        "matchIndex": 10001,
        "lagEntries": 10002,
        "lastContactMs": 10003,
        "votes": 10004,
        "isRecovering": 10005,
        "rpcAddress": 10006,
    },
    "alluxio.grpc.file.UfsInfo": {"inode": 10001, "mounts": 10002, "mark": 10003},
    "alluxio.grpc.file.GetUfsInfoPOptions": {"publication": 10001},
    "alluxio.grpc.file.GetUfsInfoPResponse": {"publication": 10001},
    "alluxio.proto.dataserver.CreateUfsFileOptions": {
        "file_id": 10001,
        "target_ufs_path": 10002,
        "only_new": 10003,
        "if_file_id": 10004,
        "extended_hash": 10120,
        "xattr": 10010,
    },
    "alluxio.grpc.file.GetStatusPOptions": {
        "withObjectAttributes": 10010,
        "withObjectTags": 10011,
        "needsObjectAttributes": 10120,
        "confirmsAbsence": 10012,
        "willRead": 10020,
        "describesNewest": 10150,
    },
    "alluxio.proto.dataserver.OpenUfsBlockOptions": {"contentHash": 10020},
    "alluxio.grpc.file.GetPinnedFileIdsPRequest": {
        "listId": 10001,
        "version": 10002,
        "nextFileId": 10003,
        "askedFileIds": 10004,
        "writtenFileIds": 10005,
        "needsRoom": 10006,
    },
    "alluxio.grpc.file.GetPinnedFileIdsPResponse": {
        "listId": 10001,
        "version": 10002,
        "nextFileId": 10003,
        "changesSince": 10004,
        "changes": 10005,
        "evictableFileIds": 10006,
        "unfinishedFileIds": 10007,
        "isPersisting": 10008,
        "hasShares": 10009,
    },
    "alluxio.grpc.file.FileSystemHeartbeatPOptions": {
        "failedFiles": 10001,
        "failures": 10002,
        "keepsEncryption": 10120,
        "readsPeers": 10121,
        "uploadingFiles": 10140,
        "takesOptions": 10150,
    },
    "alluxio.grpc.block.CommitBlockPRequest": {"needsFile": 10001, "others": 10002, "moreBlockIds": 10120},
    "alluxio.grpc.block.CommitBlockPResponse": {"tookMoreBlocks": 10120, "mayGrowFiles": 10121, "takenOtherIds": 10002},
    "alluxio.grpc.file.ListStatusPOptions": {
        "messageLength": 10001,
        "withoutIds": 10002,
        "namePrefix": 10003,
        "resumeAfter": 10004,
        "skipsForgotten": 10005,
        "takesSiblings": 10006,
        "withPercentages": 10020,
        "withLocations": 10021,
        "withLeftOut": 10030,
    },
    "alluxio.grpc.file.ListStatusPResponse": {"unanswered": 10001, "cachedObjects": 10020},
    "alluxio.grpc.file.CheckAccessPRequest": {"lateUploadBytes": 10061, "newXattr": 10150},
    "alluxio.grpc.file.CheckAccessPResponse": {"isConditionDecided": 10061, "takesOptions": 10150},
    "alluxio.grpc.file.GetMountTablePRequest": {"withFallbackTerms": 10060, "knownMirrorIds": 10061},
    "alluxio.grpc.file.GetMountTablePResponse": {"fallbackTerms": 10060},
    "alluxio.grpc.meta.GetConfigurationPResponse": {"hasReadOnlyBuckets": 10060},
    "alluxio.grpc.file.UnmountPResponse": {"dropped": 10001},
    "alluxio.grpc.file.CreateDirectoryPOptions": {
        "hasDefaultMode": 10020,
        "unmaskedMode": 10021,
        "umask": 10022,
        "sourceMode": 10023,
    },
    "alluxio.grpc.file.CreateFilePOptions": {
        "replaceWhenComplete": 10001,
        "renewsWhileOpen": 10002,
        "hiddenUntilComplete": 10003,
        "lengthBytes": 10004,
        "withAllBlocks": 10005,
        "mayBeDeferred": 10006,
        "ifFileId": 10007,
        "mayAwaitPublication": 10008,
        "appenderId": 10120,
        "appenderSendsBytes": 10121,
        "session": 10100,
        "hasDefaultMode": 10020,
        "unmaskedMode": 10021,
        "umask": 10022,
        "sourceMode": 10023,
    },
    "alluxio.grpc.file.CreateFilePResponse": {
        "knowsFileIds": 10001,
        "onlyBlockId": 10002,
        "isDeferred": 10003,
        "knowsIfFileId": 10004,
        "publishesOnce": 10005,
        "takesOnlyBlock": 10006,
        "uploadTag": 10030,
        "knowsDefaultMode": 10020,
        "sessionRenewalMs": 10100,
        "takesOptions": 10150,
    },
    "alluxio.grpc.file.GetNewBlockIdForFilePOptions": {"fileId": 10001, "lengthBytes": 10002},
    "alluxio.grpc.file.CompleteFilePOptions": {
        "fileId": 10001,
        "xattr": 10002,
        "nextRename": 10003,
        "onlyBlockId": 10004,
        "onlyBlockBytes": 10005,
        "returnsStatus": 10006,
        "mode": 10007,
    },
    "alluxio.grpc.file.CompleteFilePResponse": {"tookXattr": 10001, "isRenamed": 10002, "fileInfo": 10003},
    "alluxio.grpc.file.ListStatusPartialPOptions": {"keys": 10001},
    "alluxio.grpc.file.ListStatusPartialPResponse": {"keys": 10001, "cachedObjects": 10020},
    "alluxio.grpc.file.DeletePOptions": {
        "unfinishedFileId": 10001,
        "fileId": 10002,
        "isKey": 10003,
        "namedPath": 10020,
        "session": 10100,
    },
    "alluxio.grpc.file.SetAttributePOptions": {
        "writtenFileId": 10001,
        "countsAsSynced": 10002,
        "ifOriginId": 10003,
        "sticky": 10020,
    },
    "alluxio.grpc.file.SetAclPOptions": {"ifOriginId": 10001},
    "alluxio.grpc.file.CheckConsistencyPOptions": {"descendants": 10001},
    "alluxio.grpc.file.CheckConsistencyPResponse": {"directories": 10001},
    "alluxio.grpc.file.RenamePOptions": {
        "replaceFile": 10001,
        "completeFile": 10002,
        "ifFileId": 10003,
        "session": 10100,
    },
    "alluxio.grpc.file.RenamePResponse": {"replacedFile": 10001},
    "alluxio.grpc.job.JobInfo": {"facts": 10001},
    "alluxio.grpc.job.SubmitRequest": {"job": 10001},
    "alluxio.grpc.job.GetCmdStatusOptions": {"waitMs": 10001},
    "alluxio.grpc.job.GetCmdStatusResponse": {"facts": 10001},
    "alluxio.grpc.job.CmdStatusBlock": {"facts": 10001},
    "alluxio.grpc.meta.GetConfigurationPOptions": {"asInForce": 10001},
    "alluxio.grpc.meta.GetConfigReportPOptions": {"properties": 10001, "servers": 10002},
    "alluxio.grpc.meta.GetConfigReportPResponse": {
        "servers": 10001,
        "roles": 10002,
        "configurations": 10003,
        "unheard": 10004,
    },
    "alluxio.grpc.meta.MasterHeartbeatPRequest": {"evidenceAfter": 10001, "host": 10002},
    "alluxio.grpc.meta.MasterHeartbeatPResponse": {"evidence": 10001, "commonLevel": 10200, "commonLevelMs": 10201},
    "alluxio.grpc.meta.RegisterMasterPOptions": {"journalAddress": 10001},
    "alluxio.grpc.meta.AddQuorumServerRequest": {"featureLevel": 10001},
    "alluxio.grpc.meta.LatestSnapshotInfoPRequest": {"format": 10001, "takeUpTo": 10002},
    "alluxio.grpc.meta.SnapshotMetadata": {
        "format": 10001,
        "sizeBytes": 10002,
        "appliedIndex": 10003,
        "leads": 10004,
        "isBeingTaken": 10005,
        "offset": 10006,
    },
    "alluxio.grpc.meta.SnapshotData": {"description": 10001, "crc32c": 10002},
    "alluxio.proto.journal.JournalEntry": {
        "feature_level": 10001,
        "job": 10002,
        "job_progress": 10003,
        "job_removed": 10004,
        "token": 10030,
        "token_removed": 10031,
        "certificate_revoked": 10032,
        "certificate_restored": 10033,
        "loaded": 10038,
        "forget": 10039,
        "publication": 10040,
        "publication_closed": 10041,
        "lease": 10090,
        "session": 10100,
        "lock": 10101,
        "writer": 10102,
    },
    "alluxio.grpc.file.PersistFile": {
        "tempUfsPath": 10001,
        "fileInfo": 10002,
        "isScattered": 10003,
        "overflowedBlockIds": 10004,
    },
    "alluxio.grpc.block.BlockHeartbeatPResponse": {
        "acknowledgedReport": 10001,
        "leads": 10002,
        "term": 10003,
        "onlyHere": 10004,
        "mastersVersion": 10005,
        "workerCount": 10130,
        "paceMs": 10140,
        "news": 10150,
    },
}
# Our messages in official packages. The journal needs them there.
ADDED_MESSAGES = {
    "proto2 alluxio.proto.journal.FeatureLevelEntry",
    "proto2 alluxio.proto.journal.JobEntry",
    "proto2 alluxio.proto.journal.JobProgressEntry",
    "proto2 alluxio.proto.journal.JobRemovedEntry",
    "proto2 alluxio.proto.journal.LoadedEntry",
    "proto2 alluxio.proto.journal.ForgetEntry",
    "proto2 alluxio.proto.journal.TokenEntry",
    "proto2 alluxio.proto.journal.TokenRemovedEntry",
    "proto2 alluxio.proto.journal.CertificateRevokedEntry",
    "proto2 alluxio.proto.journal.CertificateRestoredEntry",
    "proto2 alluxio.proto.journal.PublicationEntry",
    "proto2 alluxio.proto.journal.PublicationClosedEntry",
    "proto2 alluxio.proto.journal.LeaseEntry",
    "proto2 alluxio.proto.journal.SessionEntry",
    "proto2 alluxio.proto.journal.LockEntry",
    "proto2 alluxio.proto.journal.WriterEntry",
    "proto2 alluxio.grpc.block.CopyOf",
}


def reference_files() -> list[descriptor_pb2.FileDescriptorProto]:
    files = []
    for name in ("alluxio-2.9.6.binpb", "ratis-2.4.1.binpb"):
        descriptors = descriptor_pb2.FileDescriptorSet.FromString((DATA / name).read_bytes())
        files += [file for file in descriptors.file if file.name not in NOT_SPOKEN]
    return files


def our_definitions() -> dict[str, object]:
    """Map full names of messages, enums and services to their descriptors, without file names and Java options."""
    found: dict[str, object] = {}
    for path in sorted(Path(gen.__file__).parent.glob("*_pb2.py")):
        module = import_module(f"pyalluxio.wire.gen.{path.stem}")
        file = descriptor_pb2.FileDescriptorProto()
        module.DESCRIPTOR.CopyToProto(file)
        if not f"{file.package}.".startswith(OWN):
            found.update(definitions(file))
    return found


def definitions(file: descriptor_pb2.FileDescriptorProto) -> dict[str, object]:
    syntax = file.syntax or "proto2"
    found: dict[str, object] = {}
    for item in [*file.message_type, *file.enum_type, *file.service]:
        normalized = type(item)()
        normalized.CopyFrom(item)
        if isinstance(normalized, descriptor_pb2.DescriptorProto):
            strip_json_names(normalized)
        if isinstance(normalized, descriptor_pb2.ServiceDescriptorProto):
            for method in normalized.method:
                if not method.options.ListFields():  # "options {}" and no options mean the same
                    method.ClearField("options")
        found[f"{syntax} {file.package}.{item.name}"] = normalized
    return found


def strip_json_names(message: descriptor_pb2.DescriptorProto) -> None:
    """Compilers fill `json_name` in some outputs only; it never travels."""
    for field in [*message.field, *message.extension]:
        field.ClearField("json_name")
    for nested in message.nested_type:
        strip_json_names(nested)


def take_additions(name: str, item: object) -> dict[str, int]:
    """Remove the fields that only we have from a definition; return their names and numbers."""
    if not isinstance(item, descriptor_pb2.DescriptorProto):
        return {}
    added = [field for field in item.field if field.number >= ADDED_FROM]
    for field in added:
        if field.proto3_optional:  # the compiler wraps such a field into a union of its own, the last one
            assert field.oneof_index == len(item.oneof_decl) - 1
            del item.oneof_decl[field.oneof_index]
        for entry in [each for each in item.nested_type if field.type_name.endswith(f".{item.name}.{each.name}")]:
            assert entry.options.map_entry  # the compiler's message for the entries of a map
            item.nested_type.remove(entry)
        item.field.remove(field)
    return {field.name: field.number for field in added}


OURS = our_definitions()
FOUND_ADDITIONS = {
    name.rpartition(" ")[2]: added for name, item in OURS.items() if (added := take_additions(name, item))
}
REFERENCE = {name: item for file in reference_files() for name, item in definitions(file).items()}


def test_definitions_equal_the_reference() -> None:
    """One wrong number or default, and an official peer reads something else than was meant."""
    wrong = [name for name, item in REFERENCE.items() if OURS.get(name) != item]
    assert not wrong, "\n".join(f"{name} is\n{OURS.get(name)}\nand not\n{REFERENCE[name]}" for name in wrong)


def test_nothing_is_defined_that_the_reference_lacks() -> None:
    assert set(OURS) == set(REFERENCE) | ADDED_MESSAGES


def test_additions_are_the_agreed_ones() -> None:
    """An undocumented addition could take a number that an official release uses one day."""
    assert FOUND_ADDITIONS == ADDITIONS


def test_every_service_is_in_the_table() -> None:
    """A service missing from the table could be neither served nor called."""
    services = {f"{file.package}.{service.name}" for file in reference_files() for service in file.service}
    assert {service for service in SERVICES if not service.startswith(OWN)} == services
    for service in services:
        assert list(methods_of(service))
