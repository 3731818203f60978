"""Changes of names that meet an outage of their bucket before the leader has noticed it."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from pyalluxio.errors import StorageUnavailable
from tests.support.e2e.cluster import running
from tests.support.storage.odd_service import odd_service, s3_error
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

KEYS = {"folder/a", "folder/b"}
# Each with the keys that it leaves.
CHANGES = {
    "delete": (lambda fs, at: fs.delete(f"{at}/folder/a"), {"folder/b"}),
    "delete a folder": (lambda fs, at: fs.delete(f"{at}/folder", recursive=True), set()),
    "delete unchecked": (lambda fs, at: fs.delete(f"{at}/folder", recursive=True, unchecked=True), set()),
    "rename": (lambda fs, at: fs.rename(f"{at}/folder/a", f"{at}/folder/c"), {"folder/b", "folder/c"}),
    "rename a folder": (lambda fs, at: fs.rename(f"{at}/folder", f"{at}/new"), {"new/a", "new/b"}),
    "mkdir": (lambda fs, at: fs.create_directory(f"{at}/new", write_type="THROUGH"), KEYS | {"new/"}),
}


@pytest.mark.parametrize("is_short", [True, False], ids=["short", "long"])
def test_they_wait_like_later_ones(s3, tmp_path, is_short):
    """They failed at once, with errors that no program tries again: a deletion as if its folder were not empty."""

    def check(name):
        (change, left), bucket, ended = CHANGES[name], s3.new_bucket(), threading.Event()
        for key in KEYS:
            s3.client.put_object(Bucket=bucket, Key=key, Body=b"stored")
        options = {"alluxio.underfs.s3.endpoint": service.endpoint, "alluxio.underfs.s3.max.error.retry": "0"}
        fs.mount(at := f"/{bucket}", f"s3://{bucket}/", properties=s3.options | options)
        fs.list_status(at, recursive=True)
        service.serve(
            lambda asked: bucket in asked.path and not ended.is_set(), lambda _: s3_error(500, "InternalError")
        )
        call = threads.submit(change, fs, at)
        if is_short:
            wait_until(lambda: f"{bucket}/ is unavailable" in cluster.master.log_text(), 60, "the leader's probe")
            ended.set()
        assert isinstance(call.exception(60), type(None) if is_short else StorageUnavailable), name
        stored = {each["Key"] for each in s3.client.list_objects_v2(Bucket=bucket).get("Contents", ())}
        assert stored == (left if is_short else KEYS), name

    with (
        odd_service(s3.endpoint) as service,
        running(tmp_path, master={} if is_short else {"alluxio.master.ufs.outage.wait": "100ms"}) as cluster,
        cluster.file_system() as fs,
        ThreadPoolExecutor(2 * len(CHANGES)) as threads,
    ):
        list(threads.map(check, CHANGES))
