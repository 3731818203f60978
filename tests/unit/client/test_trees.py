"""Whole directories at once: what `glob`, `walk` and `find` return, where copies go, and how many files are read."""

from __future__ import annotations

import asyncio
import contextlib
from pathlib import Path, PurePosixPath
from typing import Any

import pytest

from pyalluxio.errors import AlluxioError, InvalidArgument, IsDirectory, NotDirectory
from tests.support.client.connections import connect
from tests.support.client.small_cluster import SmallCluster, small_cluster

FILES = ("/logs/2025/a.csv", "/logs/2026/a.csv", "/logs/2026/b.json", "/logs/2026/q1/c.csv", "/logs/[x]/.d.csv")


async def fill(cluster: SmallCluster, *files: str) -> None:
    for file in files or FILES:
        await cluster.fs.write_bytes(file, file.encode(), write_type="MUST_CACHE", recursive=True)


@pytest.mark.parametrize(
    ("pattern", "found"),
    [
        ("/logs/*/a.csv", ["/logs/2025/a.csv", "/logs/2026/a.csv"]),
        ("/logs/202[6-9]/?.*", ["/logs/2026/a.csv", "/logs/2026/b.json"]),
        ("/logs/**/c.csv", ["/logs/2026/q1/c.csv"]),
        ("/logs/**/*.csv", [file for file in FILES if file.endswith(".csv")]),
        ("/logs/2026/**", ["/logs/2026/a.csv", "/logs/2026/b.json", "/logs/2026/q1", "/logs/2026/q1/c.csv"]),
        ("/**/2026/**/a.csv", ["/logs/2026/a.csv"]),
        ("/logs/[[]x]/*", ["/logs/[x]/.d.csv"]),
        ("/logs/*", ["/logs/2025", "/logs/2026", "/logs/[x]"]),
        ("/logs/2026", ["/logs/2026"]),
        ("/logs/2025/a.csv/*", []),
        ("/none/*", []),
        ("/none", []),
    ],
)
async def test_glob(pattern: str, found: list[str]) -> None:
    async with small_cluster() as cluster:
        await fill(cluster)
        assert await cluster.fs.glob(pattern) == found
        assert await cluster.fs.glob(PurePosixPath(pattern)) == found


async def test_walk_and_find() -> None:
    """As `os.walk`: a program that removes a name from the list does not want that directory to be listed."""
    async with small_cluster() as cluster:
        await fill(cluster)
        seen = []
        async for directory, directories, files in cluster.fs.walk("/logs"):
            seen.append((directory, list(directories), files))
            directories[:] = [name for name in directories if name != "q1"]
        assert seen == [
            ("/logs", ["2025", "2026", "[x]"], []),
            ("/logs/2025", [], ["a.csv"]),
            ("/logs/2026", ["q1"], ["a.csv", "b.json"]),
            ("/logs/[x]", [], [".d.csv"]),
        ]
        with pytest.raises(NotDirectory):
            _ = [one async for one in cluster.fs.walk("/logs/2025/a.csv")]
        found = {one.path: one.length async for one in cluster.fs.find("/logs", "*.json")}
        assert found == {"/logs/2026/b.json": len("/logs/2026/b.json")}


async def test_directories_are_copied_with_progress(tmp_path: Path) -> None:
    """To this machine, back, and inside the cluster: names stay, and the last report says that all is there."""
    async with small_cluster() as cluster:
        fs = cluster.fs
        await fill(cluster)
        total = sum(map(len, FILES))
        for copy in (
            lambda report: fs.get("/logs", tmp_path / "logs", recursive=True, progress=report),
            lambda report: fs.put(tmp_path / "logs", "/back", recursive=True, progress=report),
            lambda report: fs.copy("/back", "/again", recursive=True, progress=report),
        ):
            reports: list[tuple[int, int]] = []
            await copy(lambda done, all_bytes, reports=reports: reports.append((done, all_bytes)))
            assert reports == sorted(reports)
            assert reports[-1] == (total, total)
        for file in FILES:
            assert (tmp_path / file[1:]).read_text() == file
            assert await fs.read_bytes(file.replace("/logs", "/again", 1)) == file.encode()


async def test_a_copy_replaces_only_when_asked(tmp_path: Path) -> None:
    async with small_cluster() as cluster:
        fs = cluster.fs
        await fill(cluster, "/old", "/new", "/d/f")
        (tmp_path / "local").write_text("local")
        for copy in (fs.copy("/new", "/old"), fs.put(tmp_path / "local", "/old")):
            with pytest.raises(FileExistsError):
                await copy
        assert await fs.read_bytes("/old") == b"/old"
        await fs.copy("/new", "/old", overwrite=True)
        assert await fs.read_bytes("/old") == b"/new"
        await fs.put(tmp_path / "local", "/d")
        assert await fs.read_bytes("/d/local") == b"local"
        await fs.get("/new", tmp_path)
        assert (tmp_path / "new").read_text() == "/new"
        for refused in (fs.copy("/d", "/e"), fs.get("/d", tmp_path / "e"), fs.put(tmp_path, "/e")):
            with pytest.raises(IsDirectory, match="recursive=True"):
                await refused
        assert not await fs.exists("/e")


@pytest.mark.parametrize("way", ["put", "copy"])
async def test_a_failed_copy_leaves_the_next_writer_alone(tmp_path: Path, way: str) -> None:
    """It fails since its target was deleted; whoever writes there by now lost his unfinished file."""
    async with small_cluster() as cluster:
        fs, names = cluster.fs, cluster.names
        await fill(cluster, "/source")
        (tmp_path / "source").write_bytes(b"data")
        names.stops_after = "GetNewBlockIdForFile"
        copying = asyncio.create_task(
            fs.put(tmp_path / "source", "/target") if way == "put" else fs.copy("/source", "/target")
        )
        await asyncio.wait_for(names.stopped.wait(), 30)
        await fs.delete("/target")
        await fill(cluster, "/another")
        async with await fs.create_file("/target", write_type="MUST_CACHE"):
            cluster.workers[0].write_errors = [InvalidArgument("The block's file was deleted.")]
            names.goes_on.set()
            with pytest.raises(AlluxioError):
                await copying
            assert "/target" in names.files


async def test_many_files_are_read_in_order_and_within_the_bound(monkeypatch: pytest.MonkeyPatch) -> None:
    """Ten thousand small files at once would need as many streams, and all their memory."""
    async with small_cluster() as cluster:
        files = [f"/f{number}" for number in range(30)]
        await fill(cluster, *files)
        running, most = 0, 0
        read_bytes = cluster.fs.read_bytes

        async def counted(path: Any, **wanted: Any) -> bytes:
            nonlocal running, most
            running += 1
            most = max(most, running)
            try:
                return await read_bytes(path, **wanted)
            finally:
                running -= 1

        monkeypatch.setattr(cluster.fs, "read_bytes", counted)
        found = [content async for content in cluster.fs.read_many(files, parallel=4)]
        assert found == [file.encode() for file in files]
        assert most == 4
        with pytest.raises(FileNotFoundError):
            _ = [content async for content in cluster.fs.read_many(["/f1", "/none", "/f2"])]
        assert running == 0
        async with contextlib.aclosing(cluster.fs.read_many(files)) as contents:  # type: ignore[type-var]
            assert await anext(contents) == b"/f0"
        assert running == 0, "a program that breaks out of its loop wants no more"


async def test_the_blocking_client_has_them_too(tmp_path: Path) -> None:
    def use(cluster: SmallCluster) -> None:
        with connect(cluster) as fs:
            assert fs.glob("/logs/*/a.csv") == ["/logs/2025/a.csv", "/logs/2026/a.csv"]
            assert [directory for directory, _, _ in fs.walk("/logs/2026")] == ["/logs/2026", "/logs/2026/q1"]
            assert [one.name for one in fs.find("/logs", "*.json")] == ["b.json"]
            assert list(fs.read_many(FILES)) == [file.encode() for file in FILES]
            fs.get("/logs/2026", tmp_path / "l", recursive=True)
            fs.put(tmp_path / "l", "/m", recursive=True)
            fs.copy("/m/b.json", "/n")
            assert fs.read_bytes("/n") == b"/logs/2026/b.json"
            with pytest.raises(AlluxioError, match="/none") as raised:
                fs.copy("/none", "/n")
            assert isinstance(raised.value, FileNotFoundError)

    async with small_cluster() as cluster:
        await fill(cluster)
        await asyncio.to_thread(use, cluster)
