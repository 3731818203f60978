"""The chunks in footers of real Parquet files, and which of them are fetched ahead of a query."""

from __future__ import annotations

import io
import random
from collections.abc import Callable, Iterable

import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from pyalluxio.client.read.predictors.column_pattern import FORGOTTEN_AFTER_S, Columns, Query, TableFile
from pyalluxio.client.read.predictors.interface import File, GuessedRanges, GuessedTables
from pyalluxio.client.read.predictors.parquet_footer import FOOTER_BYTES_MAX, MAGIC, Chunk, chunks_in, footer_bytes

MB = 1 << 20
AHEAD_MB, COLUMNS = 32, 20
ROWS = [{"id": row, "größe": str(row % 3), "at": {"x": row / 2, "seen": [True, None]}} for row in range(40)]
WRITERS: dict[str, Callable[[pa.Table, io.BytesIO], object]] = {
    "pyarrow": lambda table, file: pq.write_table(table, file, row_group_size=20),
    "indexed": lambda table, file: pq.write_table(table, file, 2, use_dictionary=False, write_page_index=True),
    "polars": lambda table, file: pl.DataFrame(table).write_parquet(file, row_group_size=10),
}


def written(writer: str) -> bytes:
    WRITERS[writer](pa.Table.from_pylist(ROWS), file := io.BytesIO())
    return file.getvalue()


@pytest.mark.parametrize("writer", WRITERS)
def test_chunks_are_where_pyarrow_finds_them(writer: str) -> None:
    content, expected = written(writer), []
    for number, group in enumerate(pq.read_metadata(io.BytesIO(content)).to_dict()["row_groups"]):
        for column in group["columns"]:
            begin = column["dictionary_page_offset" if column["has_dictionary_page"] else "data_page_offset"]
            expected.append((begin, begin + column["total_compressed_size"], number, column["path_in_schema"].encode()))
    assert chunks_in(content[-footer_bytes(content[-8:]) :], len(content)) == expected


def test_a_damaged_footer_gives_no_error_and_no_range_outside_the_file() -> None:
    content, chance = written("pyarrow"), random.Random(1)
    for _ in range(1000):
        tail = bytearray(content[-footer_bytes(content) :])
        tail[chance.randrange(len(tail))] = chance.randrange(256)
        assert all(0 < chunk.begin < chunk.end < len(content) for chunk in chunks_in(bytes(tail), len(content)))


@pytest.mark.parametrize(
    "footer",
    [
        b"",
        b"\x1c" * 5000,
        b"\x19\xf1" + b"\xff" * 8 + b"\x01",
        b"\x16" + b"\xff" * 900_000,
        bytes(FOOTER_BYTES_MAX + 1),
    ],
    ids=["empty", "deep", "endless list", "endless number", "huge"],
)
def test_a_hostile_footer_has_no_chunks(footer: bytes) -> None:
    """Its parser would hang, or use up the stack, in a mount that other users share."""
    assert not chunks_in(footer + len(footer).to_bytes(4, "little") + MAGIC, 10 * MB)


def run(query: Query, columns: list[int], groups: Iterable[int], per_file: int) -> tuple[int, int, int]:
    """Read some of 200 row groups; return the numbers of chunks that were read, waited for, and fetched in vain."""
    chunks = [Chunk(at * MB, (at + 1) * MB, at // COLUMNS, b"%d" % (at % COLUMNS)) for at in range(per_file * COLUMNS)]
    files = [TableFile(chunks) for _ in range(200 // per_file)]
    read, fetched, waits, closed = set(), set(), 0, 0
    for group in groups:
        for file in files[closed : group // per_file]:
            query.note_close(file)
        closed = group // per_file
        for column in columns:
            file, chunk = files[closed], chunks[group % per_file * COLUMNS + column]
            read.add((file, chunk))
            waits += (file, chunk) not in fetched
            query.note_read(file, chunk.begin - 4096, chunk.end + 4096)
            new = {(each, one) for each, some in query.predict(files[closed:][:12]) for one in some}
            assert new.isdisjoint(fetched) and sum(len(each.predicted) for each in files) <= AHEAD_MB
            fetched |= new
    query.note_close(files[closed])
    return len(read), waits, len(fetched - read)


@pytest.mark.parametrize("per_file", [1, 10, 200])
def test_a_query_waits_only_until_its_second_row_group(per_file: int) -> None:
    """Also the next one, with other columns: those of the first must not be fetched for it."""
    query = Query(AHEAD_MB * MB)
    assert run(query, [19, 3, 7, 8], range(200), per_file) == (800, 5, 0)
    assert run(query, [5, 3], range(200), per_file) == (400, 3, 0)


@pytest.mark.parametrize("per_file", [1, 10, 200])
@pytest.mark.parametrize(
    "groups",
    [range(1), range(0, 200, 5), range(50, 100), sorted(random.Random(1).sample(range(200), 80))],
    ids=["head", "every fifth", "a period", "a filter"],
)
def test_skipped_row_groups_waste_little(groups: Iterable[int], per_file: int) -> None:
    read, _, wasted = run(Query(AHEAD_MB * MB), [19, 3, 7, 8], groups, per_file)
    assert wasted <= 0.3 * read


@pytest.mark.parametrize("pause_s", [1, FORGOTTEN_AFTER_S + 1])
def test_a_query_goes_on_in_the_next_files_unless_it_has_paused(pause_s: float) -> None:
    """A mount would fetch the columns of yesterday's query for today's."""
    chunks = [Chunk(at * MB, (at + 1) * MB, 0, b"%d" % at) for at in range(4)]
    first, second, third = (File(f"/{number}", 5 * MB, chunks=chunks) for number in range(3))
    columns, reads = Columns(AHEAD_MB * MB, lambda _: ["/1", "/2"]), [range(MB, 3 * MB)]
    assert not list(columns.predict(first, reads, 0))
    assert list(columns.predict(second, reads, 0)) == [GuessedTables(["/2"])]
    assert list(columns.predict(third, [], pause_s)) == ([GuessedRanges(third, reads)] if pause_s == 1 else [])
