"""A new leader repeats a `chmod` in a folder, which its predecessor may have done already."""

from __future__ import annotations

import pytest

from pyalluxio.master.namespace.storage import under_storages
from pyalluxio.master.ops.ufs_steps import SetAttributes
from pyalluxio.ufs import fingerprint
from pyalluxio.ufs.local.local import LocalUfs
from tests.support.waiting import wait_until


@pytest.mark.parametrize("is_repeated", [True, False])
async def test_only_an_unexplained_change_time_is_a_new_version(tmp_path, is_repeated):
    """The file got a new id, so a move job took its own copy for another program's."""
    (file := tmp_path / "f").write_text("content")
    file.chmod(0o640)
    ufs, first_ns = LocalUfs(str(tmp_path)), file.stat().st_ctime_ns
    known = fingerprint.text_of(ufs.type_name, await ufs.status(str(file)))
    wait_until(lambda: file.chmod(0o640) or file.stat().st_ctime_ns != first_ns)

    step = SetAttributes("/f", str(file), 1, None, None, 0o640)
    result = await under_storages._set_attributes(ufs, step, None, is_repeated=is_repeated, needs_owner=True)
    recorded = fingerprint.after_own_change(known, *result.versions)
    assert fingerprint.is_same_content(recorded, result.fingerprint) == is_repeated
