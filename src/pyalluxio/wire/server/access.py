"""Who may call each RPC of a secure cluster: one table for all ports, and the check that enforces it.

Rule 1: in secure mode a server passes all its handlers through `Access.enforced`, so the engine and the direct port
        apply the same rule before a handler runs. An RPC without a rule is refused to every caller.
Rule 2: a rule only looks at the caller. A handler that names a file, a block or a job also checks the caller's
        permission for that one.
Rule 3: the check is a plain function, so a handler that needs no task still needs none. Outside secure mode handlers
        are not wrapped at all.

The journal's ports have no logins: `journal/transport/admission.py` admits the certificates of masters.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from enum import Enum
from typing import Any, Final

from pyalluxio.errors import AccessDenied, Unauthenticated
from pyalluxio.wire.auth.users import limited
from pyalluxio.wire.methods import Method
from pyalluxio.wire.server.dispatcher import OnRefused
from pyalluxio.wire.server.handlers import Call, Handler


class Rule(Enum):
    """The callers of an RPC; the value is the word in the manual."""

    OPEN = "anyone"  # without a login
    READER = "any user"  # any verified one
    WRITER = "writers"  # verified users whose credential is not read-only
    SUPERUSER = "superusers"  # whose credential is neither read-only nor limited to paths
    NODE = "nodes"  # masters and workers


OPEN, READER, WRITER, SUPERUSER, NODE = Rule

# By service, the names of the RPCs that have each rule. `docs/reference/rpcs.md` is generated from this.
RULES: Final[dict[str, dict[Rule, str]]] = {
    "alluxio.grpc.sasl.SaslAuthenticationService": {OPEN: "authenticate"},
    "alluxio.grpc.version.ServiceVersionClientService": {OPEN: "getServiceVersion"},
    "pyalluxio.process.ProcessService": {SUPERUSER: "LogLevel Collect", NODE: "IdentifyCaller"},
    # --- masters ---
    "alluxio.grpc.file.FileSystemMasterClientService": {
        READER: """CheckAccess CheckConsistency Exists GetFilePath GetMountTable GetSyncPathList GetStatus ListStatus
            ListStatusPartial ReverseResolve GetStateLockHolders NeedsSync GetJobProgress GetSyncProgress submitJob
            StopJob""",
        WRITER: """CompleteFile CreateDirectory CreateFile Free GetNewBlockIdForFile Mount Remove Rename
            ScheduleAsyncPersistence SetAcl SetAttribute StartSync StopSync Unmount UpdateMount
            SyncMetadata SyncMetadataAsync CancelSyncMetadata""",
        SUPERUSER: "UpdateUfsMode",
    },
    "alluxio.grpc.file.FileSystemMasterWorkerService": {
        NODE: "FileSystemHeartbeat GetFileInfo GetPinnedFileIds GetUfsInfo"
    },
    "alluxio.grpc.file.FileSystemMasterJobService": {NODE: "GetFileInfo GetUfsInfo"},
    "alluxio.grpc.block.BlockMasterClientService": {
        READER: """GetBlockInfo GetBlockMasterInfo GetCapacityBytes GetUsedBytes GetWorkerInfoList GetWorkerReport
            GetWorkerLostStorage""",
        SUPERUSER: "RemoveDisabledWorker DecommissionWorker",
    },
    "alluxio.grpc.block.BlockMasterWorkerService": {
        NODE: """BlockHeartbeat CommitBlock CommitBlockInUfs GetWorkerId NotifyWorkerId RegisterWorker
            RegisterWorkerStream RequestRegisterLease"""
    },
    "alluxio.grpc.meta.MetaMasterClientService": {
        READER: "GetMasterInfo GetConfigReport ListProxyStatus",
        SUPERUSER: "Backup GetBackupStatus Checkpoint",
    },
    "alluxio.grpc.meta.MetaMasterConfigurationService": {
        OPEN: "GetConfiguration GetConfigHash",
        SUPERUSER: "SetPathConfiguration RemovePathConfiguration UpdateConfiguration",
    },
    "alluxio.grpc.meta.MetaMasterMasterService": {NODE: "GetMasterId RegisterMaster MasterHeartbeat"},
    "alluxio.grpc.meta.MetaMasterProxyService": {WRITER: "ProxyHeartbeat"},
    "alluxio.grpc.meta.RaftJournalService": {
        NODE: "RequestLatestSnapshotInfo RequestLatestSnapshotData UploadSnapshot DownloadSnapshot"
    },
    "alluxio.grpc.metric.MetricsMasterClientService": {
        READER: "MetricsHeartbeat GetMetrics",
        SUPERUSER: "ClearMetrics",
    },
    "alluxio.grpc.journal.JournalMasterClientService": {
        READER: "GetQuorumInfo GetNodeState GetTransferLeaderMessage",
        SUPERUSER: "RemoveQuorumServer TransferLeadership ResetPriorities",
    },
    "alluxio.grpc.job.JobMasterClientService": {
        # A read-only credential may start and stop its user's loads; `master/jobs/jobs.py` refuses it all other jobs.
        READER: """GetJobStatus GetJobStatusDetailed GetJobServiceSummary ListAll GetAllWorkerHealth GetAllMasterStatus
            GetCmdStatus GetCmdStatusDetailed Cancel Run Submit""",
    },
    "pyalluxio.auth.AuthService": {
        # A read-only token may create tokens that are limited further, and revoke itself.
        READER: "VerifyCredentials WhoAmI CreateToken ListTokens RevokeToken",
        SUPERUSER: "ListRevokedCertificates RevokeCertificate RestoreCertificate",
    },
    "pyalluxio.join.JoinService": {
        OPEN: "DescribeCluster Enroll",  # they check the secret in their request
        READER: "GetSettings",
        SUPERUSER: "ChangeSettings",
        NODE: "Invite RenewCertificate DrainHost RevokeHost",
    },
    "pyalluxio.recovery.RecoveryService": {OPEN: "CompareQuorums"},  # it checks for a master's certificate
    "pyalluxio.storage.FetchedObjectService": {NODE: "ReportAttributes"},
    "pyalluxio.storage.StorageLimitService": {NODE: "TakeAllowance"},
    "pyalluxio.block.GrantService": {NODE: "Authorize"},
    "pyalluxio.block.GroupService": {NODE: "SizeGroup"},
    "pyalluxio.lease.LeaseService": {NODE: "GetPage OpenFiles RenewLease ReportReads"},
    "pyalluxio.change.ChangeService": {NODE: "AskAndTell", WRITER: "ReportDoubt"},
    "pyalluxio.lease.OwnerService": {
        NODE: "CheckLoaded ComparePage FindObjects FreeObjects HandOver LoadObjects SumFolders"
    },
    "pyalluxio.block.HoldService": {READER: "GetDeletedFile"},
    "pyalluxio.keys.HiddenKeyService": {
        READER: "ListHiddenKeys FindLeftOut DescribeKey OpenKey",
        WRITER: "CreateKey DeleteKey TagKey",
    },
    "pyalluxio.keys.KeyTicketService": {NODE: "UseTicket ReportStored"},
    "pyalluxio.session.SessionService": {READER: "RenewSession OpenSession SetLock", SUPERUSER: "EndSessions"},
    "pyalluxio.quota.QuotaService": {SUPERUSER: "SetQuota RemoveQuota ListQuotas"},
    "pyalluxio.quota.ShareService": {NODE: "SyncShares"},
    # --- workers, whose `worker/access/guard.py` checks the files ---
    "alluxio.grpc.block.BlockWorker": {
        READER: "ReadBlock OpenLocalBlock AsyncCache Cache Load",  # users may not name blocks in Load
        WRITER: "WriteBlock CreateLocalBlock",
        SUPERUSER: "ClearMetrics FreeWorker",
        NODE: "RemoveBlock MoveBlock",
    },
    "pyalluxio.block.BlockLinkService": {WRITER: "LinkBlock ExtendBlocks StoreBlocks BeginParts"},
    "pyalluxio.block.FirstReadService": {READER: "AwaitCached"},
    "pyalluxio.block.SmallBlockService": {READER: "FetchAhead", WRITER: "PutBlock PutFile"},
    "pyalluxio.keys.KeyTransferService": {READER: "ReadKey", WRITER: "WriteKey"},  # with a ticket of the leader
    "pyalluxio.change.ObjectService": {READER: "ReadSource", WRITER: "ChangeObject"},  # as the leader permits
    "pyalluxio.copy.CopyService": {NODE: "Copy"},
    "pyalluxio.problems.StorageCheckService": {WRITER: "CheckStorage"},  # its handler admits nodes and superusers
}


def rule_of(method: Method) -> Rule | None:
    """Return the rule of an RPC; None if it has none."""
    rules = [rule for rule, names in RULES.get(method.service, {}).items() if method.name in names.split()]
    return rules[0] if len(rules) == 1 else None


class RuleRefusal(AccessDenied):
    """A call that was refused before its handler ran."""


def _no_superusers(user: str) -> None:
    raise AccessDenied(f"user={user} is not a superuser: this port has none.")


class Access:
    """Enforces the rules for the handlers of one process."""

    def __init__(
        self, check_superuser: Callable[[str], None] = _no_superusers, on_refused: OnRefused | None = None
    ) -> None:
        """
        check_superuser  raises AccessDenied unless a user is one
        on_refused       for the dispatcher of the port
        """
        self.on_refused = on_refused
        self._check_superuser = check_superuser

    def enforced(self, handlers: Iterable[Handler]) -> list[Handler]:
        """Return handlers that first check their rule."""
        return [self._enforced(handler) for handler in handlers]

    def _enforced(self, handler: Handler) -> Handler:
        rule, name, function, check = rule_of(handler.method), handler.method.name, handler.function, self.check
        if rule is OPEN:
            return handler

        def answer(request: Any, call: Call) -> Any:
            check(rule, name, call)
            return function(request, call)

        return replace(handler, function=answer)

    def check(self, rule: Rule | None, name: str, call: Call) -> None:
        """Raise Unauthenticated or AccessDenied unless a rule admits the caller of the RPC `name`."""
        identity = call.identity
        if not identity.method:
            raise Unauthenticated(f"{name} needs a verified user: log in with a certificate or a token.")
        if rule is READER:
            return
        if rule is None:
            raise RuleRefusal(f"{name} has no access rule, so a secure cluster does not serve it.")
        if rule is NODE:
            if not identity.is_node:
                raise RuleRefusal(f"user={identity.user} may not call {name}: only masters and workers may.")
        elif identity.is_read_only:
            raise RuleRefusal(f"user={identity.user} may not call {name}: the credential is read-only.")
        elif rule is SUPERUSER:
            try:
                if identity.paths:
                    raise limited(identity.user)
                self._check_superuser(call.user)
            except AccessDenied as refusal:
                raise RuleRefusal(str(refusal).removeprefix("Permission denied: ")) from None
