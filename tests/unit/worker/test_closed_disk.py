"""A disk whose threads have ended refuses further calls."""

from __future__ import annotations

import pytest

from pyalluxio.errors import Unavailable
from pyalluxio.worker.disk.disk import Disk


@pytest.mark.parametrize("kind", ["change", "transfer"])
async def test_a_call_after_the_close_is_refused(kind, tmp_path):
    """A fetch that outlived its worker's stop waited for ever, and so did the end of the event loop."""
    disk = Disk(str(tmp_path))
    assert await getattr(disk, kind)(int) == 0
    disk.close()
    with pytest.raises(Unavailable, match="is closed"):
        await getattr(disk, kind)(int)
