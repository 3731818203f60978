"""The progress of a load as text and as JSON, with the words of 2.9; the JSON has further fields."""

from __future__ import annotations

import json
from typing import Any

from msgspec import Struct

from pyalluxio.master.jobs.load.load_job import Counts
from pyalluxio.master.jobs.scheduling.task_queue import Failure, Refusal
from pyalluxio.obs.official_words import size
from pyalluxio.passwords import without_passwords

# Before that, a rate says nothing.
RATE_AFTER_MS = 1_000


class Progress(Struct, frozen=True):
    """How far a load is.

    state            RUNNING, VERIFYING, STOPPED, SUCCEEDED or FAILED
    problem          why it failed as a whole, or does not begin
    remaining_bytes  still to be loaded; None while that is unknown
    total_file_count  None while it is unknown
    verified_bytes   of the cached blocks that match their checksums, perhaps after they were mended
    """

    state: str
    problem: str
    bandwidth: int | None
    verifies: bool
    counts: Counts
    failures: tuple[Failure, ...]
    failed_file_count: int
    remaining_bytes: int | None
    total_file_count: int | None
    run_ms: int
    verified_bytes: int = 0
    mended_block_count: int = 0

    @property
    def bytes_per_s(self) -> int | None:
        """The average rate; None in the first second."""
        return self.counts.loaded_bytes * 1000 // self.run_ms if self.run_ms >= RATE_AFTER_MS else None

    @property
    def failure_percentage(self) -> float:
        """The share of the blocks that could not be loaded."""
        failed = self.counts.failed_block_count
        return 100 * failed / (failed + self.counts.loaded_block_count) if failed else 0.0

    @property
    def total_bytes(self) -> int | None:
        """The length of everything that was to be loaded; None while that is unknown."""
        if self.remaining_bytes is None:
            return None
        return self.counts.loaded_bytes + self.counts.failed_bytes + self.remaining_bytes


def as_text(progress: Progress, *, is_verbose: bool) -> str:
    """Return the lines that 2.9's `fs load --progress` prints below its title."""
    bandwidth = "unlimited" if progress.bandwidth is None else progress.bandwidth
    total = "" if progress.total_bytes is None else f" out of {size(progress.total_bytes)}"
    lines = [
        f"Settings:\tbandwidth: {bandwidth}\tverify: {_word(progress.verifies)}",
        f"Job State: {progress.state}{f' ({progress.problem})' if progress.problem else ''}",
        f"Files Processed: {progress.counts.file_count}",
        f"Bytes Loaded: {size(progress.counts.loaded_bytes)}{total}",
    ]
    if progress.bytes_per_s is not None:
        lines.append(f"Throughput: {size(progress.bytes_per_s)}/s")
    lines += [
        f"Block load failure rate: {progress.failure_percentage:.2f}%",
        f"Files Failed: {progress.failed_file_count}",
    ]
    if progress.verified_bytes:
        lines += [f"Bytes Verified: {size(progress.verified_bytes)}", f"Blocks Mended: {progress.mended_block_count}"]
    if is_verbose:
        lines += [f"\t{_place(failure)}: {_reason(failure.refusal)}" for failure in progress.failures]
        if unlisted := progress.failed_file_count - len(progress.failures):
            lines.append(f"\t... and {unlisted} more")
    return "".join(f"\t{line}\n" for line in lines)


def as_json(progress: Progress, *, is_verbose: bool) -> str:
    """Return the report as one JSON object; `failures` and the fields after it are not in 2.9."""
    fields: dict[str, Any] = {
        "mVerbose": is_verbose,
        "mJobState": progress.state,
        "mBandwidth": progress.bandwidth,
        "mVerificationEnabled": progress.verifies,
        "mProcessedFileCount": progress.counts.file_count,
        "mLoadedByteCount": progress.counts.loaded_bytes,
        "mTotalByteCount": progress.total_bytes,
        "mThroughput": progress.bytes_per_s,
        "mFailurePercentage": progress.failure_percentage,
        "mFailureReason": {"message": progress.problem} if progress.problem else None,
        "mFailedFileCount": progress.failed_file_count,
        "totalFileCount": progress.total_file_count,
        "cachedByteCount": progress.counts.cached_bytes,
        "remainingByteCount": progress.remaining_bytes,
    }
    if progress.verifies:
        fields |= {"verifiedByteCount": progress.verified_bytes, "mendedBlockCount": progress.mended_block_count}
    if is_verbose:
        fields["mFailedFilesWithReasons"] = {_place(failure): _reason(failure.refusal) for failure in progress.failures}
        fields["failures"] = [{"path": failure.path, "reason": failure.refusal.reason} for failure in progress.failures]
    return json.dumps({name: value for name, value in fields.items() if value is not None})


def _place(failure: Failure) -> str:
    return without_passwords(failure.ufs_path or failure.path)


def _reason(refusal: Refusal) -> str:
    return f"Status code: {refusal.code}, message: {refusal.reason}" if refusal.code else refusal.reason


def _word(claim: bool) -> str:
    return "true" if claim else "false"
