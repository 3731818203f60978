"""Patterns for names of files: they mean what Python's mean, and no pattern blocks the master."""

from __future__ import annotations

import asyncio
import random
import re
import time
from collections.abc import AsyncGenerator, Iterator, Sequence

import psutil
import pytest
from hypothesis import given
from hypothesis import strategies as st

from pyalluxio.errors import InvalidArgument
from pyalluxio.master.jobs.file_feed import SLICE_S, total
from pyalluxio.master.jobs.load.name_pattern import NamePattern
from pyalluxio.master.jobs.walk import Step

atoms = st.sampled_from(
    ["a", "b", ".", "[ab]", "[^a]", r"\d", r"\.", "1", r"\w", r"\W", r"\s", r"\D", r"[\w-]", r"[^\d\s]"]
)
patterns = st.recursive(
    atoms,
    lambda inner: st.one_of(
        st.tuples(inner, inner).map("".join),
        st.tuples(inner, inner).map(lambda two: f"({two[0]}|{two[1]})"),
        st.tuples(inner, st.sampled_from(["*", "+", "?", "{2}", "{1,3}", "{1,}"])).map(lambda p: f"(?:{p[0]}){p[1]}"),
    ),
    max_leaves=6,
)


@given(patterns, st.lists(st.text("ab1.x é٣日\n\u3000", max_size=6), max_size=10))
def test_they_mean_what_pythons_mean(pattern: str, names: list[str]) -> None:
    """A file that is left out silently is missing when the training begins."""
    ours = NamePattern(pattern)
    for name in names:
        assert ours.matches(name) == bool(re.fullmatch(pattern, name, re.DOTALL)), (pattern, name)


def test_no_pattern_takes_long() -> None:
    """Python's own matching needs hours for this name, in which the master serves no one."""
    began_s = time.process_time()
    assert not NamePattern("(a+)+(a|aa)*(.*.*.*)*b").matches("a" * 250)
    assert time.process_time() - began_s < 5


def test_a_pattern_takes_little_memory() -> None:
    """Almost every character leads to another large set of states: one job took hundreds of megabytes."""
    some, before_bytes = random.Random(1), psutil.Process().memory_info().rss
    for count in range(100, 130):
        pattern = NamePattern(f"(a|b)*a(a|b){{{count}}}|(.{{0,400}}y?)*z")
        for _ in range(10):
            pattern.matches("".join(some.choices("ab", k=250)))
    assert psutil.Process().memory_info().rss - before_bytes < 20 << 20


async def test_other_calls_run_between_the_names() -> None:
    """A page has 64 files, and the master answered nobody until the last name was compared."""
    turns = 0

    async def others() -> None:
        nonlocal turns
        while True:
            turns += 1
            await asyncio.sleep(0)

    async def steps() -> AsyncGenerator[Step, None]:
        yield Step([1] * 5)

    def slow(parts: Sequence[int]) -> Iterator[int]:
        began_s = time.perf_counter()
        while time.perf_counter() < began_s + 2 * SLICE_S * len(parts):
            """Compute."""
        yield from ()

    task = asyncio.create_task(others())
    assert await total("/", steps(), lambda part: (1, 1), slow) == (0, 0)
    task.cancel()
    assert turns >= 5


@pytest.mark.parametrize("pattern", ["(", ")", "*a", "a**", "[a", r"\1", r"[\W]", "a{3,1}", "(?=a)", "a" * 501, "a\\"])
def test_others_are_refused(pattern: str) -> None:
    with pytest.raises(InvalidArgument, match="name pattern"):
        NamePattern(pattern)


def test_large_repetitions_are_refused() -> None:
    with pytest.raises(InvalidArgument, match="counts of up to 1,000"):
        NamePattern("((a{99}){99}){99}")
    with pytest.raises(InvalidArgument, match="pattern too large"):
        NamePattern(r"\w{1000}")
    assert NamePattern(r"\w{1,255}").matches("é" * 255)


def test_a_name_that_is_not_utf_8_does_not_end_the_job() -> None:
    assert NamePattern("caf.").matches("caf\udce9")


def test_anchors_are_allowed_at_the_ends() -> None:
    """Users of other tools write them."""
    assert NamePattern(r"^part-.*\.parquet$").matches("part-0001.parquet")
