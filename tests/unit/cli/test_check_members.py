"""`init check-members` where the masters cannot be asked."""

from __future__ import annotations

import pytest

from tests.unit.cli.conftest import Run


@pytest.mark.parametrize("line", ["alluxio.user.block.size.bytes.default=abc", "alluxio.network.tls.enabled=true"])
def test_a_faulty_property_does_not_block_its_repair(alluxio: Run, line: str) -> None:
    """The chart runs it with the installed properties before every upgrade and rollback."""
    code, out, err = alluxio("init", "check-members", "-Dalluxio.master.hostname=127.0.0.1", f"-D{line}")
    assert code == 0 and "cannot be asked" in out, err
