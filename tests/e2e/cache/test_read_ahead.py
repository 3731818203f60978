"""Columns of tables and weights of models are fetched before their reader asks, as a bucket's counts show."""

from __future__ import annotations

import io
from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from pyalluxio.client.read.predictors.interface import File, Guess, GuessedRanges
from pyalluxio.client.read.prefetching import Prefetcher
from tests.support.waiting import wait_until

from bench.bucket import seeded_content
from bench.interfaces import fsspec, python
from bench.site import Site

pytestmark = [pytest.mark.e2e, pytest.mark.usefixtures("patient")]

MB = 1 << 20
FILES, COLUMNS, CHUNK_BYTES = 8, ["c1", "c4"], MB
MODEL_BYTES, TENSOR_BYTES = 72 * MB, 6 * MB
GROUP_BYTES = len(COLUMNS) * CHUNK_BYTES
TABLE = pa.table({f"c{column}": np.random.default_rng(column).random(CHUNK_BYTES // 8) for column in range(6)})


def parquet(group_count: int) -> bytes:
    table, file = pa.concat_tables([TABLE] * group_count), io.BytesIO()
    pq.write_table(table, file, len(TABLE), use_dictionary=False, compression="none")
    return file.getvalue()


@pytest.fixture(scope="module")
def site() -> Iterator[Site]:
    with Site(1, {}) as site:
        content = parquet(1)
        for number in range(FILES):
            site.new_file(f"table/{number}").write_bytes(content)
        site.new_file("table/damaged").write_bytes(content[:-5000] + bytes(4992) + content[-8:])
        site.new_file("groups").write_bytes(parquet(5))
        site.new_file("model.safetensors").write_bytes(seeded_content(1, MODEL_BYTES))
        site.new_file("film.mp4").write_bytes(seeded_content(2, 3 * MB))
        site.bucket.options["alluxio.underfs.object.store.hedging.enabled"] = "false"  # or a busy machine adds bytes
        site.client["alluxio.user.hedging.enabled"] = "false"
        yield site


@pytest.fixture
def sent_bytes(site: Site) -> Callable[[], int]:
    site.bucket.counts()
    counts = []

    def total() -> int:
        counts.append(site.bucket.counts()["bytes"])
        return sum(counts)

    return total


def test_columns_of_the_next_files(site: Site, sent_bytes: Callable[[], int]) -> None:
    client = fsspec(site)
    *paths, damaged = client.library.find(f"{client.top}/table")

    def query(path: str) -> Any:
        with client.library.open(path) as file:
            return pq.ParquetFile(file).read(COLUMNS)

    for number in (1, 0, 3, 2):  # as threads open them
        assert query(paths[number]).equals(TABLE.select(COLUMNS))
    wait_until(lambda: sent_bytes() >= FILES * GROUP_BYTES, what="the columns of the unopened files")
    assert all(query(path).equals(TABLE.select(COLUMNS)) for path in paths[4:])
    with pytest.raises(OSError, match="thrift"):
        query(damaged)
    assert sent_bytes() <= 1.3 * FILES * GROUP_BYTES


def test_columns_of_the_next_row_groups(site: Site, sent_bytes: Callable[[], int]) -> None:
    # The buffer of `fs.open` splits the read of a chunk. That earns read-ahead, which the next seek may cancel in time.
    client = fsspec(site)
    with client.library.open(f"{client.top}/groups", "rb") as file:
        table = pq.ParquetFile(file)
        for number in range(5):
            if number == 2:
                wait_until(lambda: sent_bytes() >= 4 * GROUP_BYTES, what="the columns of two further row groups")
            assert table.read_row_group(number, COLUMNS).equals(TABLE.select(COLUMNS))
    assert sent_bytes() <= 1.3 * 5 * GROUP_BYTES


def test_a_new_predictor(site: Site, sent_bytes: Callable[[], int], monkeypatch: pytest.MonkeyPatch) -> None:
    """One that follows the recipe in `interface.py` would need other changes, too, or its faults would fail reads."""

    def predict_index(file: File, reads: list[range], now_s: float) -> Iterator[Guess]:
        if any(read.start == 0 for read in reads):
            yield GuessedRanges(file, [range(file.length - MB, 100 * file.length)])

    monkeypatch.setattr(Prefetcher, "_predictors", property(lambda _: [lambda *_: 1 / 0, predict_index]))
    film = seeded_content(2, 3 * MB)
    with python(site).open("film.mp4") as file:
        assert file.pread(0, 100) == film[:100]
        wait_until(lambda: sent_bytes() > MB, what="the index")
        is_right = file.pread(2 * MB, MB) == film[2 * MB :]
    assert is_right and sent_bytes() <= 1.3 * MB


def test_shuffled_tensors(site: Site, sent_bytes: Callable[[], int]) -> None:
    model = seeded_content(1, MODEL_BYTES)
    with python(site).open("model.safetensors") as file:
        for count, tensor in enumerate((9, 2, 6, 0, 11, 3, 10, 5)):
            if count == 3:
                wait_until(lambda: sent_bytes() >= MODEL_BYTES, what="the rest of the model")
            at = tensor * TENSOR_BYTES
            is_right = file.pread(at, TENSOR_BYTES) == model[at : at + TENSOR_BYTES]
            assert is_right, tensor
    assert sent_bytes() == MODEL_BYTES
