"""In secure mode, the watch of a repeated upload neither exposes a deleted file nor costs a living one its object."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from tests.support.e2e import secure
from tests.support.storage.odd_service import Answer, odd_service
from tests.support.storage.s3_server import S3Server, s3_server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

TOMORROW = {"overwrite": True, "write_type": "ASYNC_THROUGH", "persistence_wait_ms": 86_400_000}


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with (
        s3_server() as service,
        odd_service(service.endpoint) as odd,
        secure.running(tmp_path_factory.mktemp("watched")) as servers,
        servers.file_system("root") as root,
        servers.file_system("alice") as alice,
        servers.file_system("bob") as bob,
    ):
        bucket = service.new_bucket()
        options = S3Server(odd.endpoint).options | {"alluxio.underfs.s3.inherit.acl": "false"}
        root.mount("/m", f"s3://{bucket}/", properties=options)
        root.set_attribute("/m", mode=0o777)
        root.write_bytes("/m/first", b"x", write_type="CACHE_THROUGH")

        def write_repeated(name, mode):
            """Let Alice write a file whose first request is held; return what delivers that."""

            def stores(request):
                return request.method == "PUT" and request.path.endswith(name)

            odd.answer(stores, Answer(504), times=1)
            alice.write_bytes(f"/m/{name}", b"secret", write_type="CACHE_THROUGH", mode=mode)
            return lambda: odd.forwarded(odd.seen(stores)[0])

        def is_stored(name):
            root.list_status("/m", sync_interval_ms=0)
            return "Contents" in service.client.list_objects_v2(Bucket=bucket, Prefix=name)

        yield SimpleNamespace(root=root, alice=alice, bob=bob, write_repeated=write_repeated, is_stored=is_stored)


@pytest.mark.parametrize("arrives", ["before", "after"])
def test_a_deleted_file_is_not_the_older_version_of_the_next(site, arrives):
    """Bob would get it if he lost his own version, although Alice has closed it before she deleted it."""
    name = f"closed-{arrives}"
    arrive = site.write_repeated(name, 0o644)
    site.alice.set_attribute(f"/m/{name}", mode=0o600)
    site.alice.delete(f"/m/{name}")
    assert arrives != "before" or arrive().status == 200
    site.bob.write_bytes(f"/m/{name}", b"his own", **TOMORROW)
    assert arrives != "after" or arrive().status == 200
    wait_until(lambda: not site.is_stored(name), what="the deletion of the late object")
    assert site.bob.read_bytes(f"/m/{name}") == b"his own"


@pytest.mark.parametrize("then", ["overwrites", "drops"])
def test_a_file_that_has_changed_its_owner_keeps_its_object(site, then):
    """By the permissions of its upload, it counted as Alice's private leftover."""
    site.write_repeated(then, 0o600)
    site.root.set_attribute(f"/m/{then}", owner="bob")
    if then == "overwrites":
        site.bob.write_bytes(f"/m/{then}", b"his own", **TOMORROW)
    else:
        site.bob.delete(f"/m/{then}", alluxio_only=True)
    assert site.is_stored(then)
    assert site.root.get_status(f"/m/{then}").owner != "alice"
