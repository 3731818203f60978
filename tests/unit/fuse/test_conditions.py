"""Which exclusive calls on a mount wait for the storage."""

from __future__ import annotations

import os

import pytest

from pyalluxio.fuse.rules import conditions


@pytest.mark.parametrize("line", ["cp -a x y", "/usr/bin/tar -xzf x.tgz", "mv new name", "cp --no-preserve=mode x y"])
def test_a_copier_has_no_condition(line: str) -> None:
    """Unpacking an archive would wait for the bucket at each file."""
    assert conditions.only_copies(line.split())


@pytest.mark.parametrize(
    "line", ["", "python cp", "ln x y", "mv -vn x y", "cp --no-clobber x y", "mv --update=none x y"]
)
def test_any_other_program_has_one(line: str) -> None:
    """Its commit would succeed beside another writer's."""
    assert not conditions.only_copies(line.split())


def test_a_private_file_is_not_always_temporary() -> None:
    """Mode `x` under a umask of 077 is still a condition."""
    assert conditions.is_temporary_file(os.O_RDWR | os.O_EXCL, 0o100600)
    assert not conditions.is_temporary_file(os.O_WRONLY | os.O_EXCL, 0o100600)
    assert not conditions.is_temporary_file(os.O_RDWR | os.O_EXCL, 0o100666)
