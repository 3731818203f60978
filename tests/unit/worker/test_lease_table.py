"""The table of leases returns each status as it came, and needs little memory for it."""

from __future__ import annotations

import math
import random
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import lmdb
import pytest

from pyalluxio.ids import block_id, file_id
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.gen.file_system_master_pb2 import FileInfo
from pyalluxio.wire.gen.grant_pb2 import Grant
from pyalluxio.worker.leases import table, table_writer

SEED = 1
SIZE_BYTES = 1 << 28


@pytest.fixture
def environment(tmp_path: Path) -> Iterator[Any]:
    print(f"seed {SEED}")
    with lmdb.open(str(tmp_path), map_size=SIZE_BYTES, sync=False) as opened:
        yield opened


def status_of(key: str, chance: random.Random, **fields: Any) -> Any:
    """Return the status of a cached object in secure mode."""
    container, length, tag = chance.randrange(1 << 22, 1 << 24), chance.randrange(300_000), chance.randbytes(16).hex()
    created_ms, modified_ms, accessed_ms = (chance.randrange(1 << 40, 1 << 41) for _ in range(3))
    common = {"fileId": file_id(container), "ufsPath": f"s3://bucket/{key}", "mountId": 1 << 62}
    info = FileInfo(**common, path=f"/data/{key}", name=key.rpartition("/")[2], length=length, blockSizeBytes=1 << 26)
    info.creationTimeMs, info.lastModificationTimeMs, info.lastAccessTimeMs = created_ms, modified_ms, accessed_ms
    info.ufsFingerprint = f"TYPE|FILE UFS|s3 OWNER|_ GROUP|_ MODE|448 CONTENT_HASH|{tag} "
    info.stableId, info.persistenceState, info.ttl, info.replicationMax = chance.getrandbits(63), "PERSISTED", -1, -1
    info.xattr.update(s3_etag=tag.encode(), s3_as_of=b"%d" % modified_ms)
    info.blockIds.append(block_id(container, 0))
    place = {"workerId": 1 << 62, "workerAddress": {"host": "worker-17.example", "rpcPort": 29999}, "tierAlias": "SSD"}
    info.fileBlockInfos.add(blockInfo={"blockId": info.blockIds[0], "length": length, "locations": [place]})
    info.MergeFrom(FileInfo(**fields))
    grant = Grant(**common, lengthBytes=length, blockBytes=1 << 26).SerializeToString()
    data = info.SerializeToString(deterministic=True)
    return pb.Status(path=info.path, info=data, grant=grant, acls=b"acl" * 20, freshS=math.inf, ageS=math.inf)


def store_and_compare(environment: Any, statuses: list[Any]) -> None:
    table_writer.TableWriter(environment, SIZE_BYTES).apply(pb.RenewResponse(statuses=statuses), 0.0, math.inf)
    with environment.begin() as tx:
        for status in {each.path: each for each in statuses}.values():
            leased = table.decode_leased(tx.get(path := status.path.encode()))
            table.restore(tx, path, leased)
            assert (leased.status, leased.grant, leased.acls) == (status.info, status.grant, status.acls)


@pytest.mark.parametrize("is_sorted", [False, True])
def test_a_file_of_a_data_set_takes_less_than_500_bytes(environment: Any, is_sorted: bool) -> None:
    """The block store takes the other half of the 1 kB that Sizing states for a file."""
    chance = random.Random(SEED)
    classes = [f"n{chance.randrange(10**8):08}" for _ in range(100)]
    keys = [f"imagenet/train/{name}/{name}_{chance.randrange(10**5)}.JPEG" for name in chance.choices(classes, k=4000)]
    store_and_compare(
        environment, [status_of(key, chance) for key in (["zebra", *sorted(keys)] if is_sorted else keys)]
    )
    assert environment.info()["last_pgno"] * environment.stat()["psize"] / len(keys) < 500


@pytest.mark.parametrize("templates_max", [3, 10_000])
def test_unusual_statuses_come_back_exactly(
    environment: Any, templates_max: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A name that looks like a format or like another field must not give a reader another file's status or ACLs."""
    monkeypatch.setattr(table_writer, "TEMPLATES_MAX", templates_max)
    monkeypatch.setattr(table._templates, "limit", 2)
    chance, statuses = random.Random(SEED), []
    words = ["%b", "%", "%%s", "0", "data", "PERSISTED", "Āā", "\x12\x02", "x" * 130, "17"]
    for _ in range(500):
        word = chance.choice(words)
        choices = {"ufsPath": "", "owner": word, "length": -1, "xattr": {word: word.encode()}, "blockIds": [0, 37]}
        fields = dict(chance.sample(list(choices.items()), chance.randrange(3)))
        status = status_of("/".join(chance.choices(words, k=chance.randint(1, 3))), chance, **fields)
        status.acls, status.grant = chance.choice([b"", b"%a"]), chance.choice([b"", b"%", status.grant])
        statuses += [status, status]  # the second one gets a template
    root = pb.Status(path="/", info=FileInfo(path="/", folder=True, ufsPath="/mnt").SerializeToString())
    store_and_compare(environment, [*statuses, root, root])
    with environment.begin() as tx:
        assert 3 <= sum(key.startswith(b"%") for key, _ in tx.cursor()) <= templates_max
