"""Random multipart uploads whose parts only the bucket has, and whose completions meet another write or arrive late."""

from __future__ import annotations

import asyncio
import itertools
import os
import random
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import pytest

from pyalluxio.client.write import passed_parts
from pyalluxio.errors import AlluxioError, NotFound, UfsAccessDenied, UfsError, Unimplemented
from pyalluxio.master.namespace import operations
from pyalluxio.master.ops.publication_state import Publication, Step
from pyalluxio.master.persist import reconciler
from pyalluxio.master.persist.bucket_uploads import abort_completion
from pyalluxio.master.persist.reconciler import PAUSES_S, Reconciler
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.s3 import completing, deleting, uploads
from pyalluxio.proxy.s3.names import Address
from pyalluxio.proxy.s3.part_files import NewPart
from pyalluxio.proxy.s3.request import Request
from pyalluxio.proxy.s3.upload_checksums import NamedChecksums
from pyalluxio.proxy.s3.uploads import PARTS_MAX, SameWorker, Uploads
from pyalluxio.ufs import Condition, UfsWriter
from pyalluxio.ufs.objects.passed_parts import Assembly, BucketUpload, StillCompleting, StoredPart
from pyalluxio.ufs.objects.upload_buffer import UploadBuffer
from tests.sim.checker import Violation, check
from tests.sim.cluster import cluster as simulated
from tests.sim.cluster.bucket import SimObjects
from tests.sim.cluster.history import ABSENT, Content
from tests.sim.cluster.scripted import KEY, PATH, Scripted
from tests.sim.cluster.system import Change, changed
from tests.sim.cluster.workload import Client, key_of
from tests.support.scale import IS_FULL

USER, MD5 = "ann", "0" * 32
BEYOND_LOOKS_S = sum(PAUSES_S) + 15
NEXT_STEPS = ("repetition", "other upload", "CACHE_THROUGH", "ASYNC_THROUGH", "rename", "deletion", "two repetitions")
ABORT_ERRORS = (UfsAccessDenied, UfsError, StillCompleting)


class Parts:
    """The bucket's uploads, of one part each. As in S3, a conflict ends one whose completion has a condition."""

    def __init__(self, cluster: Scripted) -> None:
        self.open: dict[str, bytes] = {}
        self._completed: dict[str, bytes] = {}
        self.late: list[Callable[[], object]] = []
        self.on_late: Callable[[], object] | None = None  # while it is set, completions fail and arrive later
        self._numbers = itertools.count()
        self.meets_other_write = False
        self.abort_error: type[AlluxioError] | None = None
        self._cluster, self._bucket = cluster, cluster.bucket

    async def begin(self, key: str, *_: object, is_gapless: bool) -> BucketUpload:
        self.open[upload_id := f"upload {next(self._numbers)}"] = b""
        return BucketUpload(key, upload_id)

    async def put(self, upload: BucketUpload, number: int, content: UploadBuffer, *_: object) -> str:
        if upload.id not in self.open:
            raise Unimplemented("The bucket has ended the upload.")
        self.open[upload.id] = bytes(content.rewound().read())
        return MD5

    def expected_hash(self, parts: Sequence[StoredPart]) -> None:
        pass

    async def complete(
        self, upload: BucketUpload, parts: object, _: object, condition: Condition | None, *, is_fence: bool = False
    ) -> str:
        if is_fence and condition is not None:
            await SimObjects(self._bucket).compare(upload.key, condition)
        arrive = partial(self._arrive, upload, None if is_fence else condition)
        if self.on_late is not None:
            self._cluster.after(0.0, self.on_late)
            self.late.append(arrive)
            raise UfsError("The simulated bucket does not answer in time.")
        return await self._bucket.request(arrive)

    def _arrive(self, upload: BucketUpload, condition: Condition | None) -> str:
        if self.meets_other_write:
            self.meets_other_write = False
            self._cluster.put_foreign()
            if condition is not None:
                del self.open[upload.id]
        if (found := self._bucket.objects.get(upload.key)) and found.data == self._completed.get(upload.id):
            return str(found.stored.content_hash)  # `S3Objects.complete_upload` recognizes its own object
        if upload.id not in self.open:
            raise Unimplemented("The bucket has ended the upload.")
        content_hash = self._bucket.store(upload.key, self.open[upload.id], condition=condition)
        self._completed[upload.id] = self.open.pop(upload.id)
        return content_hash

    async def abort(self, upload: BucketUpload) -> None:
        if self.abort_error in (None, StillCompleting):
            await self._bucket.request(lambda: self.open.pop(upload.id, None))
        if self.abort_error is not None:
            raise self.abort_error("The upload stays.")

    def deliver(self) -> None:
        while self.late:
            with suppress(AlluxioError):
                self.late.pop()()


class Endpoint:
    """The proxy's code for uploads to one key, by default PATH, without HTTP."""

    def __init__(self, cluster: Scripted, admin: Client) -> None:
        self.cluster, self.admin, self.parts = cluster, admin, Parts(cluster)
        self.store, self.address = Uploads(admin.fs), Address("b", "1")
        self.headers: dict[str, str] = {}

    async def begin_empty(self) -> uploads.Upload:
        fs = self.admin.fs
        with changed((uploads, "secrets", SimpleNamespace(token_hex=lambda length: "00" * length))):
            upload_id = await self.store.begin(self.address, USER, {}, -1, int(self.cluster.now_s * 1000))
        upload, above = (
            await self.store.get(upload_id, self.address, USER),
            await fs.get_status(self.address.bucket_path),
        )
        place = above.mount_id, f"{above.ufs_path}/1"
        await passed_parts.begin(fs.context, self.address.path, upload.folder_id, *place, SameWorker(upload_id))
        return upload

    async def begin(self) -> tuple[str, bytes]:
        data = self.cluster.new_version(1000)
        upload = await self.begin_empty()

        async def content(write: passed_parts.Write, _: passed_parts.Credit) -> passed_parts.Sums:
            await write(data)
            return passed_parts.Sums(MD5)

        # A part with so high a number is not cached.
        await NewPart(PARTS_MAX, len(data), content, is_repeatable=True).pass_on(self.store, upload)
        return upload.id, data

    def _request(self) -> Any:
        request = SimpleNamespace(fs=self.admin.fs, address=self.address, user=USER, status=self._status)
        request.exchange = SimpleNamespace(headers=self.headers)
        request.settings = SimpleNamespace(write_type="CACHE_THROUGH", part_bytes_min=0, deletes_stored=True)
        request.write_type = partial(Request.write_type, request)
        return request

    async def complete(
        self, upload_id: str, data: bytes, *, may_be_lost: bool = False, number: int = PARTS_MAX
    ) -> bytes | None:
        try:
            with self.admin.making(self.cluster.history.begin(self.address.path, "CACHE_THROUGH", Content(data, True))):
                await completing._complete(
                    self._request(), self.store, upload_id, [(number, MD5)], NamedChecksums([{}], {}, "", None)
                )
        except Refusal as refusal:
            check(may_be_lost, f"an upload is lost: {refusal}")
            return None
        return data

    async def fail(self) -> tuple[str, bytes]:
        """Return an upload whose completion has failed, and is still on its way."""
        upload = await self.begin()
        with changed((self.parts, "on_late", tuple)), pytest.raises(AlluxioError):
            await self.complete(*upload)
        assert self.parts.late
        return upload

    async def crash(self) -> tuple[str, bytes]:
        """Like `fail`, through a proxy that dies and leaves its unfinished file."""
        upload, name = await self.begin(), f"proxy at {self.cluster.now_s:.3f}"
        client = Client(self.cluster, name, "admin", self.cluster.chance(name))

        async def complete() -> None:
            await client.connect()
            await Endpoint(self.cluster, client).complete(*upload)

        with changed((self.parts, "on_late", client.process.kill)):
            client.process.spawn(complete())
            while client.process.is_alive:  # noqa: ASYNC110 - time is virtual, and the script has a deadline
                await asyncio.sleep(0.05)
        return upload

    async def _status(self, path: str, **options: Any) -> object:
        with suppress(NotFound):
            return await self.admin.fs.get_status(path, **options)
        return None

    async def write_without_abort(self, error: type[AlluxioError]) -> None:
        """Try a write while aborts fail. If it is acknowledged, it must stay."""
        with changed((self.parts, "abort_error", error)), suppress(AlluxioError):
            if self.parts.late:
                data = await self.cluster.write(self.admin, "CACHE_THROUGH")
                self.parts.deliver()
                assert self.cluster.bucket.content(KEY) == data, "a late completion has undone a write"

    async def store_directly(self, data: bytes, abort_error: type[AlluxioError] | None) -> None:
        """Store the bytes of a failed completion without the cluster, and let the leader take them for its result."""
        with changed((self.parts, "abort_error", abort_error)):
            self.cluster.bucket.store(KEY, data)
            self.cluster.faults.count_as_foreign(PATH)
            await asyncio.sleep(PAUSES_S[0] + PAUSES_S[1])

    async def check_forgetting(self) -> None:
        """Take the file out of the namespace only, and look it up again."""
        data = self.cluster.bucket.content(KEY)
        self.cluster.faults.count_as_foreign(PATH)
        with self.admin.making(self.cluster.history.begin(PATH, "delete", ABSENT)):
            await self.admin.fs.delete(PATH, alluxio_only=True)
        await self._status(PATH, sync_interval_ms=0)
        assert self.cluster.bucket.content(KEY) == data, "an object is lost with its inode"

    async def take(self, step: str, failed: tuple[str, bytes]) -> bytes | None:
        """Take one of NEXT_STEPS, and return what the key has to keep."""
        cluster, admin = self.cluster, self.admin
        if step in ("repetition", "other upload"):
            return await self.complete(*(failed if step == "repetition" else await self.begin()))
        if step == "two repetitions":
            rival = await self.fail()
            return await self.complete(*failed, may_be_lost=True) or await self.complete(*rival)
        if step == "deletion":
            with admin.making(cluster.history.begin(PATH, "delete", ABSENT)):
                request = self._request()
                await deleting._delete(request, self.address, None, await deleting._status(request, self.address, None))
            return None
        if step == "rename":
            data = await cluster.write(admin, "CACHE_THROUGH", "/b/0")
            with admin.making(*admin.begin_transfer("/b/0", PATH)):
                await admin.fs.rename("/b/0", PATH)
            return data
        data = await cluster.write(admin, step)
        await admin.fs.persist(PATH, wait_s=60)
        return data


def run(program: Callable[[Endpoint], Awaitable[None]]) -> None:
    """Run a program. Once its clients have aborted their uploads, the leader must end every attempt."""
    service = AsyncMock()

    async def script(cluster: Scripted, admin: Client) -> None:
        endpoint = Endpoint(cluster, admin)
        service.return_value = endpoint.parts
        await program(endpoint)
        await admin.fs.delete("/.alluxio_s3_api_metadata", recursive=True, unchecked=True)

    with changed((SimObjects, "passed_parts", service), (simulated, "SETTLED_WITHIN_S", 600.0)):
        Scripted(script).run()


async def random_program(seed: int, endpoint: Endpoint) -> None:
    cluster, rng = endpoint.cluster, random.Random(seed)
    others = random.Random(f"other programs {seed}")
    endpoint.parts.meets_other_write = True
    expected: bytes | None = await endpoint.complete(*await endpoint.begin())
    steps = rng.sample(NEXT_STEPS, len(NEXT_STEPS))
    slow_step = rng.choice(steps)
    for step in steps:
        needs_free_key = step == "rename"
        if expected is not None and (needs_free_key or rng.random() < 0.4):
            await endpoint.admin.delete(PATH)
        failed = await (endpoint.fail() if needs_free_key or rng.random() < 0.5 else endpoint.crash())
        if step in ("other upload", "CACHE_THROUGH", "deletion") and others.random() < 0.3:
            await endpoint.store_directly(failed[1], others.choice([None, *ABORT_ERRORS]))
        if rng.random() < 0.3:
            cluster.kill_leader()
        await asyncio.sleep(BEYOND_LOOKS_S if step == slow_step else rng.choice([0, 4]))
        if not needs_free_key and rng.random() < 0.3:
            endpoint.parts.deliver()
        abort_error = rng.choice([None, *ABORT_ERRORS]) if step == slow_step else None
        if abort_error in (UfsAccessDenied, UfsError):
            await endpoint.write_without_abort(abort_error)
            abort_error = None
        with changed((endpoint.parts, "abort_error", abort_error)):
            expected = await endpoint.take(step, failed)
        endpoint.parts.deliver()
        assert cluster.bucket.content(KEY) == expected, f"a late completion has undone the {step}"
        if "repetition" in step and others.random() < 0.5:
            await endpoint.check_forgetting()


def run_seeds(seeds: Iterable[int]) -> None:
    for seed in seeds:
        print(f"SEED={seed}")
        run(lambda endpoint, seed=seed: random_program(seed, endpoint))


def test_no_upload_is_lost_and_none_undoes_a_later_change() -> None:
    run_seeds([int(os.environ["SEED"])] if "SEED" in os.environ else range(20 if IS_FULL else 1))


@pytest.mark.parametrize("number", [1, PARTS_MAX], ids=["cached", "uncached"])
@pytest.mark.parametrize("trouble", ["fail-over", "same number"])
def test_a_part_outlives_its_reservation(trouble: str, number: int) -> None:
    """The proxy does not have its bytes any more, so it could only fail the request."""

    async def program(endpoint: Endpoint) -> None:
        cluster, store, upload = endpoint.cluster, endpoint.store, await endpoint.begin_empty()
        data, sent = cluster.new_version(1000), []

        async def rival(write: passed_parts.Write, _: passed_parts.Credit) -> passed_parts.Sums:
            await write(b"rival")
            return passed_parts.Sums(MD5)

        async def content(write: passed_parts.Write, _: passed_parts.Credit) -> passed_parts.Sums:
            sent.append(await write(data))
            if trouble == "fail-over":
                cluster.kill_leader()
                await asyncio.sleep(1)
            else:
                await NewPart(number, 5, rival, is_repeatable=False).pass_on(store, upload)
            return passed_parts.Sums(MD5)

        await NewPart(number, len(data), content, is_repeatable=False).pass_on(store, upload)
        assert len(sent) == 1
        assert {key: part.length for key, part in (await store.parts(upload)).items()} == {number: len(data)}
        assert await endpoint.complete(upload.id, data, number=number) == cluster.bucket.content(KEY)

    run(program)


@pytest.mark.parametrize("has_arrived", [False, True])
def test_another_proxy_repeats_the_completion_of_a_new_key(has_arrived: bool) -> None:
    """It replaces the unfinished file of the first attempt, which must cost neither the upload nor its object."""

    async def program(endpoint: Endpoint) -> None:
        upload = await endpoint.crash()
        if has_arrived:
            endpoint.parts.deliver()
        assert await endpoint.complete(*upload) == endpoint.cluster.bucket.content(KEY)

    run(program)


@pytest.mark.parametrize("error", ABORT_ERRORS)
def test_an_upload_that_cannot_be_aborted_blocks_its_key(error: type[AlluxioError]) -> None:
    async def program(endpoint: Endpoint) -> None:
        failed, endpoint.parts.abort_error = await endpoint.fail(), error
        with pytest.raises(AlluxioError, match="is not aborted yet"):
            await endpoint.take("rename", failed)
        await asyncio.sleep(sum(PAUSES_S))
        if error is not StillCompleting:
            await endpoint.write_without_abort(error)
            endpoint.parts.abort_error = None
        newer = await endpoint.take("CACHE_THROUGH", failed)
        endpoint.parts.deliver()
        assert endpoint.cluster.bucket.content(KEY) == newer

    run(program)


@pytest.mark.parametrize("ending", [Endpoint.fail, Endpoint.crash])
def test_equal_bytes_do_not_replace_an_abort(ending: Callable[[Endpoint], Awaitable[tuple[str, bytes]]]) -> None:
    async def program(endpoint: Endpoint) -> None:
        failed = await ending(endpoint)
        await endpoint.store_directly(failed[1], UfsError)
        newer = await endpoint.take("CACHE_THROUGH", failed)
        endpoint.parts.deliver()
        assert endpoint.cluster.bucket.content(KEY) == newer

    run(program)


@pytest.mark.parametrize("headers", [{}, {"if-none-match": "*"}])
def test_a_repeated_upload_stays_without_its_inode(headers: dict[str, str]) -> None:
    async def program(endpoint: Endpoint) -> None:
        endpoint.headers = headers
        await endpoint.complete(*await endpoint.fail())
        await endpoint.check_forgetting()

    run(program)


def test_no_completion_outlives_its_mount() -> None:
    """Its key may get another path, where no write would know of it."""

    async def program(endpoint: Endpoint) -> None:
        fs, bucket = endpoint.admin.fs, endpoint.cluster.bucket
        endpoint.address, uri = Address("far", "1"), f"{simulated.SCHEME}://bucket/far"
        bucket.store("far/", b"")
        bucket.store("other/", b"")
        for remove in (
            partial(fs.unmount, "/far"),
            partial(fs.delete, "/far", recursive=True, alluxio_only=True, delete_mount_point=True),
            partial(fs.mount, "/far", uri.replace("far", "other"), remount=True),
            partial(fs.delete, "/far", recursive=True, delete_mount_point=True),
        ):
            await fs.mount("/far", uri, remount=True)
            await endpoint.fail()
            await remove()
            endpoint.parts.deliver()
            assert bucket.content(key_of("/far/1")) is None, remove.func.__name__

    run(program)


async def _unchecked_abort(*arguments: Any) -> None:
    with suppress(AlluxioError):
        await abort_completion(*arguments)


async def _step_as_if_aborted(self: Reconciler, publication: Publication, step: Step, *others: Any) -> None:
    publication.is_upload_aborted |= step is not Step.NONE
    await _take_step(self, publication, step, *others)


_take_step = Reconciler._take_step
_needs_abort = vars(Publication)["needs_abort"].fget
BUGS: dict[str, tuple[Change, str]] = {
    "the fence is sent": ((Assembly, "close_fenced", UfsWriter.close_fenced), "is lost"),
    "a write does not abort": ((Reconciler, "status_before_write", Reconciler.status), "has undone"),
    "a rename does not abort": ((operations, "replaced_paths", lambda steps: ()), "has undone"),
    "an abort is not recorded": ((reconciler, "record_abort", lambda context, folder_id: None), "is lost"),
    "a missing key is not deleted": ((deleting, "_delete_missing", AsyncMock(return_value=None)), "has undone"),
    "a failed abort counts": ((reconciler, "abort_completion", _unchecked_abort), "has undone"),
    "equal bytes end the attempt": ((Reconciler, "_take_step", _step_as_if_aborted), "has undone"),
    "an object goes with its inode": ((Reconciler, "drop_all", AsyncMock()), "with its inode"),
    "the attempt is forgotten": (
        (Publication, "needs_abort", property(lambda self: _needs_abort(self) and self.look_count < len(PAUSES_S))),
        "has undone",
    ),
}


@pytest.mark.full
@pytest.mark.parametrize("bug", BUGS)
def test_a_planted_bug_is_found(bug: str) -> None:
    change, symptom = BUGS[bug]
    with changed(change), pytest.raises(Violation, match=symptom):
        run_seeds(range(30))
