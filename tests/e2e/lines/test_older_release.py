"""The comparison with boto3 finds what release 0.5 does wrong on bad lines."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.support.bad_lines.conditions import DeadAddress, Down, RenewedKeys, Slow, Throttling
from tests.support.bad_lines.programs import MIB, Step, generate
from tests.support.bad_lines.site import running
from tests.support.e2e import mounted, older_program
from tests.support.slow_line import MBIT
from tests.support.storage.s3_server import S3Server

pytestmark = [pytest.mark.e2e, pytest.mark.full, pytest.mark.seaweedfs, mounted.needs_fuse]

# A program, a condition, and the pattern of a finding.
FAULTS = {
    "moving uploads are broken off": (
        {f"large{number}": [Step("write", "new", 64 * MIB)] for number in range(4)},
        Slow(4 * MBIT, 4 * MBIT, 0.02, duration_s=60),
        r"'write'.* fails|python sent",
    ),
    "slow first reads are fetched twice": (
        {f"read{number}": [Step("read", "a", MIB - number)] for number in range(4)},
        Slow(3 * MBIT, 3 * MBIT, 0.02),
        r"python fetched",
    ),
    "renewed keys are not tried": (
        {"large": [Step("write_in_pieces", "new", 24 * MIB)]},
        RenewedKeys(1, only_for_parts=True),
        r"'write.* cannot be reached|with the old keys",  # some builds of Python see the refusal in the end
    ),
    "throttled writes fail": (generate(3, 0, 0), Throttling(("PUT",), 12, is_early=False), r"'write.* SlowDown"),
    "a restart ends writes": (generate(4, 3, 0), Down(30, 15, is_silent=False), r"'write.* fails"),
    "a dead address stalls calls": (generate(6, 0, 0), DeadAddress(), r"waited .* for the dead address"),
}


@pytest.mark.parametrize("name", FAULTS)
def test_a_fault_of_0_5_is_found(seaweedfs: S3Server, tmp_path: Path, name: str) -> None:
    """A test that never fails could be one that never looks."""
    program, condition, pattern = FAULTS[name]
    with running(tmp_path, seaweedfs, ("python",), older_program.source_of("612c462d", tmp_path / "release")) as site:
        for _ in range(4):  # its random pauses let it escape now and then
            print(findings := "\n".join(site.findings(program, condition)))
            if re.search(pattern, findings):
                return
    pytest.fail(f"No run has shown {pattern}")
