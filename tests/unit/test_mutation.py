"""The mutator that the tests of parsers share."""

from __future__ import annotations

import pytest

from tests.support.mutation import mutants

SAMPLES = [b"\0\0\0\5hello", b""]


def test_a_failure_names_the_settings_that_replay_it(monkeypatch: pytest.MonkeyPatch) -> None:
    """A fault that `make full` finds once in an hour is of no use if its input cannot be made again."""
    monkeypatch.setenv("SEED", "7")
    monkeypatch.delenv("PYALLUXIO_MUTATIONS", raising=False)
    drawn = list(mutants(SAMPLES, usual=200, full=200))
    assert all(mutant.data != mutant.original for mutant in drawn)
    huge = next(mutant for mutant in drawn if mutant.data[:1] >= b"\x7f")
    with pytest.raises(MemoryError) as raised, huge:
        raise MemoryError
    assert f"SEED=7 PYALLUXIO_MUTATIONS={huge.round}." in raised.value.__notes__[0]
    assert huge.data.hex() in raised.value.__notes__[0]

    monkeypatch.setenv("PYALLUXIO_MUTATIONS", str(huge.round))
    assert list(mutants(SAMPLES, usual=1, full=1))[-1] == huge
