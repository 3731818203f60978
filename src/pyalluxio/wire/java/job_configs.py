"""The arguments of the job service, as official clients and masters send them: serialised objects of Java.

`read` and `write` convert between such a stream and the classes below. A command (`Submit`) works on a folder, a plan
(`Run`) on a single file or block; those of both kinds have the same fields, but for the size of batches.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable
from typing import Any, ClassVar, get_args

from msgspec import Struct
from msgspec.structs import fields

from pyalluxio.wire.java import java_stream, java_writer
from pyalluxio.wire.java.java_stream import (
    HAS_WRITER,
    IS_ENUMERATION,
    IS_SERIALIZABLE,
    JavaClass,
    JavaObject,
    NotReadable,
)

INT, LONG, BOOLEAN = "I", "J", "Z"
TEXT, SET, LIST = "Ljava/lang/String;", "Ljava/util/Set;", "Ljava/util/ArrayList;"
WRITE_TYPE = "Lalluxio/client/WriteType;"
WRITE_TYPES = ("MUST_CACHE", "TRY_CACHE", "CACHE_THROUGH", "THROUGH", "ASYNC_THROUGH", "NONE")

HASH_SET, ARRAY_LIST = "java.util.HashSet", "java.util.ArrayList"
LINKED_MAP, INTEGER, BIG_INTEGER, TRUTH = (
    "java.util.LinkedHashMap",
    "java.lang.Integer",
    "java.lang.Long",
    "java.lang.Boolean",
)
Kinds = tuple[tuple[str, str], ...]

LOAD_FACTOR = 0.75  # of Java's hash tables
CAPACITY_MIN = 16


class JobConfig(Struct, frozen=True, kw_only=True):
    """An argument of a job.

    name    what lists of jobs call it
    java    the name of its class
    uid     the version of that class
    kinds   name and type of each of its fields, in the order of this class's own
    """

    name: ClassVar[str] = ""
    java: ClassVar[str] = ""
    uid: ClassVar[int] = 0
    kinds: ClassVar[Kinds] = ()


class MigrateConfig(JobConfig, frozen=True, kw_only=True):
    """Copy one file; `write_type` is a name of 2.9, or None."""

    name = "Migrate"
    java = "alluxio.job.plan.migrate.MigrateConfig"
    uid = 8014674802258120190
    kinds: ClassVar[Kinds] = (
        ("mSource", TEXT),
        ("mDestination", TEXT),
        ("mWriteType", WRITE_TYPE),
        ("mOverwrite", BOOLEAN),
    )

    source: str
    destination: str
    write_type: str | None = None
    overwrites: bool = False


class MigrateCliConfig(MigrateConfig, frozen=True, kw_only=True):
    """Copy a file or folder: the command `distributedCp`."""

    java = "alluxio.job.cmd.migrate.MigrateCliConfig"
    uid = 6279399518859380714
    kinds = (*MigrateConfig.kinds, ("mBatchSize", INT))

    batch_size: int = 1


class LoadConfig(JobConfig, frozen=True, kw_only=True):
    """Load one file into the cache of `replication` workers; clients send host names in upper case."""

    name = "Load"
    java = "alluxio.job.plan.load.LoadConfig"
    uid = -7937106659935180792
    kinds: ClassVar[Kinds] = (
        ("mFilePath", TEXT),
        ("mReplication", INT),
        ("mWorkerSet", SET),
        ("mExcludedWorkerSet", SET),
        ("mLocalityIds", SET),
        ("mExcludedLocalityIds", SET),
        ("mDirectCache", BOOLEAN),
    )

    path: str
    replication: int = 1
    hosts: frozenset[str] = frozenset()
    excluded_hosts: frozenset[str] = frozenset()
    localities: frozenset[str] = frozenset()
    excluded_localities: frozenset[str] = frozenset()
    direct: bool = True


class LoadCliConfig(LoadConfig, frozen=True, kw_only=True):
    """Load a file or folder: the command `distributedLoad`."""

    java = "alluxio.job.cmd.load.LoadCliConfig"
    uid = -5268683490243619278
    kinds = (*LoadConfig.kinds, ("mBatchSize", INT))

    batch_size: int = 1


class PersistConfig(JobConfig, frozen=True, kw_only=True):
    """Write a file to the under storage, below the name `ufs_path`."""

    name = "Persist"
    java = "alluxio.job.plan.persist.PersistConfig"
    uid = -404303102995033014
    kinds = (("mFilePath", TEXT), ("mUfsPath", TEXT), ("mMountId", LONG), ("mOverwrite", BOOLEAN))

    path: str
    ufs_path: str | None
    mount_id: int
    overwrites: bool = False


class PersistCmdConfig(PersistConfig, frozen=True, kw_only=True):
    """The same as a command."""

    java = "alluxio.job.cmd.persist.PersistCmdConfig"
    uid = -7500991818979235916


class SetReplicaConfig(JobConfig, frozen=True, kw_only=True):
    """Make or delete copies of a block, until there are `replicas`."""

    name = "Replicate"
    java = "alluxio.job.plan.replicate.SetReplicaConfig"
    uid = 1807931900696165058
    kinds = (("mPath", TEXT), ("mBlockId", LONG), ("mReplicas", INT))

    path: str | None
    block_id: int
    replicas: int


class MoveConfig(JobConfig, frozen=True, kw_only=True):
    """Move a block to another medium of its worker, such as `SSD`."""

    name = "Move"
    java = "alluxio.job.plan.replicate.MoveConfig"
    uid = -5198319303173120739
    kinds = (("mPath", TEXT), ("mBlockId", LONG), ("mWorkerHost", TEXT), ("mMediumType", TEXT))

    path: str | None
    block_id: int
    host: str
    medium: str


class NoopPlanConfig(JobConfig, frozen=True, kw_only=True):
    """Do nothing: a test of the job service."""

    name = "NoOp"
    java = "alluxio.job.plan.NoopPlanConfig"
    uid = 1305044963083382523


class BatchedJobConfig(JobConfig, frozen=True, kw_only=True):
    """Plans of one kind, `Load` or `Migrate`, as one job."""

    name = "BatchedJob"
    java = "alluxio.job.plan.BatchedJobConfig"
    uid = -5482449086646391059
    kinds = (("mJobType", TEXT), ("mJobConfigs", SET))

    job_type: str
    jobs: tuple[JobConfig, ...]


class CompositeConfig(JobConfig, frozen=True, kw_only=True):
    """Jobs of any kind, one after the other if `sequential`."""

    name = "Composite"
    java = "alluxio.job.workflow.composite.CompositeConfig"
    uid = 959533283484491854
    kinds = (("mJobs", LIST), ("mSequential", BOOLEAN))

    jobs: tuple[JobConfig, ...]
    sequential: bool = True


PLANS: dict[str, type[JobConfig]] = {
    each.java: each for each in (LoadConfig, MigrateConfig, PersistConfig, SetReplicaConfig, MoveConfig, NoopPlanConfig)
}
CONFIGS: dict[str, type[JobConfig]] = PLANS | {
    each.java: each for each in (MigrateCliConfig, LoadCliConfig, PersistCmdConfig, BatchedJobConfig, CompositeConfig)
}


def _described(config: type[JobConfig]) -> JavaClass:
    # Java writes numbers before everything else, and each of the two by name.
    ordered = sorted(config.kinds, key=lambda each: (each[1] not in java_stream.PRIMITIVES, each[0]))
    return JavaClass(config.java, config.uid, IS_SERIALIZABLE, ordered)


_NUMBER = JavaClass("java.lang.Number", -8742448824652078965, IS_SERIALIZABLE)
_MAP = JavaClass(
    "java.util.HashMap", 362498820763181265, IS_SERIALIZABLE | HAS_WRITER, [("loadFactor", "F"), ("threshold", INT)]
)
_ENUMERATION = JavaClass("java.lang.Enum", 0, IS_SERIALIZABLE | IS_ENUMERATION)
CLASSES: dict[str, JavaClass] = {name: _described(config) for name, config in CONFIGS.items()} | {
    each.name: each
    for each in (
        JavaClass("alluxio.client.WriteType", 0, IS_SERIALIZABLE | IS_ENUMERATION, parent=_ENUMERATION),
        JavaClass(HASH_SET, -5024744406713321676, IS_SERIALIZABLE | HAS_WRITER),
        JavaClass(ARRAY_LIST, 8683452581122892189, IS_SERIALIZABLE | HAS_WRITER, [("size", INT)]),
        JavaClass(LINKED_MAP, 3801124242820219131, IS_SERIALIZABLE, [("accessOrder", BOOLEAN)], _MAP),
        JavaClass(INTEGER, 1360826667806852920, IS_SERIALIZABLE, [("value", INT)], _NUMBER),
        JavaClass(BIG_INTEGER, 4290774380558885855, IS_SERIALIZABLE, [("value", LONG)], _NUMBER),
        JavaClass(TRUTH, -3665804199014368530, IS_SERIALIZABLE, [("value", BOOLEAN)]),
    )
}


def read(data: bytes) -> JobConfig:
    """Return the argument in a stream.

    Raises:   NotReadable: it is of another class, damaged, or lacks a field.
    """
    return _config(java_stream.read(data, CLASSES))


def write(config: JobConfig) -> bytes:
    """Return the stream of an argument, which official programs read.

    Raises:   InvalidArgument: a number or a text is too long for Java.
    """
    return java_writer.write(_object(config), CLASSES)


# --- from Java


def _config(found: Any) -> JobConfig:
    if not isinstance(found, JavaObject) or found.class_name not in CONFIGS:
        name = found.class_name if isinstance(found, JavaObject) else type(found).__name__
        raise NotReadable(f"an object of class {name} is not the argument of a job")
    return _with_fields(CONFIGS[found.class_name], found.fields)


def _with_fields(config: type[JobConfig], found: dict[str, Any]) -> JobConfig:
    """Return an argument with the fields of a Java object; what older clients do not send keeps its default."""
    values = {}
    for own, (name, kind) in zip(fields(config), config.kinds, strict=True):
        if name in found:
            values[own.name] = _value(name, kind, found[name], allows_none=type(None) in get_args(own.type))
        elif own.required:
            raise NotReadable(f"{config.java} lacks {name}")
    return config(**values)


def _value(name: str, kind: str, value: Any, *, allows_none: bool) -> Any:
    match kind, value:
        case _, None if allows_none:
            return None
        case "I" | "J", int() if not isinstance(value, bool):
            return value
        case "Z", bool():
            return value
        case str(), str() if kind == TEXT or (kind == WRITE_TYPE and value in WRITE_TYPES):
            return value
        case str(), JavaObject() if kind in (SET, LIST) and value.class_name in (HASH_SET, ARRAY_LIST):
            elements = [each for each in value.extra if not isinstance(each, bytes)]
            if name == "mJobConfigs":
                return tuple(map(_part, elements))
            if name == "mJobs":
                return tuple(map(_config, elements))
            if all(isinstance(each, str) for each in elements):
                return frozenset(elements)
    raise NotReadable(f"{name} has a value of another type")


def _part(found: Any) -> JobConfig:
    """Return a plan of a batch: a map of its properties."""
    pairs = found.extra[1:] if isinstance(found, JavaObject) and found.class_name == LINKED_MAP else []
    properties = dict(zip(map(str, pairs[::2]), pairs[1::2], strict=False))
    config = PLANS.get(str(properties.get("@type")))
    if config is None:
        raise NotReadable(f"a batch has a part of the unknown class {properties.get('@type')!r}")
    values = {name: _plain(properties[_property(name)]) for name, _ in config.kinds if _property(name) in properties}
    return _with_fields(config, values)


def _plain(value: Any) -> Any:
    if isinstance(value, JavaObject) and value.class_name in (INTEGER, BIG_INTEGER, TRUTH):
        return value.fields.get("value")
    return value


def _property(name: str) -> str:
    """Return the name of a field as a property: `mFilePath` is `filePath`."""
    return name[1].lower() + name[2:]


# --- to Java


def _object(config: JobConfig) -> JavaObject:
    found = {}
    for own, (name, _) in zip(fields(config), config.kinds, strict=True):
        value = getattr(config, own.name)
        if name == "mJobConfigs":
            value = _set(map(_map, value))
        elif isinstance(value, tuple):
            value = _list(map(_object, value))
        elif isinstance(value, frozenset):
            value = _set(sorted(value))
        found[name] = value
    return JavaObject(config.java, found)


def _map(config: JobConfig) -> JavaObject:
    pairs: list[Any] = ["@type", config.java]
    for own, (name, kind) in zip(fields(config), config.kinds, strict=True):
        value = getattr(config, own.name)
        if isinstance(value, frozenset):
            value = _list(sorted(value))
        elif kind in (INT, LONG, BOOLEAN):
            value = JavaObject({INT: INTEGER, LONG: BIG_INTEGER, BOOLEAN: TRUTH}[kind], {"value": value})
        pairs += (_property(name), value)
    pairs += ("name", config.name)
    count = len(pairs) // 2
    capacity = _capacity(count)
    sizes = {"loadFactor": LOAD_FACTOR, "threshold": int(capacity * LOAD_FACTOR), "accessOrder": False}
    return JavaObject(LINKED_MAP, sizes, [struct.pack(">ii", capacity, count), *pairs])


def _set(elements: Iterable[Any]) -> JavaObject:
    found = list(elements)
    return JavaObject(HASH_SET, {}, [struct.pack(">ifi", _capacity(len(found)), LOAD_FACTOR, len(found)), *found])


def _list(elements: Iterable[Any]) -> JavaObject:
    found = list(elements)
    return JavaObject(ARRAY_LIST, {"size": len(found)}, [struct.pack(">i", len(found)), *found])


def _capacity(count: int) -> int:
    capacity = CAPACITY_MIN
    while capacity * LOAD_FACTOR < count:
        capacity *= 2
    return capacity
