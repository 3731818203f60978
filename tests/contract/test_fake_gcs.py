"""Google Cloud Storage by an emulator of its own, which keeps keys as that service does."""

from __future__ import annotations

import functools
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from pathlib import Path

import pytest
from tests.support.storage.contract import UfsContract
from tests.support.storage.gcs_account import write_account
from tests.support.storage.gcs_server import GcsServer, gcs_server
from tests.support.storage.keys_of_others import Keys, Put, check_full_placeholders, check_strange_keys

from pyalluxio import ufs
from pyalluxio.ufs import Ufs
from pyalluxio.ufs.interface import UnsortedListing

pytestmark = pytest.mark.gcs


@pytest.fixture(scope="module")
def gcs(tmp_path_factory: pytest.TempPathFactory) -> Iterator[GcsServer]:
    with gcs_server(tmp_path_factory.mktemp("gcs")) as server:
        yield server


@pytest.fixture
def options(gcs: GcsServer, tmp_path: Path) -> dict[str, str]:
    account = write_account(tmp_path, gcs.endpoint)
    return {"fs.gcs.credential.path": str(account), "fs.gs.storage.root.url": gcs.endpoint}


class TestFakeGcsUfs(UfsContract):
    refuses = "\n"
    has_parts = False  # github.com/fsouza/fake-gcs-server, issue 852; tests/contract/test_gcs.py uploads in parts
    has_modes = False
    knows_space = False

    @pytest.fixture
    def root(self, gcs: GcsServer) -> str:
        return f"gs://{gcs.new_bucket()}"

    @pytest.fixture
    async def store(self, root: str, options: dict[str, str]) -> AsyncIterator[Ufs]:
        store = ufs.open(root, options)
        yield store
        await store.close()

    async def test_tree_is_in_key_order_from_any_position(self, store: Ufs, root: str) -> None:
        """This emulator ignores `start-after`. That is noticed, and its folders are then listed one by one."""
        with pytest.raises(UnsortedListing):
            await super().test_tree_is_in_key_order_from_any_position(store, root)
        await super().test_tree_is_in_key_order_from_any_position(store, root)


async def test_folders_of_alluxio(gcs: GcsServer, options: dict[str, str]) -> None:
    """Alluxio 2.9 keeps each folder by an object `folder/`, which has to move and to go with the folder."""
    bucket = gcs.new_bucket()
    for key in ("a/", "a/empty/", "a/b c/"):
        gcs.put(bucket, key, b"")
    gcs.put(bucket, "a/b c/f")
    root = f"gs://{bucket}"
    store = ufs.open(root, options)
    await store.rename_directory(f"{root}/a", f"{root}/c")
    assert {child.name: child.is_directory for child in await store.list(f"{root}/c") or ()} == {
        "b c": True,
        "empty": True,
    }
    assert await store.status(f"{root}/a") is None
    assert await store.delete_directory(f"{root}/c", recursive=True) is True
    assert gcs.keys(bucket) == []


@pytest.mark.parametrize("check", [check_strange_keys, check_full_placeholders])
async def test_keys_of_other_programs(
    gcs: GcsServer, options: dict[str, str], check: Callable[[Ufs, str, Put, Keys], Awaitable[None]]
) -> None:
    bucket = gcs.new_bucket()
    root = f"gs://{bucket}"
    store = ufs.open(root, options)
    await check(store, root, functools.partial(gcs.put, bucket), lambda: gcs.keys(bucket))
    await store.close()
