"""Reading the files of a load in steps: whatever their size and whatever changes in between, none is left out."""

from __future__ import annotations

import pytest

from pyalluxio.errors import FileDoesNotExist
from pyalluxio.master.jobs import cursor as cursors
from pyalluxio.master.jobs.cursor import Cursor
from pyalluxio.master.jobs.file_parts import FilePart
from pyalluxio.master.jobs.walk import LAST_NAME
from pyalluxio.master.ops.delete import remove_inode
from pyalluxio.master.state.inode_tree import descendants
from pyalluxio.path import join
from tests.support.master.namespace import BLOCK, Namespace
from tests.support.master.trees import directory_status, file_status, inode, load

LONG = "n" * 600  # longer than a key of the store may be


@pytest.fixture
def tree(namespace: Namespace) -> Namespace:
    """A tree with empty and closed directories, names that are prefixes of others, and a file of seven blocks."""
    load(namespace, "/", directory_status("t"), file_status("u"))
    load(namespace, "/t", *(directory_status(name) for name in ("a", "a!", "deep", "empty")), file_status("ab"))
    load(namespace, "/t", *(file_status(LONG + end) for end in ("", "a", "b")), file_status("z"))
    load(namespace, "/t/a", file_status("x", length_bytes=6 * BLOCK + 5), directory_status("y", mode=0o700))
    load(namespace, "/t/a/y", file_status("closed"))
    load(namespace, "/t/deep", directory_status("er"))
    load(namespace, "/t/deep/er", *(file_status(name) for name in ("1", "2", "3")))
    return namespace


def step(namespace: Namespace, cursor: Cursor, top: str = "/t", user: str = "root", cached: int = 0) -> cursors.Page:
    with namespace.reading(user) as context:
        return cursors.read(context, top, cursor, lambda block_id: block_id == cached, lambda path, inode: False)


def all_parts(namespace: Namespace, top: str = "/t", user: str = "root", cached: int = 0) -> list[FilePart]:
    cursor: Cursor | None = Cursor()
    parts = []
    while cursor is not None:
        page = step(namespace, cursor, top, user, cached)
        parts += page.parts
        assert page.cursor != cursor, "it does not get on"
        cursor = page.cursor
    return parts


def files(namespace: Namespace, top: str = "/t") -> list[str]:
    with namespace.store.read() as view:
        return [path for path, found in descendants(view, inode(namespace, top), top) if not found.is_directory]


@pytest.mark.parametrize("inodes", [1, 2, 3, 1000])
@pytest.mark.parametrize("blocks", [1, 3, 7, 1000])
def test_every_block_comes_once(tree: Namespace, monkeypatch: pytest.MonkeyPatch, inodes: int, blocks: int) -> None:
    """A file that is left out at the end of a step is missing when the training begins."""
    monkeypatch.setattr(cursors, "INODES_MAX", inodes)
    monkeypatch.setattr(cursors, "BLOCKS_MAX", blocks)
    cached = inode(tree, "/t/a/x").block_ids[2]
    parts = all_parts(tree, cached=cached)
    assert [part.path for part in parts if part.is_last] == files(tree)
    large = [part for part in parts if part.path == "/t/a/x"]
    found = [(block.offset_bytes, block.length_bytes) for part in large for block in part.missing]
    assert found == [(n * BLOCK, BLOCK if n < 6 else 5) for n in range(7) if n != 2]
    assert sum(part.cached_bytes for part in large) == BLOCK


def test_changes_in_between_hide_nothing(tree: Namespace, monkeypatch: pytest.MonkeyPatch) -> None:
    """A load may take days; people go on working in its folder."""
    monkeypatch.setattr(cursors, "INODES_MAX", 1)
    expected = set(files(tree))
    cursor: Cursor | None = Cursor()
    found = []
    while cursor is not None:
        page = step(tree, cursor)
        found += [part.path for part in page.parts]
        cursor = page.cursor
        if cursor is not None and cursor.after in ("/t/deep/er/1", "/t/ab"):
            with tree.batch() as context:
                remove_inode(context, inode(tree, cursor.after), cursor.after)
    assert set(found) == expected


def test_closed_directories_are_named(tree: Namespace) -> None:
    """Nothing of them is loaded for a user who may not read them, and the user learns that."""
    parts = all_parts(tree, user="eve")
    assert [(part.path, part.problem) for part in parts if part.problem] == [
        ("/t/a/y", "user eve may not list this directory")
    ]
    assert "/t/a/y/closed" not in {part.path for part in parts}


def test_a_file_and_nothing(tree: Namespace) -> None:
    assert [part.path for part in all_parts(tree, "/u")] == ["/u"]
    assert all_parts(tree, "/t/empty") == []
    with pytest.raises(FileDoesNotExist):
        all_parts(tree, "/gone")
    assert step(tree, Cursor("/gone/a"), "/gone").cursor is None, "deleted while it was loaded"


@pytest.mark.parametrize("top", ["/", "/t", "/u"])
def test_nothing_follows_the_end(tree: Namespace, top: str) -> None:
    """A leader that fails after the last file leaves this position to the next one, which must not begin anew."""
    page = step(tree, Cursor(join(top, LAST_NAME)), top)
    assert (page.parts, page.cursor, page.directory) == ([], None, "")
