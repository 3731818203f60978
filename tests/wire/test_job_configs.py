"""The arguments of the job service: serialised Java objects, recorded from the official classes of 2.9.6."""

from __future__ import annotations

import struct
import subprocess
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pyalluxio.errors import InvalidArgument
from pyalluxio.wire.gen.file_system_master_pb2 import LoadJobPOptions
from pyalluxio.wire.java import job_configs, load_request
from pyalluxio.wire.java.java_stream import FIRST_HANDLE, SIZE_BYTES_MAX, NotReadable, Tag
from pyalluxio.wire.java.job_configs import (
    BatchedJobConfig,
    CompositeConfig,
    JobConfig,
    LoadCliConfig,
    LoadConfig,
    MigrateCliConfig,
    MigrateConfig,
    MoveConfig,
    NoopPlanConfig,
    PersistCmdConfig,
    PersistConfig,
    SetReplicaConfig,
)
from tests.peer import official

# One stream in hex a line, as tests/peer/JobConfigs.java writes them.
RECORDED = [bytes.fromhex(line) for line in (Path(__file__).parent / "data" / "job_configs.txt").read_text().split()]
HOST, HOSTS = frozenset(("HOST1",)), frozenset(("HOST1", "HOST2"))
LOAD = LoadConfig(path="/d/é", replication=2, hosts=HOST, excluded_localities=frozenset(("RACK1",)), direct=True)
CONFIGS: list[JobConfig] = [
    MigrateCliConfig(source="/a", destination="/b", write_type="CACHE_THROUGH", overwrites=True, batch_size=7),
    LoadCliConfig(path="/d", batch_size=10, replication=3, hosts=HOSTS, direct=False),
    PersistCmdConfig(path="/p", mount_id=5, overwrites=True, ufs_path="s3://bucket/p"),
    LOAD,
    MigrateConfig(source="/a", destination="/b", write_type="THROUGH", overwrites=False),
    PersistConfig(path="/p", mount_id=-5, overwrites=False, ufs_path="/ufs/p"),
    SetReplicaConfig(path="/a", block_id=16777216, replicas=2),
    MoveConfig(path="/a", block_id=16777216, host="host1", medium="SSD"),
    BatchedJobConfig(job_type="Load", jobs=(LOAD,)),
    NoopPlanConfig(),
    CompositeConfig(jobs=(NoopPlanConfig(), LOAD), sequential=True),
]
NAMES = [type(config).__name__ for config in CONFIGS]


@pytest.mark.parametrize(("recorded", "config"), list(zip(RECORDED, CONFIGS, strict=True)), ids=NAMES)
def test_official_arguments_are_read(recorded: bytes, config: JobConfig) -> None:
    assert job_configs.read(recorded) == config


@pytest.mark.parametrize("config", CONFIGS, ids=NAMES)
def test_what_is_written_is_read_again(config: JobConfig) -> None:
    assert job_configs.read(job_configs.write(config)) == config


def test_numbers_and_texts_are_written_as_java_does() -> None:
    """The official server accepts only the exact version and fields of its own classes."""
    written = {type(config): job_configs.write(config) for config in CONFIGS}
    for config, recorded in zip(CONFIGS, RECORDED, strict=True):
        if b"java.util" not in recorded:  # the order in a set of Java is its own
            assert written[type(config)] == recorded, config


@pytest.mark.java
def test_official_programs_read_what_is_written(tmp_path: Path) -> None:
    """A copy from our own command runs on a cluster whose leader is an official master."""
    jars = official.jars()
    # The job's classes come first, as other jars have parts of them.
    path = f"{jars}/alluxio-job-common-2.9.6.jar:{jars}/*"
    done = subprocess.run(
        ["java", *official.BRIEF, "-cp", path, str(official.HERE / "JobConfigs.java")],
        input="".join(f"{job_configs.write(config).hex()}\n" for config in CONFIGS),
        capture_output=True,
        text=True,
        cwd=tmp_path,
        timeout=official.JAVA_TIMEOUT_S,
        check=False,
    )
    lines = done.stdout.split("\n")
    assert lines[: len(RECORDED)] == [each.hex() for each in RECORDED], done.stderr
    assert lines[len(RECORDED) : -1] == ["equal"] * len(CONFIGS), done.stderr


@given(st.text(max_size=20), st.text(max_size=20), st.frozensets(st.text(max_size=5), max_size=40))
def test_every_name_arrives(path: str, other: str, hosts: frozenset[str]) -> None:
    copy = MigrateConfig(source=path, destination=other)
    load = LoadCliConfig(path=path, hosts=hosts, localities=hosts)
    for config in (copy, load, BatchedJobConfig(job_type="Migrate", jobs=(copy, copy))):
        assert job_configs.read(job_configs.write(config)) == config


@pytest.mark.parametrize(
    ("data", "why"),
    [
        pytest.param(
            load_request.write(load_request.LoadRequest("/d", LoadJobPOptions())), "LoadJobRequest", id="another class"
        ),
        pytest.param(RECORDED[0].replace(b"mSource", b"mSauce2"), "lacks mSource", id="another field"),
        pytest.param(RECORDED[0].replace(b"CACHE_THROUGH", b"CACHE_TROUGHS"), "mWriteType", id="another write type"),
        pytest.param(RECORDED[8].replace(b"load.LoadConfig", b"load.LoudConfig"), "LoudConfig", id="another part"),
        pytest.param(RECORDED[9].replace(b"alluxio.job.plan.N", b"alluxio.job.plan.M"), "MoopPlan", id="unknown"),
        pytest.param(b"\xac\xed\0\5t\0\2/d", "does not contain an object", id="text"),
    ],
)
def test_everything_else_is_refused(data: bytes, why: str) -> None:
    with pytest.raises(NotReadable, match=why):
        job_configs.read(data)


def _each_part_six_times(depth: int) -> bytes:
    """Return composites inside each other, each with five references to the same part."""
    config = CompositeConfig(jobs=())
    for _ in range(depth):
        config = CompositeConfig(jobs=(config,))
    data = job_configs.write(config)[:-depth]
    for level in reversed(range(depth)):
        # The outermost one comes after the description of its class, and its list after that of a list.
        part = struct.pack(">BI", Tag.REFERENCE, FIRST_HANDLE + 5 + 2 * level)
        data += 5 * part + bytes((Tag.END_OF_DATA,))
    return data


@pytest.mark.parametrize(
    ("data", "why"),
    [
        pytest.param(_each_part_six_times(20), "refers to an object that contains others", id="repeated parts"),
        pytest.param(
            job_configs.write(NoopPlanConfig())[:-1] + struct.pack(">BI", Tag.REFERENCE, FIRST_HANDLE),
            "more than 10 ancestors",
            id="a class that is its own parent",
        ),
        pytest.param(RECORDED[0] + bytes(SIZE_BYTES_MAX), "131,072 are allowed", id="size"),
    ],
)
def test_a_request_does_not_hold_up_a_master(data: bytes, why: str) -> None:
    """It reads them between all other calls: the first two took all of its memory."""
    with pytest.raises(NotReadable, match=why):
        job_configs.read(data)


@given(st.sampled_from(RECORDED), st.data())
def test_damaged_arguments_are_refused_or_read(recorded: bytes, data: st.DataObject) -> None:
    """Whatever arrives: an answer, never an error of the program."""
    damaged = bytearray(recorded)
    damaged[data.draw(st.integers(0, len(recorded) - 1))] = data.draw(st.integers(0, 255))
    try:
        config = job_configs.read(bytes(damaged))
    except NotReadable:
        return
    assert job_configs.read(job_configs.write(config)) == config, "a master passes it on to its workers"


def test_numbers_beyond_those_of_java_are_refused() -> None:
    with pytest.raises(InvalidArgument, match="mBatchSize is 2147483648"):
        job_configs.write(MigrateCliConfig(source="/a", destination="/b", batch_size=2**31))
    with pytest.raises(InvalidArgument, match="limit is 65535"):
        job_configs.write(MigrateCliConfig(source="/a" * 40_000, destination="/b"))
