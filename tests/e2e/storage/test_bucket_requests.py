"""What folders, deletions and asynchronous writes cost in a bucket, and what they leave there."""

from __future__ import annotations

import os
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.errors import AlluxioError, AlreadyExists, FailedPrecondition, FileIncomplete
from tests.support.e2e import cluster, mounted, proxy
from tests.support.e2e.bucket_front import Front
from tests.support.storage.odd_service import Answer, Request, odd_service, s3_error
from tests.support.storage.s3_server import s3_server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Front]:
    folder = tmp_path_factory.mktemp("bucket-requests")
    master = {
        "alluxio.master.persistence.blacklist": ".excluded",
        "alluxio.master.persistence.temporary.folder.wait.time": "1h",
    }
    with (
        s3_server() as service,
        odd_service(service.endpoint) as recorder,
        cluster.running(folder, master=master) as servers,
        servers.file_system() as fs,
        proxy.running(folder / "proxy", servers.client) as endpoint,
    ):
        yield Front(service, recorder, servers, fs, endpoint.s3())


@pytest.fixture
def front(shared: Front) -> Front:
    shared.name = shared.service.new_bucket()
    options = shared.service.options | {"alluxio.underfs.s3.endpoint": shared.recorder.endpoint}
    shared.fs.mount(f"/{shared.name}", f"s3://{shared.name}/", properties=options)
    shared.fs.list_status(f"/{shared.name}")
    shared.recorder.requests.clear()
    return shared


# --- folders -------------------------------------------------------------------------------------------------------


def test_parents_cost_no_request_and_mkdir_one(front: Front) -> None:
    """Each level of a partitioned table would cost seven round trips, and leave a marker that nobody asked for."""
    fs, top = front.fs, f"/{front.name}"
    fs.create_directory(f"{top}/made", write_type="CACHE_THROUGH")
    assert front.requests() == ["PUT made/"]
    fs.write_bytes(f"{top}/a/b/c/f", b"x", write_type="CACHE_THROUGH", recursive=True)
    front.s3.put_object(Bucket=front.name, Key="d/e/f/g", Body=b"x")
    assert not [each for each in front.requests() if each.endswith((" a/b", " a/b/", " d/e", " d/e/"))]
    assert front.stored() == ["a/b/c/f", "d/e/f/g", "made/"]
    owner = fs.get_status(f"{top}/a/b").owner
    assert fs.get_status(f"{top}/a/b", sync_interval_ms=0).owner == owner


def test_a_prefix_ends_with_its_last_key(front: Front) -> None:
    """Programs that find partitions by listing would see deleted ones, and the bucket would fill with markers."""
    s3, name = front.s3, front.name
    front.service.put(name, "loaded/deep/f")
    front.fs.list_status(f"/{name}", recursive=True, sync_interval_ms=0)
    for key in ("own/deep/f", "own/deep/g"):
        s3.put_object(Bucket=name, Key=key, Body=b"x")
    front.requests()
    s3.delete_object(Bucket=name, Key="own/deep/f")
    assert front.requests() == ["HEAD own/deep/f", "DELETE own/deep/f"]
    for key in ("own/deep/g", "loaded/deep/f"):
        s3.delete_object(Bucket=name, Key=key)
    assert front.changes() == ["DELETE own/deep/g", "DELETE loaded/deep/f"]
    assert (front.stored(), front.prefixes(), proxy.keys_of(s3, name)) == ([], [], [])


def test_markers_come_and_go_as_the_client_says(front: Front) -> None:
    """Consoles and Hadoop keep empty folders by markers, whether they write them before or after the content."""
    s3, name = front.s3, front.name
    for key in ("before/", "before/f", "after/f", "after/", "outside/f", "removed/", "removed/f"):
        s3.put_object(Bucket=name, Key=key, Body=b"")
    front.service.put(name, "outside/", b"")
    for key in ("removed/", "before/f", "after/f", "outside/f", "removed/f"):
        s3.delete_object(Bucket=name, Key=key)
    assert front.stored() == proxy.keys_of(s3, name) == ["after/", "before/", "outside/"]


def test_a_marker_that_another_program_deleted_is_stored_again(front: Front) -> None:
    """The master's record of the first PUT must not acknowledge the second one."""
    s3, name = front.s3, front.name
    for key in ("folder/", "folder/f"):
        s3.put_object(Bucket=name, Key=key, Body=b"")
    front.service.client.delete_object(Bucket=name, Key="folder/")
    s3.put_object(Bucket=name, Key="folder/", Body=b"")
    assert front.stored() == ["folder/", "folder/f"]


def test_an_emptied_folder_of_a_file_system_survives_a_sync(front: Front) -> None:
    """`rm dir/*` followed by a write into `dir` would fail, and so would a write after one that was given up."""
    fs, top = front.fs, f"/{front.name}"
    fs.write_bytes(f"{top}/emptied/f", b"x", write_type="CACHE_THROUGH", recursive=True)
    fs.delete(f"{top}/emptied/f")
    fs.create_directory(f"{top}/failed")
    fs.create_file(f"{top}/failed/f", write_type="CACHE_THROUGH").cancel()
    wait_until(lambda: "failed/" in front.stored())
    assert [each.name for each in fs.list_status(top, sync_interval_ms=0)] == ["emptied", "failed"]


def test_a_folder_whose_files_are_not_stored_yet_stays_and_can_be_renamed(front: Front) -> None:
    """The bucket has no trace of such a folder, so a sync or a rename could take it for deleted."""
    fs, top = front.fs, f"/{front.name}"
    fs.write_bytes(f"{top}/waiting/deep/f", b"x", recursive=True, persistence_wait_ms=3_600_000)
    with fs.create_file(f"{top}/open/deep/f", write_type="CACHE_THROUGH", recursive=True) as writer:
        writer.write(b"x")
        assert len(fs.list_status(top, recursive=True, sync_interval_ms=0)) == 6
    unfinished = fs.create_file(f"{top}/old/f", write_type="CACHE_THROUGH", recursive=True)
    fs.rename(f"{top}/old", f"{top}/new")
    unfinished.cancel()
    assert front.stored() == ["open/deep/f"]


# --- asynchronous writes -------------------------------------------------------------------------------------------

LATER: dict[str, Any] = {"recursive": True, "persistence_wait_ms": 3_600_000}


def test_a_new_file_costs_one_put(front: Front) -> None:
    """With a temporary object and a copy, each chunk of an array cost 15 requests."""
    fs, top = front.fs, f"/{front.name}"
    keys = [f"array/c/{number // 3}/{number % 3}" for number in range(9)]
    for number, key in enumerate(keys):
        fs.write_bytes(f"{top}/{key}", b"x" * number, recursive=True, overwrite=bool(number % 2) or None)
    fs.write_bytes(f"{top}/array/cached", b"x", write_type="MUST_CACHE")
    fs.persist(f"{top}/array/cached", wait_s=30)
    for key in keys:
        front.wait_for(key)
    requests = front.requests()
    assert sorted(each for each in requests if each.startswith("PUT")) == [f"PUT {key}" for key in front.stored()]
    assert front.stored() == [*keys, "array/cached"]
    assert len(requests) <= len(keys) + 1 + 3, "the names are looked up once, or twice on a slow machine"
    file_id = fs.get_status(f"{top}/{keys[1]}").file_id
    assert fs.get_status(f"{top}/{keys[1]}", sync_interval_ms=0).file_id == file_id, "its fingerprint is right"


@pytest.mark.full
@mounted.needs_fuse
def test_the_mount_asks_for_a_missing_name_only_to_open_it(front: Front, tmp_path: Path) -> None:
    """The kernel looks up each name before it creates it, and Python's imports look for many that are missing."""
    with mounted.host(tmp_path, front.servers.client) as host:
        folder = host.mount().here / front.name / "array"
        folder.mkdir()
        for number in range(9):
            assert not (folder / f"chunk{number}").exists()
            (folder / f"chunk{number}").write_bytes(b"x")
        with pytest.raises(FileNotFoundError):
            (folder / "opened").read_bytes()
    asked = {each.split()[1] for each in front.requests() if each.startswith(("HEAD array/", "LIST array/"))}
    names = [each for each in asked if not each.endswith("/")]
    assert "array/opened" in names
    assert len(names) <= 1 + 2, "on a slow machine, the listing expires meanwhile"


@pytest.mark.parametrize("name", ["step-5.tmp", "tmp-checkpoint-5", "_temporary"])
def test_a_temporary_folder_is_uploaded_after_its_rename(front: Front, name: str) -> None:
    """A checkpoint would be uploaded twice, or copied in the bucket while the job waits for the rename."""
    fs, top = front.fs, f"/{front.name}"
    for key in (f"{name}/a", f"{name}/deep/b", f"{name}/single", "template/log"):
        fs.write_bytes(f"{top}/{key}", b"x", recursive=True)
    front.wait_for("template/log")  # written last, so the others have had their turn
    fs.rename(f"{top}/{name}/deep", f"{top}/{name}/other")
    fs.rename(f"{top}/{name}/single", f"{top}/single")
    front.wait_for("single")
    assert front.stored() == ["single", "template/log"]
    fs.rename(f"{top}/{name}", f"{top}/done")
    front.wait_for("done/a")
    front.wait_for("done/other/b")
    assert sorted(front.changes()) == [f"PUT {key}" for key in ("done/a", "done/other/b", "single", "template/log")]


def test_persisting_a_folder_ends_every_delay(front: Front) -> None:
    """A job deletes its last checkpoint once this call returns, so all of the new one must be in the bucket."""
    fs, top = front.fs, f"/{front.name}/run"
    fs.write_bytes(f"{top}/tmp/held", b"x", recursive=True)
    fs.write_bytes(f"{top}/later", b"x", **LATER)
    fs.write_bytes(f"{top}/cached", b"x", write_type="MUST_CACHE")
    unfinished = fs.create_file(f"{top}/open", write_type="CACHE_THROUGH")
    with pytest.raises(FileIncomplete, match="run/open is being written"):
        fs.persist(top, wait_s=60)
    unfinished.close()
    fs.persist(top, wait_s=60)
    assert front.stored() == ["run/cached", "run/later", "run/open", "run/tmp/held"]


def test_a_wait_follows_a_rename_and_ends_for_an_excluded_file(front: Front) -> None:
    """A job waits in a thread while it rotates its folders; and it must not wait 20 minutes for what never happens."""
    fs, top = front.fs, f"/{front.name}"
    fs.write_bytes(f"{top}/last/f", b"x", write_type="MUST_CACHE", recursive=True)
    with ThreadPoolExecutor(1) as threads:
        waiting = threads.submit(fs.persist, f"{top}/last", wait_s=60, delay_ms=3_600_000)
        wait_until(lambda: fs.get_status(f"{top}/last/f").persistence_state == "TO_BE_PERSISTED")
        fs.rename(f"{top}/last", f"{top}/best")
        fs.persist(f"{top}/best")
        waiting.result()
    assert front.stored() == ["best/f"]
    fs.write_bytes(f"{top}/best/f.excluded", b"x", write_type="MUST_CACHE")
    with pytest.raises(FailedPrecondition, match="blacklist"):
        fs.persist(f"{top}/best", wait_s=20)


def test_a_stored_temporary_folder_holds_nothing_back(front: Front) -> None:
    """The commit of a table below `tmp` would reach the bucket two minutes before its data."""
    fs, top = front.fs, f"/{front.name}/tmp"
    for key in ("data", "first"):
        fs.write_bytes(f"{top}/{key}", b"x", recursive=True)
    fs.persist(f"{top}/first", wait_s=60)
    fs.write_bytes(f"{top}/commit", b"x")
    front.wait_for("tmp/data")


@pytest.mark.full
def test_a_persist_job_ends_the_delay(front: Front) -> None:
    """An operator who stores everything before maintenance would wait for two minutes."""
    front.fs.write_bytes(f"/{front.name}/tmp/f", b"x", recursive=True)
    assert front.servers.alluxio("job", "submit", "--type", "persist", "--src", f"/{front.name}").returncode == 0
    assert front.stored() == ["tmp/f"]


@mounted.needs_fuse
def test_an_attribute_of_the_mount_waits_for_the_bucket(front: Front, tmp_path: Path) -> None:
    """A pod that has only a volume has no client with which it could wait for its checkpoint."""
    with mounted.host(tmp_path, front.servers.client) as host:
        folder = host.mount().here / front.name / "step.tmp"
        folder.mkdir()
        (folder / "shard").write_bytes(b"x")
        with (folder / "open").open("wb", buffering=0) as file:
            file.write(b"x")
            with pytest.raises(OSError, match="busy"):
                os.getxattr(folder, "system.alluxio.persisted")
        assert os.getxattr(folder, "system.alluxio.persisted") == b"true"
        assert front.stored() == ["step.tmp/open", "step.tmp/shard"]
        assert os.listxattr(folder) == [], "programs that copy attributes must not wait"


@pytest.mark.parametrize("is_replacing", [False, True])
def test_both_versions_survive_a_conflict(front: Front, is_replacing: bool) -> None:
    """A commit of a table that another writer has made in the meantime must stay, and the loser must learn of it."""
    fs, path = front.fs, f"/{front.name}/table/log"
    if is_replacing:
        fs.write_bytes(path, b"old", recursive=True, write_type="CACHE_THROUGH")
    fs.write_bytes(path, b"mine", overwrite=is_replacing or None, **LATER)
    front.service.put(front.name, "table/log", b"them")
    file_id = fs.list_status(f"/{front.name}/table", sync_interval_ms=0)[0].file_id
    kept = f".alluxio_conflicts/root/{file_id}-table__log.conflict"
    with pytest.raises(AlreadyExists, match=kept):
        fs.persist(path, wait_s=30)
    front.wait_for(kept)
    assert {key: front.content(key) for key in front.stored()} == {kept: b"mine", "table/log": b"them"}
    assert fs.read_bytes(path) == b"them"
    if is_replacing:
        assert f"/{front.name}/{kept}" in " ".join(front.servers.alluxio("info", "doctor").stdout.split())
    fs.delete(f"/{front.name}/{kept}")
    assert front.stored() == ["table/log"]


@pytest.mark.parametrize(("own", "other"), [("a", "a/b"), ("a/b/c", "a")])
def test_a_waiting_file_gives_way_to_a_folder_and_to_a_file_above_it(front: Front, own: str, other: str) -> None:
    """The bucket would accept both keys, and one of them would hide the other."""
    fs, top = front.fs, f"/{front.name}"
    fs.write_bytes(f"{top}/{own}", b"mine", **LATER)
    kept = f".alluxio_conflicts/root/{fs.get_status(f'{top}/{own}').file_id}-{own.replace('/', '__')}.conflict"
    front.service.put(front.name, other, b"them")
    fs.list_status(top, sync_interval_ms=0)
    with pytest.raises(AlreadyExists, match=kept):
        fs.persist(f"{top}/{own}", wait_s=30)
    front.wait_for(kept)
    assert {key: front.content(key) for key in front.stored()} == {kept: b"mine", other: b"them"}
    assert fs.read_bytes(f"{top}/{other}") == b"them"
    fs.delete(f"{top}/{kept}")


@pytest.mark.full
def test_the_doctor_names_objects_that_hide_a_folder(front: Front) -> None:
    """Each is found in another way, after both keys have reached the bucket."""
    fs, top = front.fs, f"/{front.name}"
    others = {"listed/a": "listed/a/b", "opened": "opened/b", "replaced/b": "replaced"}
    for own, other in others.items():
        fs.write_bytes(f"{top}/{own}", b"mine", recursive=True)
        front.wait_for(own)
        front.service.put(front.name, other, b"them")
    fs.list_status(f"{top}/listed", sync_interval_ms=0)
    with pytest.raises(NotADirectoryError):
        fs.read_bytes(f"{top}/opened/b")
    fs.get_status(f"{top}/replaced", sync_interval_ms=0)
    names = [f"{top}/{name}" for name in ("listed/a", "opened", "replaced")]
    report = " ".join(front.servers.alluxio("info", "doctor").stdout.split())
    assert "3 paths hide" in report
    assert all(name in report for name in names), report
    for name in names:
        fs.rename(name, f"{name}.file")
    assert [fs.read_bytes(f"{name}/b") for name in names] == [b"them", b"them", b"mine"]
    assert "paths hide" not in " ".join(front.servers.alluxio("info", "doctor").stdout.split())


def test_an_older_version_is_replaced_or_may_be_gone(front: Front) -> None:
    """Neither is a conflict: no content of another program is at stake."""
    fs, top = front.fs, f"/{front.name}"
    for key in ("replaced", "deleted"):
        fs.write_bytes(f"{top}/{key}", b"old", write_type="CACHE_THROUGH")
        fs.write_bytes(f"{top}/{key}", b"new", overwrite=True, **LATER)
    front.service.client.delete_object(Bucket=front.name, Key="deleted")
    for key in ("replaced", "deleted"):
        fs.persist(f"{top}/{key}", wait_s=30)
    assert {key: front.content(key) for key in front.stored()} == {"deleted": b"new", "replaced": b"new"}


def test_the_files_own_bytes_are_no_conflict(front: Front) -> None:
    """An attempt whose reply was lost leaves them, and with encryption their hash says nothing."""
    fs, path = front.fs, f"/{front.name}/f"
    fs.write_bytes(path, b"mine", **LATER)
    front.service.put(front.name, "f", b"mine")
    front.recorder.change(
        lambda request: request.method in ("HEAD", "GET") and request.path == path,
        lambda request, answer: replace(answer, headers={**answer.headers, "ETag": '"encrypted"'}),
    )
    fs.persist(path, wait_s=30)
    assert front.stored() == ["f"]


@pytest.mark.full
def test_files_can_be_changed_while_their_put_hangs(front: Front) -> None:
    """Writers must not wait for a silent bucket, and its late objects must not bring back what they have changed."""
    fs, top, is_back = front.fs, f"/{front.name}", threading.Event()

    def hang(request: Request) -> Answer:
        is_back.wait(60)
        return front.recorder.forwarded(request)

    fs.write_bytes(f"{top}/first", b"x")  # after this, the worker knows that the service heeds conditions
    front.wait_for("first")
    front.requests()
    for key in ("deleted", "renamed", "replaced"):
        fs.write_bytes(f"{top}/{key}", key.encode(), **LATER)
    front.recorder.serve(lambda request: request.path.startswith(top) and not is_back.is_set(), hang)
    try:
        for key in ("deleted", "renamed", "replaced"):
            fs.persist(f"{top}/{key}")
        wait_until(lambda: len(front.recorder.seen(lambda request: request.method == "PUT")) >= 3)
        fs.delete(f"{top}/deleted")
        fs.rename(f"{top}/renamed", f"{top}/moved")
        fs.write_bytes(f"{top}/replaced", b"new", overwrite=True)
    finally:
        is_back.set()
    for key in ("moved", "replaced"):
        front.wait_for(key)
    wait_until(lambda: front.stored() == ["first", "moved", "replaced"])
    assert (front.content("moved"), front.content("replaced")) == (b"renamed", b"new")
    assert [each.name for each in fs.list_status(top, sync_interval_ms=0)] == ["first", "moved", "replaced"]


@pytest.mark.parametrize("is_deleted_directly", [False, True])
def test_a_prefix_stays_for_keys_that_the_cluster_has_not_seen(front: Front, is_deleted_directly: bool) -> None:
    """A folder that was made for one key vanished from listings with that key, and took another program's marker."""
    s3, name = front.s3, front.name
    s3.put_object(Bucket=name, Key="log/own", Body=b"x")
    front.service.put(name, "log/", b"")
    front.service.put(name, "log/other")
    if is_deleted_directly:
        front.service.client.delete_object(Bucket=name, Key="log/own")
        with pytest.raises(FileNotFoundError):
            front.fs.get_status(f"/{name}/log/own", sync_interval_ms=0)
    else:
        s3.delete_object(Bucket=name, Key="log/own")
    assert proxy.keys_of(s3, name, Delimiter="/") == ["log/"]
    assert front.stored() == ["log/", "log/other"]


def test_a_marker_is_deleted_above_keys_that_the_cluster_has_not_seen(front: Front) -> None:
    """The deletion was acknowledged, and the marker stayed in the bucket."""
    front.service.put(front.name, "log/", b"")
    front.service.put(front.name, "log/other")
    front.s3.delete_object(Bucket=front.name, Key="log/")
    assert front.stored() == ["log/other"]


# --- appends -------------------------------------------------------------------------------------------------------


def test_the_bucket_copies_the_old_part_of_a_long_log(front: Front) -> None:
    """After a few images, each scalar of TensorBoard uploaded megabytes."""
    fs, path, content = front.fs, f"/{front.name}/log", os.urandom(6 << 20)
    fs.append(path, content, write_type="CACHE_THROUGH", xattr={"s3_content_type": b"text/plain"})
    for write_type in ("CACHE_THROUGH", "ASYNC_THROUGH", "THROUGH"):
        front.requests()
        fs.append(path, write_type.encode(), write_type=write_type)
        content += write_type.encode()
        if write_type == "ASYNC_THROUGH":
            fs.persist(path, wait_s=60)
        assert sum(len(each.body) for each in front.recorder.requests) < 10_000
        assert "GET log" not in front.requests()
        assert front.content("log") == fs.read_bytes(path) == content
    assert front.service.client.head_object(Bucket=front.name, Key="log")["ContentType"] == "text/plain"
    front.service.put(front.name, "log", theirs := os.urandom(len(content)))
    fs.append(path, b"more", write_type="CACHE_THROUGH")
    assert front.content("log") == fs.read_bytes(path) == theirs + b"more"


@pytest.mark.parametrize("length", [10, 6 << 20])
def test_appends_keep_the_attributes_and_the_kms_key_of_an_object(front: Front, length: int) -> None:
    """Its old bytes became readable without that key, and lost the tags by which policies decide."""
    fs, bucket, place = front.fs, front.service.client, {"Bucket": front.name, "Key": "log"}
    path, kms = f"/{front.name}/log", {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "payroll"}
    kept = {"ContentType": "text/csv", "Metadata": {"team": "a"}, **kms}
    bucket.put_object(**place, **kept, Body=bytes(length), Tagging="secret=yes")
    fs.list_status(f"/{front.name}", sync_interval_ms=0)
    for write_types in (["ASYNC_THROUGH"], ["ASYNC_THROUGH", "THROUGH"], ["CACHE_THROUGH"]):
        for write_type in write_types:
            done = fs.append(path, b"more", write_type=write_type)
        fs.persist(path, wait_s=60)
        found = bucket.head_object(**place)
        assert ({name: found.get(name) for name in kept}, found["ContentLength"]) == (kept, done.length)
        assert bucket.get_object_tagging(**place)["TagSet"] == [{"Key": "secret", "Value": "yes"}]
    front.requests()
    fs.append(path, b"more", write_type="CACHE_THROUGH")
    assert length > 10 or front.requests() == ["PUT log"]


@pytest.mark.parametrize("then", [s3_error(412, "PreconditionFailed"), s3_error(400, "RequestExpired")])
def test_an_append_with_a_lost_reply_is_recognized_without_its_etag(front: Front, then: Answer) -> None:
    """Under KMS, its object counted as another program's, and got the same bytes again."""
    fs, path, content = front.fs, f"/{front.name}/log", os.urandom(6 << 20)

    def is_of_upload(method: str, request: Request) -> bool:
        return (request.method, request.path) == (method, path) and "uploadId" in request.query

    def hide_etag(request: Request, answer: Answer) -> Answer:
        headers = {name.lower(): value for name, value in answer.headers.items()}
        return replace(answer, headers=headers | {"etag": f"opaque{headers['etag']}"}) if request.body else answer

    def complete(request: Request) -> Answer:
        return front.recorder.forwarded(replace(request, body=request.body.replace(b"opaque", b"")))

    def lose_reply(request: Request) -> Answer:
        assert complete(request).status == 200
        return s3_error(500, "InternalError")

    fs.append(path, content, write_type="THROUGH")
    front.recorder.change(partial(is_of_upload, "PUT"), hide_etag)
    front.recorder.serve(partial(is_of_upload, "POST"), lose_reply, times=1)
    front.recorder.answer(partial(is_of_upload, "POST"), then, times=1)
    front.recorder.serve(partial(is_of_upload, "POST"), complete)
    with fs.open(path, "ab", write_type="THROUGH") as log:
        log.write(b"more")
        with suppress(AlluxioError):  # `close` tries again
            log.flush()
    assert front.content("log")[len(content) :] == b"more"
    assert fs.get_status(path).length == len(content) + 4


@pytest.mark.parametrize("is_described", [False, True])
def test_an_append_fails_if_the_attributes_cannot_be_read(front: Front, is_described: bool) -> None:
    """It was accepted for a cached file, and its upload then dropped them."""
    fs, path, place = front.fs, f"/{front.name}/log", {"Bucket": front.name, "Key": "log"}
    front.service.client.put_object(**place, Body=b"old", ContentType="text/csv")
    fs.list_status(f"/{front.name}", sync_interval_ms=0)
    wait_until(lambda: fs.read_bytes(path) and fs.get_status(path).blocks[0].locations, 30, "the cached block")
    if is_described:
        fs.get_object_status(path)
    failing = {("HEAD", path)}
    front.recorder.answer(lambda request: (request.method, request.path) in failing, Answer(403))
    with pytest.raises(AlluxioError):
        fs.append(path, b"refused", write_type="ASYNC_THROUGH")
    failing.clear()
    fs.append(path, b"+", write_type="ASYNC_THROUGH")
    fs.persist(path, wait_s=60)
    assert (front.content("log"), front.service.client.head_object(**place)["ContentType"]) == (b"old+", "text/csv")
