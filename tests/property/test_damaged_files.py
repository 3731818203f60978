"""Mutated Java streams, journal files, backups and settings: each parser answers with a value or with its own error.

Any other exception would end a master with a traceback that names no file. Where a format has checksums, the test also
mutates the content and makes the checksums fit, as a faulty writer would.
"""

from __future__ import annotations

import gzip
import io
from contextlib import suppress
from pathlib import Path

import google_crc32c
import pytest
from tests.support.mutation import mutants

from pyalluxio.conf import env_file, properties_file
from pyalluxio.errors import ConfigurationError, DataLoss, InvalidArgument, JournalCorrupt
from pyalluxio.ids import Index, Term
from pyalluxio.journal import backup, codec
from pyalluxio.journal import entries as e
from pyalluxio.journal.disk import meta_file, record, segment
from pyalluxio.journal.disk.segment import SegmentName
from pyalluxio.master.metastore.snapshots import Snapshot, Snapshots
from pyalluxio.raft.messages import Configuration, Entry, EntryKind, HardState, LogPosition, Peer, PeerId
from pyalluxio.wire.blocks.frames import read_varint, varint
from pyalluxio.wire.gen.file_system_master_pb2 import LoadJobPOptions
from pyalluxio.wire.java import job_configs, load_request
from pyalluxio.wire.java.java_stream import NotReadable

TESTS = Path(__file__).parents[1]
OFFICIAL = TESTS / "unit" / "journal" / "data" / "official-2.9.6"
MEMBERS = Configuration((Peer(PeerId("h1_19200"), "h1:19200"), Peer(PeerId("h2_19200"), "h2:19200")))
ACL = e.AccessControlList("ann", "staff", (e.NamedActions("", 7), e.NamedActions("bob", 5)), (), 4, 5, False, False)
CHANGES: list[e.Entry] = [
    e.InodeDirectoryEntry(0, -1, "", "PERSISTED", False, 1, 2, False, True, -1, acl=ACL),
    e.InodeFileEntry(
        *(9, 0, "größe", "NOT_PERSISTED", True, 1, 2, 64 << 20, 5, True, True, -1, "", 1, -1, 0, -1, ""),
        blocks=(1, 2),
        acl=ACL,
        xattr={"user.a": b"\xff"},
    ),
    e.UpdateInodeEntry(id=5, ttl=1000, ttl_action=e.TtlAction.FREE, operation_id=e.OperationId(1, -2)),
    e.BlockInfoEntry(1, 64 << 20),
    e.PathPropertiesEntry("/a", {"key": "value"}),
    e.UpdateUfsModeEntry("s3://b/", e.UfsMode.READ_ONLY),
]
LOG = [
    Entry(Term(1), Index(0), EntryKind.CONFIGURATION, configuration=MEMBERS),
    *(Entry(Term(2), Index(n), EntryKind.DATA, codec.encode_batch(CHANGES[n - 1 : n + 1], n)) for n in range(1, 6)),
    Entry(Term(300), Index(6), EntryKind.METADATA, commit_index=Index(5)),
]


# --- Java streams ---------------------------------------------------------------------------------------------------


def test_arguments_of_jobs() -> None:
    """Any user can send them to the leader. What is read must be as usable as what official clients send."""
    recorded = [bytes.fromhex(line) for line in (TESTS / "wire" / "data" / "job_configs.txt").read_text().split()]
    for mutant in mutants(recorded, usual=600, full=200_000):
        with mutant as data:
            try:
                config = job_configs.read(data)
            except NotReadable:
                continue
            with suppress(InvalidArgument):  # a number beyond the range of its field
                assert job_configs.read(job_configs.write(config)) == config


def test_requests_to_load() -> None:
    request = load_request.LoadRequest("/données/😀", LoadJobPOptions(bandwidth=1 << 40, verify=True))
    for mutant in mutants([load_request.write(request)], usual=300, full=100_000):
        with mutant as data, suppress(NotReadable):
            read = load_request.read(data)
            assert load_request.read(load_request.write(read)).path == read.path


# --- the journal ----------------------------------------------------------------------------------------------------


def scanned(folder: Path, data: bytes, name: SegmentName) -> tuple[list[Entry], bool]:
    """Return the entries that a start would take from a segment, and whether it would report damage."""
    (folder / str(name)).write_bytes(data)
    scan, damage = segment.scan_intact(folder / str(name), name, is_newest=True)
    return scan.segment.read(Index(0), Index(scan.segment.last_index + 1)), damage is not None


@pytest.mark.parametrize("is_closed", [True, False], ids=["closed", "in progress"])
def test_segments(tmp_path: Path, is_closed: bool) -> None:
    """No entry may be invented or changed, and none may be dropped silently unless it is the torn end of the log."""
    records = [record.encode(entry) for entry in LOG]
    whole = segment.HEADER + b"".join(records)
    name = SegmentName(Index(0), LOG[-1].index if is_closed else None)
    for mutant in mutants([whole, whole + bytes(64)], usual=300, full=50_000):
        with mutant as data:
            entries, is_damaged = scanned(tmp_path, data, name)
            assert entries == LOG[: len(entries)]
            if len(entries) < len(LOG) and not is_damaged:
                assert not is_closed
                assert not any(later in data for later in records[len(entries) + 1 :])


@pytest.mark.parametrize("position", [1, len(LOG) - 1], ids=["in the middle", "the last"])
def test_a_damaged_length_that_ends_in_reserved_zeros(tmp_path: Path, position: int) -> None:
    """It looks like a write that a crash has torn, and the start would cut acknowledged entries off the log."""
    records = [record.encode(entry) for entry in LOG]
    _, length_bytes = read_varint(records[position], 0) or (0, 0)
    records[position] = varint(2000 if length_bytes == 2 else 127) + records[position][length_bytes:]
    data = segment.HEADER + b"".join(records) + bytes(4096)
    assert scanned(tmp_path, data, SegmentName(Index(0), None)) == (LOG[:position], True)


def test_records_with_right_checksums(tmp_path: Path) -> None:
    bodies = [record.to_proto(entry).SerializeToString() for entry in LOG]
    for mutant in mutants(bodies, usual=300, full=50_000):
        framed = varint(len(mutant.data)) + mutant.data
        before = b"".join(map(record.encode, LOG[: bodies.index(mutant.original)]))
        whole = segment.HEADER + before + framed + google_crc32c.value(framed).to_bytes(4)
        with mutant, suppress(JournalCorrupt):
            entries, _ = scanned(tmp_path, whole, SegmentName(Index(0), None))
            assert [entry.index for entry in entries] == list(range(len(entries)))
            for entry in entries:
                record.encode(entry)  # a leader sends it on


def test_batches_of_changes() -> None:
    """An entry that is read but cannot be written again would end every master that applies it, at every start."""
    for mutant in mutants([entry.data for entry in LOG if entry.data], usual=1000, full=200_000):
        with mutant as data, suppress(JournalCorrupt):
            for _, entry in codec.decode_batch(data):
                if not isinstance(entry, e.PrimacyMarker):
                    assert codec.decode(codec.encode(entry))[1] == entry


def test_files_beside_the_log(tmp_path: Path) -> None:
    files = meta_file.MetaFiles(tmp_path)
    votes = [meta_file.hard_state_text(HardState(Term(7), PeerId("h1_19200"), is_recovering=True)).encode()]
    for mutant in mutants([*votes, (OFFICIAL / "raft-meta").read_bytes()], usual=200, full=30_000):
        (tmp_path / meta_file.HARD_STATE_NAME).write_bytes(mutant.data)
        with mutant, suppress(JournalCorrupt):
            term = files.read_hard_state().term
            assert record.to_proto(Entry(term, Index(1), EntryKind.DATA)).term == term
    members = [record.to_proto(LOG[0]).SerializeToString(), (OFFICIAL / "raft-meta.conf").read_bytes()]
    for mutant in mutants(members, usual=200, full=30_000):
        (tmp_path / meta_file.CONFIGURATION_NAME).write_bytes(mutant.data)
        with mutant, suppress(JournalCorrupt):
            if (configuration := files.read_configuration()) is not None:
                entry = Entry(Term(1), Index(1), EntryKind.CONFIGURATION, configuration=configuration)
                assert record.from_proto(record.to_proto(entry)).configuration == configuration


def test_descriptions_of_snapshots(tmp_path: Path) -> None:
    """A master with a damaged snapshot must start without it, and fetch another one."""
    snapshot = Snapshot(tmp_path / "state.2_9", LogPosition(Term(2), Index(9)), (Index(1), MEMBERS), 4096, 123)
    snapshot.folder.mkdir()
    files = {b"state.2_9\n": tmp_path / "CURRENT", snapshot.description(): snapshot.folder / "snapshot.json"}
    for mutant in mutants(list(files), usual=200, full=30_000):
        for content, path in files.items():
            path.write_bytes(mutant.data if content == mutant.original else content)
        with mutant:
            if (newest := Snapshots(tmp_path).newest()) is not None:
                assert newest.folder.samefile(snapshot.folder)
                newest.description()


# --- backups --------------------------------------------------------------------------------------------------------

CONTENT = b"".join(varint(len(data)) + data for data in map(codec.encode, CHANGES))


def restored(data: bytes) -> list[e.Entry]:
    backup.inspect(io.BytesIO(data), "b.gz")
    return [entry for entry, _ in backup.entries_of(io.BytesIO(data), "b.gz")]


def test_backups() -> None:
    """A backup that is accepted has exactly what was written; only gzip's time and name may differ."""
    packed = [gzip.compress(CONTENT, level, mtime=0) for level in (0, 6)]
    for mutant in mutants(packed, usual=400, full=100_000):
        with mutant as data, suppress(DataLoss):
            entries = restored(data)
            assert entries == CHANGES * (len(entries) // len(CHANGES) or 1)  # a splice can append a whole backup


def test_backups_with_right_checksums() -> None:
    """What passes the check before a restore must not fail in the middle of it."""
    for mutant in mutants([CONTENT], usual=600, full=200_000):
        with mutant as data, suppress(DataLoss):
            entries = restored(gzip.compress(data, 0))
            assert [entry for _, entry in codec.decode_batch(codec.encode_batch(entries, 0))] == entries


# --- settings -------------------------------------------------------------------------------------------------------


def test_properties_files() -> None:
    text = b"# site\nalluxio.master.hostname = h1\n! note\r\na\\ b:c\\\n   d\\u00e4\\t\\uD83D\\uDE00\nkey\n"
    for mutant in mutants([text], usual=300, full=100_000):
        with mutant as data, suppress(ConfigurationError):
            pairs = [(one.key, one.value) for one in properties_file.parse(data.decode("latin-1"), "site")]
            assert [
                (one.key, one.value) for one in properties_file.parse(properties_file.write(pairs), "site")
            ] == pairs


def test_variables_that_double_do_not_fill_the_memory() -> None:
    """Forty such lines would take a terabyte."""
    variables, warnings = env_file.parse("A=x\n" + "A+=$A\n" * 20 + "B=b\n", "alluxio-env.sh", {})
    assert len(variables["A"]) <= 128 << 10 and variables["B"] == "b" and "the limit is 131072" in str(warnings[0])


def test_files_of_variables() -> None:
    """alluxio-env.sh is a shell script, of which a part is understood; the rest gets a warning, never an error."""
    text = (
        b'export A="-Da=b ${B:-x y} $C"\nB=\'q\' C=d; A+=" -Dc"\n# note\n'
        b'if [ -z "$D" ]; then\n  D=$(hostname) E=`id`\nfi\ncase $A in a) F=1;; esac\nG=a\\\nb\n'
    )
    for mutant in mutants([text], usual=300, full=100_000):
        with mutant as data:
            variables, _ = env_file.parse(data.decode("latin-1"), "alluxio-env.sh", {"C": "c"})
            assert all(name.isidentifier() for name in variables)
