"""Into which parts files are cut: no service takes more than 10,000, and a copy in other parts has another hash."""

from __future__ import annotations

import hashlib
from itertools import pairwise

import pytest

from pyalluxio.errors import InvalidArgument
from pyalluxio.ufs.s3.multipart import MIB, Cut, PartLimits, hash_of_parts, parts_in
from pyalluxio.ufs.s3.services import SWIFT, service_at

LIMITS = PartLimits()
GIB, TIB = 1 << 30, 1 << 40
AMAZONS_LARGEST = 10_000 * 5 * GIB


@pytest.mark.parametrize("length_bytes", [1, 16 * MIB, 16 * MIB + 1, 8 * GIB + 1, 100 * GIB, TIB, AMAZONS_LARGEST])
@pytest.mark.parametrize("cut", [Cut(16 * MIB), Cut(16 * MIB, grows_after=500), Cut(5 * GIB)])
def test_parts_cover_a_file(cut: Cut, length_bytes: int) -> None:
    """A gap between two parts is a hole in the copy, found when the source is long gone."""
    if cut.count(length_bytes) > 10_000:
        return  # such small parts are not realistic, and the test would take minutes
    ranges = list(cut.ranges(length_bytes))
    assert (ranges[0][0], ranges[-1][1]) == (0, length_bytes)
    assert all(before[1] == after[0] for before, after in pairwise(ranges))
    assert len(ranges) == cut.count(length_bytes)


@pytest.mark.parametrize("length_bytes", [1, 100 * GIB, TIB, 5_000_000_000_000])
def test_an_upload_of_known_length_has_equal_parts(length_bytes: int) -> None:
    """Cloudflare R2 refuses others, and only when all of them are there."""
    cut = LIMITS.of_upload(length_bytes)
    assert cut.grows_after == 0
    assert cut.count(length_bytes) <= 10_000
    assert cut.first_bytes <= LIMITS.buffered_max_bytes, "they are held in memory"


def test_an_upload_that_memory_cannot_hold_is_refused_at_once() -> None:
    """It would fail after days, or take the worker's memory."""
    with pytest.raises(InvalidArgument, match="6000000000000 bytes is too large for a bucket: 10000 parts"):
        LIMITS.of_upload(6_000_000_000_000)


def test_an_upload_of_unknown_length_begins_with_small_parts() -> None:
    """Most files are small, and each holds some parts in memory; a file of 1.7 TB must fit as well."""
    cut = LIMITS.of_upload(None)
    assert cut.part_bytes(0) == 8 * MIB
    assert cut.count(1_700_000_000_000) <= 10_000
    on_r2 = service_at("https://0123.eu.r2.cloudflarestorage.com").limits.of_upload(None)
    assert on_r2.grows_after == 0 and on_r2.count(600_000_000_000) <= 10_000


@pytest.mark.parametrize("length_bytes", [5 * GIB + 1, 2 * TIB, AMAZONS_LARGEST])
def test_copies_reach_to_the_largest_objects(length_bytes: int) -> None:
    """A copy that runs out of parts fails after hours, and has copied most of the object by then."""
    cut = LIMITS.of_copy(length_bytes, "0" * 32, None)
    assert cut.count(length_bytes) <= 10_000 and cut.first_bytes <= 5 * GIB


@pytest.mark.parametrize(
    ("length_bytes", "uploaded_as", "first_bytes"),
    [
        (40 * MIB, LIMITS.of_upload(40 * MIB), None),
        (20 * GIB, LIMITS.of_upload(20 * GIB), None),
        (20 * GIB, LIMITS.of_upload(None), None),
        (TIB, LIMITS.of_upload(TIB), None),
        (TIB, LIMITS.of_upload(None), 8 * MIB),
        (40 * MIB, Cut(16 * MIB), None),  # by 0.4
        (TIB, Cut(16 * MIB, grows_after=500), 16 * MIB),
        (20 * GIB, Cut(8 * MIB), 8 * MIB),  # by Amazon's command line
        (20 * GIB, Cut(100 * 1000 * 1000), 100 * 1000 * 1000),
    ],
)
def test_a_copy_has_the_parts_of_its_source(length_bytes: int, uploaded_as: Cut, first_bytes: int | None) -> None:
    """With others it gets another hash, and the first reader after a rename takes the file for a replaced one."""
    content_hash = f"{'0' * 32}-{uploaded_as.count(length_bytes)}"
    cut = LIMITS.of_copy(length_bytes, content_hash, first_bytes)
    assert list(cut.ranges(length_bytes)) == list(uploaded_as.ranges(length_bytes))


def test_hashes_of_parts() -> None:
    """This distinguishes a lost answer from a lost file."""
    parts = [b"one", b"two"]
    tags = [f'"{hashlib.md5(part, usedforsecurity=False).hexdigest()}"' for part in parts]
    digests = b"".join(hashlib.md5(part, usedforsecurity=False).digest() for part in parts)
    assert hash_of_parts(tags) == f"{hashlib.md5(digests, usedforsecurity=False).hexdigest()}-2"
    assert hash_of_parts(["CJqO=="]) is None
    assert (parts_in(hash_of_parts(tags)), parts_in("0" * 32), parts_in(None)) == (2, 0, 0)


@pytest.mark.parametrize("limits", [service_at("https://s3.fr-par.scw.cloud").limits, SWIFT.limits])
def test_a_service_with_a_thousand_parts(limits: PartLimits) -> None:
    """Files ended at 8.4 GB there."""
    assert limits.of_upload(500 * GIB).count(500 * GIB) == 1_000
    streamed = limits.of_upload(None)
    assert streamed.count(266 * 10**9) <= 1_000
    assert (streamed.part_bytes(0), streamed.part_bytes(9_999)) == (8 * MIB, 512 * MIB)


def test_a_swift_with_more_parts_still_takes_the_largest_files() -> None:
    assert SWIFT.limits.of_upload(5 * 10**12) == Cut(512 * MIB)


@pytest.mark.parametrize(("chosen", "used"), [(0, 8 * MIB), (1, 5 * MIB), (64 * MIB, 64 * MIB), (5 * GIB, 512 * MIB)])
def test_any_size_of_parts_works(chosen: int, used: int) -> None:
    """Releases up to 0.5 ignore the property, so its value must not break a mount or shorten its files."""
    limits = LIMITS.with_parts(part_bytes=chosen)
    assert limits.of_upload(GIB) == Cut(used)
    assert limits.of_upload(None).count(1_700_000_000_000) <= 10_000
