"""rename: each condition of the rules in its order."""

from __future__ import annotations

from typing import Any

import pytest

from pyalluxio import path as paths
from pyalluxio.errors import AccessDenied, AlluxioError, FileAlreadyExists, FileDoesNotExist, InvalidPath, Unknown
from pyalluxio.journal.entries import (
    PERSISTED,
    TO_BE_PERSISTED,
    AddMountPointEntry,
    FeatureLevelEntry,
    OperationId,
    RenameEntry,
    UpdateInodeEntry,
)
from pyalluxio.master.ops import older_version, rename
from pyalluxio.master.ops.rename import RenameRequest
from pyalluxio.master.ops.ufs_steps import (
    DeleteFile,
    DeleteKnownDirectory,
    Interrupted,
    MakeDirectory,
    Rename,
    StepResult,
    UfsResults,
)
from pyalluxio.master.state.effects import Moved, PersistFile
from pyalluxio.master.state.inode_tree import inode_at
from tests.support.master.namespace import Namespace


def tree(namespace: Namespace) -> None:
    namespace.file("/d/f")
    namespace.file("/d/g")
    namespace.directory("/e")
    for path, mount_id in (("/m", 5), ("/m/n", 6)):
        namespace.directory(path)
        namespace.emit(AddMountPointEntry(path, f"s3://b{mount_id}/", mount_id, False, False))
    namespace.file("/m/f")
    namespace.directory("/p/inside")
    namespace.emit(AddMountPointEntry("/p/inside", "s3://b7/", 7, False, False))


REFUSED = {
    "source missing": ("/x", "/y", FileDoesNotExist, '"/x"'),
    "source missing, same path": ("/x", "/x", FileDoesNotExist, '"/x"'),
    "source is the root": ("/", "/y", InvalidPath, 'root "/"'),
    "target is the root": ("/d/f", "/", InvalidPath, 'root "/"'),
    "other mount point": ("/d/f", "/m/x", InvalidPath, "/ and /m"),
    "source is a mount point": ("/m/n", "/m/x", InvalidPath, "/m/n and /m"),
    "target is a mount point": ("/m/f", "/m/n", InvalidPath, "/m and /m/n"),
    "source contains a mount point": ("/m", "/k", InvalidPath, "/m and /"),
    "source is a directory with a mount point": ("/p", "/q", InvalidPath, "it contains the mount point /p/inside"),
    "target below the source": ("/d", "/d/x", InvalidPath, "below it"),
    "target's parent missing": ("/d/f", "/x/y/z", FileDoesNotExist, '"/x/y"'),
    "target's parent is a file": ("/d/f", "/d/g/x", InvalidPath, "through a file"),
    "target is a file": ("/d/f", "/d/g", FileAlreadyExists, '"/d/f" cannot be renamed to "/d/g"'),
    "target is a directory": ("/d/f", "/e", FileAlreadyExists, '"/e"'),
}


@pytest.mark.parametrize(("path", "new_path", "error", "text"), REFUSED.values(), ids=REFUSED)
def test_refused(namespace: Namespace, path: str, new_path: str, error: type[AlluxioError], text: str) -> None:
    """Hadoop decides by the status what a failed rename means; UNAVAILABLE or OK here loses files."""
    tree(namespace)
    with pytest.raises(error) as raised:
        namespace.run(rename.run, RenameRequest(path, new_path))
    assert text in str(raised.value)
    assert type(raised.value) is error
    assert namespace.emitted == []


def test_same_path_does_nothing(namespace: Namespace) -> None:
    """A program that renames a file onto itself expects to keep it."""
    tree(namespace)
    namespace.run(rename.run, RenameRequest("/d/f", "/d/f"))
    assert namespace.emitted == []


@pytest.mark.parametrize("operation", [rename.run, rename.run_in_chunks])
def test_same_path_is_answered_as_done_when_it_is_repeated(namespace: Namespace, operation: Any) -> None:
    """The file may be deleted before the client, whose first answer was lost, asks again."""
    tree(namespace)
    persist = operation is rename.run_in_chunks
    request = RenameRequest("/d/f", "/d/f", persist=persist, operation_id=OperationId(1, 1))
    namespace.run(operation, request)
    namespace.run(rename.run, RenameRequest("/d/f", "/d/gone"))
    namespace.run(operation, request)
    assert namespace.emitted == []


def test_both_parents_move_in_time_and_the_inode_does_not(namespace: Namespace) -> None:
    """Spark commits by renaming; readers compare the files' times."""
    tree(namespace)
    before = namespace.status("/d/f")
    namespace.now_ms += 9
    namespace.run(rename.run, RenameRequest("/d/f", "/e/h"))
    after = namespace.status("/e/h")
    assert (after.file_id, after.last_modified_ms, after.name) == (before.file_id, before.last_modified_ms, "h")
    for path, count in (("/d", 1), ("/e", 1)):
        info = namespace.status(path)
        assert (info.last_modified_ms, info.length) == (namespace.now_ms, count)
    entry = namespace.emitted[0]
    assert isinstance(entry, RenameEntry)
    assert (entry.path, entry.new_path, entry.new_name) == ("/d/f", "/e/h", "h")


def test_directory_moves_with_everything_below(namespace: Namespace) -> None:
    """One entry, whatever the size of the tree."""
    tree(namespace)
    namespace.run(rename.run, RenameRequest("/d", "/e/d2"))
    assert len(namespace.emitted) == 1
    assert namespace.has("/e/d2/f")
    assert not namespace.has("/d")


@pytest.mark.parametrize("user_may", ["source", "target"])
def test_write_permission_on_both_parents(namespace: Namespace, user_may: str) -> None:
    """Moving out of a directory is deleting there; moving in is creating."""
    namespace.directory("/source", mode=0o777 if user_may == "source" else 0o755)
    namespace.directory("/target", mode=0o777 if user_may == "target" else 0o755)
    namespace.file("/source/f")
    with pytest.raises(AccessDenied, match="access=-w-"):
        namespace.run(rename.run, RenameRequest("/source/f", "/target/f"), user="ann")


def test_repeated_operation_id(namespace: Namespace) -> None:
    """After a fail-over the source is gone already; NOT_FOUND would fail a committed job."""
    tree(namespace)
    request = RenameRequest("/d/f", "/d/h", operation_id=OperationId(1, 1))
    namespace.run(rename.run, request)
    namespace.run(rename.run, request)
    assert namespace.emitted == []


def test_s3_overwrite_replaces_the_target(namespace: Namespace) -> None:
    """S3 has no rename error: the proxy's upload replaces what is there, blocks included."""
    tree(namespace)
    namespace.completed_file("/d/old/x", [10])
    namespace.run(rename.run_in_chunks, RenameRequest("/d/f", "/d/old", s3_overwrite=True))
    assert not namespace.status("/d/old").is_directory


def test_s3_overwrite_of_a_persisted_target_needs_its_deletion(namespace: Namespace) -> None:
    """The old object would otherwise reappear with the next sync."""
    tree(namespace)
    target = namespace.status("/d/g")
    namespace.emit(UpdateInodeEntry(target.file_id, persistence_state=PERSISTED))
    request = RenameRequest("/d/f", "/d/g", s3_overwrite=True, persist=True)
    assert namespace.ask(rename.plan, request) == (DeleteFile("/d/g", "/ufs/d/g", 1),)
    with pytest.raises(Unknown, match="read-only"):
        namespace.run(rename.run_in_chunks, request, UfsResults({"/d/g": StepResult(error="read-only")}))
    assert namespace.emitted == []
    assert namespace.status("/d/g").file_id == target.file_id
    namespace.run(rename.run_in_chunks, request, UfsResults({"/d/g": StepResult()}))
    assert namespace.status("/d/g").file_id != target.file_id


def test_s3_overwrite_of_a_directory_names_what_is_known_in_it(namespace: Namespace) -> None:
    """Other files in it are unknown here, and must not be deleted."""
    namespace.file("/f")
    directory, file = namespace.directory("/d/e"), namespace.file("/d/e/f")
    for info in (namespace.status("/d"), directory, file):
        namespace.emit(UpdateInodeEntry(info.file_id, persistence_state=PERSISTED))
    wanted = DeleteKnownDirectory("/d", "/ufs/d", 1, frozenset({"", "e", "e/f"}))
    request = RenameRequest("/f", "/d", s3_overwrite=True, persist=True)
    assert namespace.ask(rename.plan_in_parts, request) == (wanted,)
    namespace.emit(UpdateInodeEntry(namespace.status("/f").file_id, persistence_state=PERSISTED))
    assert namespace.ask(rename.plan_in_parts, request) == (Rename("/f", "/ufs/f", "/d", "/ufs/d", 1, False, wanted),)


@pytest.mark.parametrize("persist", [False, True])
def test_s3_overwrite_of_a_directory_that_holds_the_source(namespace: Namespace, persist: bool) -> None:
    """Deleting it would delete what is renamed: the master died of it, and so did the next, for clients ask again."""
    namespace.completed_file("/d/e/f", [10])
    operation = rename.run_in_chunks if persist else rename.run
    for path in ("/d/e", "/d"):
        with pytest.raises(InvalidPath, match="which contains it"):
            namespace.run(operation, RenameRequest("/d/e/f", path, s3_overwrite=True, persist=persist))
        assert namespace.emitted == []


def test_s3_multipart_upload_that_is_done_already(namespace: Namespace) -> None:
    """A repeated complete-multipart-upload finds its own result."""
    upload = {rename.UPLOAD_ID: b"u1"}
    namespace.file("/a", xattr=upload)
    namespace.file("/b", xattr=upload)
    namespace.file("/c", xattr={rename.UPLOAD_ID: b"u2"})
    namespace.run(rename.run, RenameRequest("/a", "/b", s3_multipart_upload=True))
    assert namespace.has("/a")
    with pytest.raises(FileAlreadyExists):
        namespace.run(rename.run, RenameRequest("/a", "/c", s3_multipart_upload=True))


def test_persist_queues_every_file_that_is_not_persisted(namespace: Namespace) -> None:
    """Hive writes to a folder and renames it: with this option that is the moment to persist."""
    namespace.settings.persistence_blacklist = ("skip",)
    for name in ("a", "b/c", "skip"):
        namespace.file(f"/t/{name}")
    done = namespace.file("/t/done")
    namespace.emit(UpdateInodeEntry(done.file_id, persistence_state=PERSISTED))
    request = RenameRequest("/t", "/u", persist=True, operation_id=OperationId(3, 3))
    namespace.run(rename.run_in_chunks, request)
    assert isinstance(namespace.emitted[-1], RenameEntry)
    ids = [namespace.status(path).file_id for path in ("/u/a", "/u/b/c")]
    assert namespace.effects == [
        *(PersistFile(inode_id, 0) for inode_id in ids),
        Moved(namespace.status("/u").file_id, 0, "t"),
    ]
    assert namespace.status("/u/a").persistence_state == TO_BE_PERSISTED
    assert namespace.status("/u/done").persistence_state == PERSISTED
    namespace.run(rename.run_in_chunks, request)
    assert namespace.emitted == []


def test_persist_of_one_file(namespace: Namespace) -> None:
    """The same for what is renamed itself."""
    info = namespace.file("/f")
    namespace.run(rename.run_in_chunks, RenameRequest("/f", "/g", persist=True))
    assert namespace.effects == [PersistFile(info.file_id, 0), Moved(info.file_id, 0, "f")]
    assert namespace.status("/g").persistence_state == TO_BE_PERSISTED


def test_a_refused_rename_persists_nothing(namespace: Namespace) -> None:
    """The target exists: the caller gets an error, and nothing is changed."""
    tree(namespace)
    with pytest.raises(FileAlreadyExists):
        namespace.run(rename.run_in_chunks, RenameRequest("/d", "/e", persist=True))
    assert namespace.emitted == []


def test_persisted_source_moves_in_the_under_storage_first(namespace: Namespace) -> None:
    """If only the namespace changed, the file would reappear under its old name with the next sync."""
    tree(namespace)
    info = namespace.status("/d/f")
    namespace.emit(UpdateInodeEntry(info.file_id, persistence_state=PERSISTED))
    request = RenameRequest("/d/f", "/e/f")
    assert namespace.ask(rename.plan, request) == (
        MakeDirectory("/e", "/ufs/e", 1, "root", "root", 0o755, is_implied=True),
        Rename("/d/f", "/ufs/d/f", "/e/f", "/ufs/e/f", 1, False, is_target_free=True),
    )
    namespace.run(rename.run, request, UfsResults({"/e": StepResult(), "/d/f": StepResult()}))
    assert [type(entry) for entry in namespace.emitted] == [RenameEntry, UpdateInodeEntry, UpdateInodeEntry]
    assert namespace.status("/e").persistence_state == PERSISTED


@pytest.mark.parametrize(
    ("old_mode", "level", "fingerprint", "permissions"),
    [
        (0o600, 8, "old", ("root", 0)),
        (0o600, 0, "old", ("root", 0)),
        (0o600, 8, "", ("root", 0)),
        (0o644, 8, "old", ("bob", 0o640)),
        (0o644, 0, "", ("bob", 0o640)),
    ],
)
def test_an_overwrite_whose_deletion_stays_unanswered_loses_and_exposes_nothing(
    namespace, old_mode, level, fingerprint, permissions
):
    """The old object may be gone, so the new file has to stay; or it is there, and comes back if that is lost."""
    namespace.settings.is_secure = True
    if level:
        namespace.emit(FeatureLevelEntry(level))
    namespace.directory("/m", mode=0o777)
    namespace.emit(AddMountPointEntry("/m", "s3://b/", 5, False, False))
    old = namespace.completed_file("/m/f", user="ann", mode=old_mode)
    namespace.emit(UpdateInodeEntry(id=namespace.status("/m").file_id, persistence_state=PERSISTED))
    namespace.emit(UpdateInodeEntry(id=old.file_id, persistence_state=PERSISTED, ufs_fingerprint=fingerprint))
    new = namespace.completed_file(source := paths.beside("/m/f", 1), user="bob", mode=0o640)
    request = RenameRequest(source, "/m/f", replaces_file=True, is_resumed=True)
    unanswered = {"/m/f": StepResult(error="No answer.", may_pass=True)}
    with pytest.raises(Interrupted):
        namespace.run(rename.run, request, UfsResults(unanswered), user="bob")
    namespace.run(rename.run, request, UfsResults(unanswered, is_last_attempt=True), user="bob")
    file = namespace.ask(lambda context: inode_at(context.tx, "/m/f"))
    assert (file.id, older_version.fingerprint_of(file)) == (new.file_id, fingerprint or older_version.UNKNOWN)
    assert (file.acl.owner, file.acl.mode) == permissions
