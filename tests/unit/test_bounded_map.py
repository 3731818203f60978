"""A cache that passes its limit grows without end, and one that drops the wrong entry costs hits."""

from __future__ import annotations

import copy

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pyalluxio.runtime.bounded_map import BoundedMap

CALLS = st.tuples(st.sampled_from(["store", "setdefault", "update", "use", "get", "pop"]), st.integers(0, 7))


@given(st.integers(0, 5), st.lists(CALLS))
def test_every_call_keeps_the_limit_and_the_order_of_a_list(limit, calls):
    evicted, keys, dropped = [], [], []
    entries = BoundedMap(limit, lambda key, _: evicted.append(key))
    for call, key in calls:
        was_there = key in keys
        if call == "store":
            entries[key] = -key
        elif call == "update":
            entries.update({key: -key})
        elif call == "setdefault":
            assert entries.setdefault(key, -key) == -key
        else:
            value = entries.pop(key, None) if call == "pop" else getattr(entries, call)(key)
            assert value == (-key if was_there else None)
        renews = call in ("store", "update", "use" if was_there else "setdefault")
        if was_there and (renews or call == "pop"):
            keys.remove(key)
        if renews:
            keys.append(key)
        if len(keys) > limit:
            dropped.append(keys.pop(0))
        assert (list(entries), evicted) == (keys, dropped)


def test_expired_entries_go_up_to_the_first_that_stays():
    evicted = []
    deadlines = BoundedMap(10, lambda key, _: evicted.append(key))
    deadlines.update(a=1, b=2, c=9, d=3)
    deadlines.evict_while(lambda deadline: deadline < 5)
    assert (evicted, list(deadlines)) == (["a", "b"], ["c", "d"])
    deadlines.evict_while(lambda _: True)
    assert not deadlines


@pytest.mark.parametrize("copied", [copy.copy, BoundedMap.copy, lambda it: it | {}, lambda it: {} | it])
def test_a_copy_is_refused_instead_of_being_empty(copied):
    with pytest.raises(TypeError, match="use dict"):
        copied(BoundedMap(1))
