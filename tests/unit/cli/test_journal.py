"""`journal read` and `journal force-quorum` as they are typed."""

from __future__ import annotations

import io
from pathlib import Path

import pytest

from pyalluxio.ids import Index, Term
from pyalluxio.journal.backup import BackupWriter
from pyalluxio.journal.disk.folder import JournalFolder
from pyalluxio.journal.disk.format import format_journal
from pyalluxio.journal.disk.log_store import LogStore
from pyalluxio.master.state.backup import entries_of
from pyalluxio.raft.messages import Configuration, Entry, EntryKind, LogPosition, Peer
from pyalluxio.wire.gen import journal_pb2
from tests.support.journal import behind_snapshot
from tests.support.master.namespace import Namespace
from tests.unit.cli.conftest import Run


@pytest.fixture
def journal(tmp_path: Path) -> Path:
    """A journal of two members: a configuration, a directory, and a batch of a mount point and a block id."""
    root = tmp_path / "journal"
    format_journal(root)
    first = journal_pb2.JournalEntry(sequence_number=0)
    first.inode_directory.name = "straße"
    second, third = journal_pb2.JournalEntry(sequence_number=1), journal_pb2.JournalEntry(sequence_number=2)
    second.add_mount_point.ufs_path = "s3://bucket"
    for key, value in {"s3a.secretKey": "hush", "alluxio.underfs.s3.endpoint": "http://ann:hush@s3:9000"}.items():
        second.add_mount_point.properties.add(key=key, value=value)
    third.block_container_id_generator.next_container_id = 77
    batch = journal_pb2.JournalEntry(journal_entries=[second, third])
    peers = Configuration((Peer.at("127.0.0.1:1"), Peer.at("127.0.0.1:2")))
    store = LogStore.open(JournalFolder(root).current)
    store.append(
        [
            Entry(Term(1), Index(0), EntryKind.CONFIGURATION, configuration=peers),
            Entry(Term(1), Index(1), EntryKind.DATA, data=first.SerializeToString()),
            Entry(Term(1), Index(2), EntryKind.DATA, data=batch.SerializeToString()),
        ]
    )
    store.close()
    return root


@pytest.mark.parametrize(
    ("words", "present", "absent"),
    [
        pytest.param([], ["straße", "s3://bucket", "s3a.secretKey"], ["77", "hush"], id="the file system's, as in 2.9"),
        pytest.param(["--master", "BlockMaster"], ["77"], ["bucket"], id="the blocks'"),
        pytest.param(
            ["-master", "all"], ["straße", "77", "members of the quorum: 127.0.0.1:1, 127.0.0.1:2"], [], id="all"
        ),
        pytest.param(["-start", "1", "-end", "2"], ["s3://bucket"], ["straße", "77"], id="from, and up to but without"),
    ],
)
def test_entries_are_selected_as_in_2_9(
    alluxio: Run, journal: Path, tmp_path: Path, words: list[str], present: list[str], absent: list[str]
) -> None:
    """An operator looks for the change that broke a directory, among millions."""
    output = tmp_path / "dump"
    code, out, err = alluxio("readJournal", "-inputDir", str(journal), "-outputDir", str(output), *words)
    assert (code, out) == (0, f"Dumping journal of type EMBEDDED to {output}\n"), err
    text = (output / "edits.txt").read_text()
    assert all(each in text for each in present)
    assert not any(each in text for each in absent)


def test_the_journal_of_the_installation_is_read_by_default(
    alluxio: Run, journal: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    code, out, _ = alluxio("journal", "read", f"-Dalluxio.master.journal.folder={journal}")
    assert code == 0
    (folder,) = tmp_path.glob("journal_dump-*")
    assert out.strip().endswith(str(folder))
    assert "straße" in (folder / "edits.txt").read_text()


def test_a_log_that_was_shortened_says_so(alluxio: Run, journal: Path, tmp_path: Path) -> None:
    """Else who finds nothing of a directory takes it that nothing happened to it."""
    store = LogStore.open(JournalFolder(journal).current)
    store.restore(LogPosition(Term(1), Index(6)))
    store.append([Entry(Term(1), Index(7), EntryKind.DATA, data=b"")])
    store.close()
    code, _, err = alluxio("journal", "read", "--input-dir", str(journal), "--output-dir", str(tmp_path / "dump"))
    assert (code, "begins with entry 7" in err) == (0, True), err


def test_what_is_before_the_damage_is_written(alluxio: Run, journal: Path, tmp_path: Path) -> None:
    """After a failure these entries are what an operator needs."""
    (log,) = JournalFolder(journal).current.glob("log_*")
    data = bytearray(log.read_bytes())
    data[data.index(b"s3://bucket")] ^= 1
    log.write_bytes(data)
    code, _, err = alluxio("journal", "read", "--input-dir", str(journal), "--output-dir", str(tmp_path / "dump"))
    assert code == 1
    assert "Wrote 1 entries to" in err
    assert "entry 2" in err.splitlines()[-1]
    assert "straße" in (tmp_path / "dump/edits.txt").read_text()


def test_a_folder_without_a_journal_is_reported(alluxio: Run, tmp_path: Path) -> None:
    code, _, err = alluxio("journal", "read", "--input-dir", str(tmp_path))
    assert code == 1
    assert f"There is no journal in {tmp_path}" in err
    assert not list(tmp_path.glob("journal_dump-*"))


def forcing(alluxio: Run, journal: Path, *words: str) -> tuple[int, str, str]:
    return alluxio(
        "journal",
        "force-quorum",
        *words,
        f"-Dalluxio.master.journal.folder={journal}",
        "-Dalluxio.master.hostname=127.0.0.1",
        "-Dalluxio.master.embedded.journal.port=1",
        "-Dalluxio.master.embedded.journal.addresses=127.0.0.1:1,127.0.0.1:2",
    )


def test_a_quorum_is_forced_only_by_somebody_who_says_yes(
    alluxio: Run, journal: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A script that runs the wrong line must not end a quorum that only needs its second machine switched on."""
    monkeypatch.setattr("sys.stdin", io.StringIO())
    code, out, err = forcing(alluxio, journal)
    assert (code, out) == (1, "")
    assert "This member's log ends at entry 2 of term 1" in err
    assert "Nothing was changed" in err and not JournalFolder(journal).forced_mark.exists()
    code, out, err = forcing(alluxio, journal, "--yes")
    assert code == 0, err
    assert JournalFolder(journal).forced_mark.exists()
    assert out == "127.0.0.1:1 is now the only member of its quorum. Start this master, then add the other masters.\n"
    code, _, err = forcing(alluxio, journal, "--yes")
    assert code == 1
    assert "the only member of its quorum already" in err


# --- journal verify ------------------------------------------------------------------------------------------------


def test_a_whole_journal_is_said_to_be_whole(alluxio: Run, journal: Path) -> None:
    code, out, _ = alluxio("journal", "verify", "--input-dir", str(journal))
    assert code == 0
    assert "is intact: entries 0 to 2, the last one of term 1, with 3 changes." in out


def test_a_change_that_is_missing_between_others_is_found(alluxio: Run, journal: Path) -> None:
    """Checksums of the records around it are right; only a master that starts would notice."""
    late = journal_pb2.JournalEntry(sequence_number=4)
    late.block_container_id_generator.next_container_id = 88
    store = LogStore.open(JournalFolder(journal).current)
    store.append([Entry(Term(1), Index(3), EntryKind.DATA, data=late.SerializeToString())])
    store.close()
    code, _, err = alluxio("journal", "verify", "--input-dir", str(journal))
    assert code == 1
    assert "holds change 4, where 3 should follow" in err


def test_a_journal_behind_an_official_snapshot_is_not_whole(alluxio: Run, tmp_path: Path) -> None:
    """An operator would stop the official masters for a move that cannot work."""
    journal = behind_snapshot.make(tmp_path / "journal")
    for words in (["--input-dir", str(journal)], [f"-Dalluxio.master.journal.folder={journal}"]):
        code, out, err = alluxio("journal", "verify", *words)
        assert (code, out) == (1, "")
        assert f"everything before entry 127 is in its snapshot {journal}/raft/" in err
        assert "sm/snapshot.1_132, which cannot be read here. Use a backup: start" in err


def test_an_old_official_snapshot_does_not_matter(alluxio: Run, tmp_path: Path) -> None:
    """A master that took over an official journal long ago has all of it in its own state."""
    journal = behind_snapshot.make(tmp_path / "journal", snapshot_index=100)
    assert "is intact: entries 127 to 127" in alluxio("journal", "verify", "--input-dir", str(journal))[1]


def test_a_backup_is_verified_before_it_is_needed(alluxio: Run, tmp_path: Path) -> None:
    file = tmp_path / "b.gz"
    namespace = Namespace()
    namespace.file("/d/f")
    with file.open("wb") as output, namespace.store.read() as view:
        writer = BackupWriter(output.write)
        for entry in entries_of(view):
            writer.add(entry)
        writer.finish()
    code, out, _ = alluxio("journal", "verify", str(file))
    assert code == 0
    assert "2 directories, 1 files" in out
    assert "It is from cluster cluster-1, and / belongs to root." in out
    file.write_bytes(file.read_bytes()[:-9])
    code, out, err = alluxio("journal", "verify", str(file))
    assert (code, out) == (1, "")
    assert "it is not the whole backup" in err
