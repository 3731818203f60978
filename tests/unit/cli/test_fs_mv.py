"""`fs mv --thread`: to another mount point, where a rename is not possible."""

from __future__ import annotations

import pytest

from tests.support.cli.files import alluxio, content_of, write
from tests.support.client.small_cluster import small_cluster


async def test_a_move_that_fails_deletes_nothing(capsys: pytest.CaptureFixture[str]) -> None:
    """`distributedMv` of 2.9 was removed because it deleted files that it had not copied."""
    async with small_cluster() as cluster:
        await write(cluster, "/d/a", "/d/sub/b")
        await cluster.fs.mount("/archive", "/ufs/archive")
        files = {"a": "/d/a", "sub/b": "/d/sub/b"}
        cluster.workers[0].cut_short = True
        assert await alluxio(cluster, "mv", "--thread", "2", "/d", "/archive/d") == 1
        assert (
            "Nothing of /d was deleted. Delete the incomplete copy, /archive/d, and repeat" in capsys.readouterr().err
        )
        cluster.workers[0].cut_short = False
        assert await content_of(cluster, "/d") == files
        assert await alluxio(cluster, "mv", "--thread", "2", "/d", "/archive/d") == 1, "the incomplete copy is there"
