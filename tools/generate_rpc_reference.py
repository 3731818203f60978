"""Write docs/reference/rpcs.md from the classes that serve; `--check` only checks whether it is up to date."""

from __future__ import annotations

import sys
from pathlib import Path

from reference_page import write_or_check

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT / "src"))

from pyalluxio.master.cluster import masters
from pyalluxio.master.metastore import snapshot_fetch
from pyalluxio.master.rpc import (
    block_service,
    configuration_service,
    fetched_object_service,
    journal_admin_service,
    meta_service,
    metrics_service,
    quota_service,
    snapshot_service,
    storage_limit_service,
)
from pyalluxio.master.rpc.files import file_service, file_worker_service, hold_service, lease_service, session_service
from pyalluxio.master.rpc.files.hidden_key_service import HiddenKeyService
from pyalluxio.master.rpc.jobs import job_service
from pyalluxio.master.rpc.security import auth_service, grant_service
from pyalluxio.processes import process_service
from pyalluxio.processes.master import group_service, recovery_service
from pyalluxio.processes.master.join_service import JoinService
from pyalluxio.processes.share import settings as share
from pyalluxio.wire import hidden_keys, holds, leases, sessions
from pyalluxio.wire.auth import auth_messages, grants
from pyalluxio.wire.blocks.small_blocks import FIRST_READS
from pyalluxio.wire.methods import SERVICES, methods_of
from pyalluxio.wire.server import sasl_service, version_service
from pyalluxio.wire.server.access import Rule, rule_of
from pyalluxio.worker.rpc import copy_service, first_reads
from pyalluxio.worker.rpc import service as worker_service
from pyalluxio.worker.rpc.key_transfers import KeyTransfers

PAGE = ROOT / "docs" / "reference" / "rpcs.md"

# The processes that serve each service, and its class; unsupported services are missing.
SERVED: dict[str, tuple[str, type]] = {
    sasl_service.SERVICE: ("masters and workers", sasl_service.SaslService),
    version_service.SERVICE: ("masters and workers", version_service.ServiceVersionService),
    file_service.SERVICE: ("the leading master", file_service.FileSystemMasterClientService),
    file_worker_service.SERVICE: ("the leading master", file_worker_service.FileSystemMasterWorkerService),
    file_worker_service.JOB_SERVICE: ("the leading master", file_worker_service.FileSystemMasterJobService),
    "alluxio.grpc.block.BlockMasterClientService": ("the leading master", block_service.BlockMasterClientService),
    "alluxio.grpc.block.BlockMasterWorkerService": ("every master", block_service.BlockMasterWorkerService),
    worker_service.SERVICE: ("workers", worker_service.BlockWorkerService),
    meta_service.SERVICE: ("the leading master", meta_service.MetaMasterClientService),
    configuration_service.SERVICE: ("the leading master", configuration_service.MetaMasterConfigurationService),
    masters.SERVICE: ("the leading master", masters.MetaMasterMasterService),
    meta_service.PROXY_SERVICE: ("the leading master", meta_service.MetaMasterProxyService),
    snapshot_fetch.SERVICE: ("every master, for masters", snapshot_service.RaftJournalService),
    metrics_service.SERVICE: ("the leading master", metrics_service.MetricsMasterClientService),
    journal_admin_service.SERVICE: ("every master", journal_admin_service.JournalMasterClientService),
    job_service.SERVICE: ("the leading master", job_service.JobMasterClientService),
    auth_messages.SERVICE: ("the leading master", auth_service.AuthService),
    share.SERVICE: ("the leading master of a shared cache", JoinService),
    recovery_service.SERVICE: ("every master of a shared cache, for masters", recovery_service.RecoveryService),
    grants.SERVICE: ("the leading master, in secure mode", grant_service.GrantService),
    leases.SERVICE: ("the leading master", lease_service.LeaseService),
    sessions.SERVICE: ("the leading master", session_service.SessionService),
    holds.SERVICE: ("the leading master", hold_service.HoldService),
    hidden_keys.SERVICE: ("the leading master", HiddenKeyService),
    hidden_keys.TICKETS: ("the leading master", HiddenKeyService),
    hidden_keys.TRANSFERS: ("workers", KeyTransfers),
    quota_service.SERVICE: ("the leading master", quota_service.QuotaService),
    quota_service.WORKER_SERVICE: ("the leading master", quota_service.ShareService),
    fetched_object_service.SERVICE: ("the leading master", fetched_object_service.FetchedObjectService),
    storage_limit_service.SERVICE: ("the leading master", storage_limit_service.StorageLimitService),
    group_service.SERVICE: ("the leading master", group_service.GroupService),
    worker_service.BLOCK_LINKS: ("workers", worker_service.BlockWorkerService),
    worker_service.SMALL_BLOCKS: ("workers", worker_service.BlockWorkerService),
    FIRST_READS: ("workers", first_reads.FirstReadService),
    copy_service.SERVICE: ("workers, for the leading master", copy_service.CopyService),
    process_service.SERVICE: ("masters and workers", process_service.ProcessService),
}

HEADER = """\
# Remote procedure calls

Written by `tools/generate_rpc_reference.py` from the classes that serve; change those instead.

Every service of Alluxio 2.9.6, with its supported calls. The other calls fail with UNIMPLEMENTED, which official
clients report as such. Calls need an authenticated channel, except those of `SaslAuthenticationService` and
`ServiceVersionClientService` and for reading the configuration. The journal's port speaks Apache Ratis 2.4.1: see [the
journal](../internals/journal.md).

The words in bold say who may call each RPC [in secure mode](../operate/access.md#calls).

| service | served by | supported | not supported |
| --- | --- | --- | --- |
"""


def row(service: str) -> str:
    served_by, serving = SERVED.get(service, ("–", object))
    by_rule: dict[Rule | None, list[str]] = {rule: [] for rule in (*Rule, None)}
    missing: list[str] = []
    assigned = getattr(serving, "__annotations__", {})  # when an instance is made
    for method in methods_of(service):
        is_served = hasattr(serving, method.snake_name) or method.snake_name in assigned
        (by_rule[rule_of(method)] if is_served else missing).append(f"`{method.name}`")
    answered = "; ".join(
        f"**{'refused' if rule is None else rule.value}:** {', '.join(names)}"
        for rule, names in by_rule.items()
        if names
    )
    return f"| `{service}` | {served_by} | {answered} | {', '.join(missing)} |\n"


if __name__ == "__main__":
    shown = [name for name in SERVICES if not name.startswith("ratis.")]
    sys.exit(write_or_check(PAGE, HEADER + "".join(map(row, shown))))
