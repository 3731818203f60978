"""The settled part of a job: a new leader that continues there leaves nothing out, and counts nothing twice."""

from __future__ import annotations

import random

import pytest

from pyalluxio.master.jobs.scheduling.settled import PAGES_MAX, Settled


@pytest.mark.parametrize("seed", range(30))
def test_it_is_what_has_ended_in_order(seed: int) -> None:
    """Workers answer in any order, and some blocks are tried again for a minute."""
    rng = random.Random(seed)
    settled = Settled(("", 0), (0, 0))
    out: list[int] = []
    ended: set[int] = set()
    pages: list[list[int]] = []
    key = 0
    while len(pages) < 1_000 or out:
        if len(pages) < 1_000 and (len(out) < 50 or rng.random() < 0.5):
            keys = list(range(key, key := key + rng.randrange(4)))
            settled.found(keys, 1)
            out += keys
            pages.append(keys)
            settled.read(f"/{len(pages)}", 0)
        elif out:
            ended.add(one := out.pop(rng.randrange(len(out))))
            settled.ended(one, 0, 5)
        whole = next((number for number, keys in enumerate(pages) if not ended.issuperset(keys)), len(pages))
        assert settled.counts == [whole, 5 * sum(map(len, pages[:whole]))], f"seed {seed}"
        assert settled.cursor[0] == (f"/{whole}" if whole else ""), f"seed {seed}"


def test_a_block_that_takes_half_an_hour_costs_no_memory() -> None:
    """Everything behind it goes on, and a load may have millions of files."""
    settled = Settled(("", 0), (0,))
    settled.found([0])
    settled.read("/0", 0)
    for number in range(1, 50_000):
        settled.found([number], 1)
        settled.read(f"/{number}", 0)
        settled.ended(number)
    assert len(settled._pages) <= PAGES_MAX + 2
    assert settled.counts == [0]
    settled.ended(0)
    assert (settled.cursor, settled.counts) == (("/49999", 0), [49_999])
