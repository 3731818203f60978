"""The targets of copies: their names, and the messages for files that cannot be copied."""

from __future__ import annotations

import os
import threading
from pathlib import Path

import pytest

from tests.support.cli.files import alluxio, content_of, write
from tests.support.client.small_cluster import small_cluster


def content(folder: Path) -> dict[str, str]:
    return {str(file.relative_to(folder)): file.read_text() for file in folder.rglob("*") if file.is_file()}


@pytest.mark.parametrize("command", [["copyToLocal"], ["cp", "-R"]])
async def test_what_a_star_matches_keeps_its_names_here(tmp_path: Path, command: list[str]) -> None:
    """Two directories contain a file of the same name: one of them was lost silently."""
    target = tmp_path / "out"
    place = f"file://{target}" if command[0] == "cp" else str(target)
    async with small_cluster() as cluster:
        await write(cluster, "/w/a/f", "/w/b/f", "/w/g")
        assert await alluxio(cluster, *command, "/w/*", place) == 0
        assert content(target) == {"a/f": "/w/a/f", "b/f": "/w/b/f", "g": "/w/g"}
        assert await alluxio(cluster, *command, "/w/*", f"{place}/g") == 1, "several things cannot be one file"


async def test_what_a_star_matches_keeps_its_names_in_the_cluster() -> None:
    async with small_cluster() as cluster:
        await write(cluster, "/w/a/f", "/w/b/f", "/w/g")
        assert await alluxio(cluster, "cp", "-R", "/w/*", "/new") == 0
        assert await content_of(cluster, "/new") == {"a/f": "/w/a/f", "b/f": "/w/b/f", "g": "/w/g"}


async def test_a_directory_goes_into_one_that_exists(capsys: pytest.CaptureFixture[str]) -> None:
    """As in 2.9, and as people know it from their system: a backup must not mix with what was there."""
    async with small_cluster() as cluster:
        await write(cluster, "/a/f", "/backup/f")
        assert await alluxio(cluster, "cp", "-R", "/a", "/backup") == 0
        assert await alluxio(cluster, "cp", "-R", "/a", "/other") == 0
        assert await content_of(cluster, "/backup") == {"f": "/backup/f", "a/f": "/a/f"}
        assert await content_of(cluster, "/other") == {"f": "/a/f"}
        capsys.readouterr()
        assert await alluxio(cluster, "cp", "-R", "/a", "/a/b") == 1
        assert capsys.readouterr().err == "/a cannot be copied into itself (/a/b).\n"


async def test_two_that_would_be_the_same_file_are_reported(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    async with small_cluster() as cluster:
        await write(cluster, "/w/a/f", "/w/b/f")
        assert await alluxio(cluster, "copyToLocal", "/w/*/f", str(tmp_path / "out")) == 1
        assert f"/w/b/f was left out: /w/a/f has the same target, file://{tmp_path}/out/f." in capsys.readouterr().err
        assert content(tmp_path / "out") == {"f": "/w/a/f"}


async def test_stars_in_local_names(tmp_path: Path) -> None:
    """Quoted, as one does out of habit, the shell leaves them to the program."""
    (tmp_path / "in" / "b2").mkdir(parents=True)
    for name in ("b1", "b2/x", "c", "[b]"):
        (tmp_path / "in" / name).write_text(name)
    async with small_cluster() as cluster:
        assert await alluxio(cluster, "copyFromLocal", f"{tmp_path}/in/b*", "/some") == 0
        assert await content_of(cluster, "/some") == {"b1": "b1", "b2/x": "b2/x"}
        assert await alluxio(cluster, "copyFromLocal", f"{tmp_path}/in/[b*", "/one") == 0
        assert await cluster.fs.read_bytes("/one") == b"[b]"
        assert await alluxio(cluster, "copyFromLocal", f"{tmp_path}/in/z*", "/none") == 1


@pytest.mark.parametrize("name", ["~$report.docx", "~root"])
async def test_names_that_begin_with_a_tilde(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    """A lock file of an office program; and `~root` must not copy the home of root."""
    monkeypatch.chdir(tmp_path)
    Path(name).write_text("mine")
    async with small_cluster() as cluster:
        assert await alluxio(cluster, "copyFromLocal", name, "/f") == 0
        assert await cluster.fs.read_bytes("/f") == b"mine"
        Path(name).unlink()
        assert await alluxio(cluster, "copyToLocal", "/f", name) == 0
    assert content(tmp_path) == {name: "mine"}


async def test_what_is_left_out_is_reported(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Links to nothing, pipes and links in a circle: a copy that seems whole is worse than none."""
    folder = tmp_path / "in"
    (folder / "sub").mkdir(parents=True)
    (tmp_path / "elsewhere").mkdir()
    (tmp_path / "elsewhere" / "f").write_text("by a link")
    (folder / "linked").symlink_to(tmp_path / "elsewhere")
    (folder / "gone").symlink_to(tmp_path / "nothing")
    (folder / "sub" / "up").symlink_to(folder)
    os.mkfifo(folder / "pipe")
    async with small_cluster() as cluster:
        assert await alluxio(cluster, "copyFromLocal", str(folder), "/in") == 1
        assert await content_of(cluster, "/in") == {"linked/f": "by a link"}
    errors = capsys.readouterr().err
    for name, why in {
        "gone": "it is a broken link",
        "pipe": "it is not a regular file",
        "sub/up": "the link points to a folder that contains it",
    }.items():
        assert f"{folder}/{name} was left out: {why}." in errors


async def test_a_pipe_that_is_named_is_read_to_its_end(tmp_path: Path) -> None:
    """`... | alluxio fs copyFromLocal /dev/stdin /backup` needs no room for the whole on this machine."""
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    data = os.urandom(3 << 20)
    writer = threading.Thread(target=pipe.write_bytes, args=(data,), daemon=True)
    writer.start()
    async with small_cluster() as cluster:
        assert await alluxio(cluster, "copyFromLocal", str(pipe), "/f") == 0
        assert await cluster.fs.read_bytes("/f") == data
    writer.join(10)


NAMES = ["a b", " a ", "it's", '"so"', "-rf", "--", "a*", "ab", "[a]", "100%", "%41", "#1", "a:b", "~", "...", "$HOME"]
NAMES += [
    "caf\u00e9",
    "cafe\u0301",
    "🎉",
    "two\nlines",
    "a\tb",
    "\x1b[31m",
    "n" * 255,
    "ü" * 127,
    "file:",
    "a&b;c|d<e>`f`",
]


async def test_every_name_comes_back(tmp_path: Path, capfdbinary: pytest.CaptureFixture[bytes]) -> None:
    """What is backed up is what people named themselves, and the copy is missed only when it is needed."""
    folder = tmp_path / "in"
    for name in NAMES:
        (folder / name).mkdir(parents=True)
        (folder / name / name).write_text(name)
    async with small_cluster() as cluster:
        assert await alluxio(cluster, "copyFromLocal", str(folder), "/in") == 0
        capfdbinary.readouterr()
        assert await alluxio(cluster, "ls", "/in") == 0
        listed = capfdbinary.readouterr().out.decode()
        for name in NAMES:
            assert f" /in/{name}\n" in listed
            assert await alluxio(cluster, "cat", "--literal", f"/in/{name}/{name}") == 0
            assert capfdbinary.readouterr().out == name.encode()
        assert await alluxio(cluster, "copyToLocal", "/in", str(tmp_path / "out")) == 0
        assert content(tmp_path / "out") == {f"{name}/{name}": name for name in NAMES}
        assert await alluxio(cluster, "copyToLocal", "/in/*", str(tmp_path / "each")) == 0
        assert content(tmp_path / "each") == content(tmp_path / "out")


MARK = ".alluxio.0x0123456789ABCDEF.tmp"


async def test_names_that_cannot_be_kept_are_refused(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    r"""`..\out` was written outside the target, `a\b` became a folder, `p?v=2` was `p`, and no listing had `x….tmp`."""
    folder = tmp_path / "in"
    refused = {
        r"..\out": r'a "\" separates folders as "/" does',
        r"a\b": r'a "\" separates folders as "/" does',
        "p?v=2": 'a path ends before a "?"',
        f"x{MARK}": f'names with "{MARK}" at their end belong to temporary files, which listings hide',
    }
    for name in refused:
        (folder / "files").mkdir(parents=True, exist_ok=True)
        (folder / "files" / name).write_text("file")
        (folder / name).mkdir()
        (folder / name / "f").write_text("in a folder")
    (folder / "kept").write_text("kept")
    async with small_cluster() as cluster:
        await cluster.fs.create_directory("/there")
        assert await alluxio(cluster, "copyFromLocal", str(folder), "/there/in") == 1
        assert await content_of(cluster, "/there") == {"in/kept": "kept"}
        errors = capsys.readouterr().err.splitlines()
        assert len(errors) == 2 * len(refused), "a folder is one mistake, whatever is in it"
        for name, why in refused.items():
            for place in (folder / name, folder / "files" / name):
                assert f"{place} was left out: in Alluxio {why}. Rename it." in errors
            assert await alluxio(cluster, "copyFromLocal", str(folder / "files" / name), "/there") == 1
            assert f"{name} was left out: in Alluxio" in capsys.readouterr().err
            assert await alluxio(cluster, "copyFromLocal", str(folder / "files" / name), "/renamed") == 0
            assert await cluster.fs.read_bytes("/renamed") == b"file"
            await cluster.fs.delete("/renamed")


@pytest.mark.parametrize("path", ["/in/p?v=2", r"/in/..\out", r"/a\b"])
async def test_copies_go_where_they_are_sent(tmp_path: Path, capsys: pytest.CaptureFixture[str], path: str) -> None:
    """A script passes any file name on; a different target path may contain other data."""
    (tmp_path / "f").write_text("x")
    async with small_cluster() as cluster:
        await write(cluster, "/d/f")
        for command in (["copyFromLocal", str(tmp_path / "f")], ["cp", "/d/f"], ["cp", f"file://{tmp_path}/f"]):
            assert await alluxio(cluster, *command, path) == 1
            errors = capsys.readouterr().err
            assert errors.startswith(f'"{path}" cannot be written: in Alluxio ') and errors.count("\n") == 1
        assert await alluxio(cluster, "rm", "--literal", path) == 1
        assert capsys.readouterr().err.startswith(f'Path "{path}" is invalid: in Alluxio ')
        assert [status.path for status in await cluster.fs.list_status("/")] == ["/d"]


async def test_a_star_can_be_a_character(tmp_path: Path) -> None:
    """`rm "/a*"` removes every name that begins with an a, and there was no way to remove only that one."""
    for name in ("a*", "ab"):
        (tmp_path / name).write_text(name)
    async with small_cluster() as cluster:
        await write(cluster, "/d/a*", "/d/ab", "/d/a*c/f")
        assert await alluxio(cluster, "copyToLocal", "--literal", "/d/a*", str(tmp_path / "one")) == 0
        assert (tmp_path / "one").read_text() == "/d/a*"
        assert await alluxio(cluster, "cp", "--literal", "/d/a*", "/e/b*") == 0
        assert await content_of(cluster, "/e") == {"b*": "/d/a*"}
        assert await alluxio(cluster, "rm", "--literal", "/d/a*") == 0
        assert await content_of(cluster, "/d") == {"ab": "/d/ab", "a*c/f": "/d/a*c/f"}
        assert await alluxio(cluster, "rm", "--literal", "/d/a*") == 1
        assert await alluxio(cluster, "copyFromLocal", "--literal", f"{tmp_path}/a*", "/new") == 0
        assert await cluster.fs.read_bytes("/new") == b"a*"


async def test_names_that_this_machine_does_not_allow(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """One of them must not prevent the copies of the others, and is detected before its data is read."""
    async with small_cluster() as cluster:
        await write(cluster, f"/in/{'n' * 256}", f"/in/{'d' * 256}/f", "/in/good")
        assert await alluxio(cluster, "copyToLocal", "/in", str(tmp_path / "out")) == 1
        assert content(tmp_path) == {"out/good": "/in/good"}
        assert capsys.readouterr().err.count("File name too long") == 3
        assert [
            request for worker in cluster.workers for request in worker.reads if request.length > len("/in/good")
        ] == []
