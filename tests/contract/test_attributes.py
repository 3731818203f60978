"""The content type, user metadata and tags of objects in the stores."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest
from tests.support.storage.azure_server import HOST
from tests.support.storage.odd_service import odd_service, s3_error
from tests.support.storage.s3_server import S3Server

from pyalluxio import ufs
from pyalluxio.ufs import ABSENT, Condition, CreateOptions, Ufs
from pyalluxio.ufs.attributes import CONTENT_TYPE, HEADERS, TAGS, Attributes, as_xattr, of_xattr
from pyalluxio.ufs.objects import metadata_names
from pyalluxio.ufs.objects.parted_writer import PART_BYTES

ALL = Attributes(
    {
        "content-type": "text/csv",
        "cache-control": "max-age=60",
        "content-encoding": "gzip",
        "expires": "Wed, 21 Oct 2037 07:28:00 GMT",
    },
    {"made-by": "ann", "content-type": "not a header", "1st": "yes"},
    {"team": "a b+c", "b": "1"},
)
OPTIONS = CreateOptions(xattr=as_xattr(ALL))


@pytest.fixture(params=["s3", pytest.param("azure", marks=pytest.mark.azure)])
async def bucket(request: pytest.FixtureRequest) -> AsyncIterator[tuple[Ufs, str]]:
    server = request.getfixturevalue(request.param)
    if request.param == "s3":
        root, options = f"s3://{server.new_bucket()}", server.options
    else:
        root, options = f"abfs://{server.new_container()}@{HOST}", server.options_at(server.endpoint)
    store = ufs.open(root, options)
    yield store, root
    await store.close()


async def attributes_at(store: Ufs, path: str) -> Attributes:
    status = await store.describe(path, with_tags=True)
    assert status is not None
    return of_xattr(status.xattr)


@pytest.mark.parametrize(
    ("length", "condition"), [(1, None), (1, ABSENT), pytest.param(4 * PART_BYTES + 1, None, marks=pytest.mark.full)]
)
async def test_attributes_stay_with_an_object(
    bucket: tuple[Ufs, str], length: int, condition: Condition | None
) -> None:
    """A team that takes the cluster away would serve its pages as binary files, and its lifecycle rules would miss."""
    store, root = bucket
    await store.write(f"{root}/f", bytes(length), OPTIONS, condition=condition)
    await store.rename_file(f"{root}/f", f"{root}/g")
    assert await attributes_at(store, f"{root}/g") == ALL
    assert len(await store.read(f"{root}/g", 0, 1)) == 1
    for tags in ({"other": "tag"}, {}):
        await store.set_tags(f"{root}/g", tags)
        assert await attributes_at(store, f"{root}/g") == Attributes(ALL.headers, ALL.metadata, tags or None)
    assert await store.describe(f"{root}/f") is None


async def test_a_service_without_tags_stores_the_object(s3: S3Server) -> None:
    """Several services refuse the header; a file that is written asynchronously would never be persisted."""
    root = f"s3://{s3.new_bucket()}"
    with odd_service(s3.endpoint) as odd:
        odd.answer(lambda request: "x-amz-tagging" in request.headers, s3_error(501, "NotImplemented"))
        store = ufs.open(root, {**s3.options, "alluxio.underfs.s3.endpoint": odd.endpoint})
        for name in "fg":
            await store.write(f"{root}/{name}", b"x", OPTIONS)
        status = await store.describe(f"{root}/g", with_tags=True)
        await store.close()
    assert status is not None and status.xattr[CONTENT_TYPE] == b"text/csv"
    assert TAGS not in status.xattr, "the cluster keeps the ones that it knows"
    assert len(odd.seen(lambda request: "x-amz-tagging" in request.headers)) == 1


def test_google_cloud_gets_no_content_encoding() -> None:
    """It would decompress the object for workers, whose blocks would then have other bytes than were written."""
    stored = metadata_names.as_stored(ALL, "gcs")
    assert "content-encoding" not in stored.headers
    assert metadata_names.of_stored(stored.headers, stored.metadata, "gcs") == Attributes(ALL.headers, ALL.metadata)


def test_values_that_no_request_can_carry_are_left_out_or_encoded() -> None:
    """Any client may set these extended attributes, and the file must still be persisted."""
    headers = b'{"x-amz-meta-a": "1\\r\\nx: y", "x-amz-meta-b c": "1", "x-amz-meta-d": "\\u00c3\\u00a4", "host": "h"}'
    found = of_xattr({CONTENT_TYPE: b"a\nb", HEADERS: headers, TAGS: b"<Tagging"})
    assert found == Attributes({}, {"d": "=?UTF-8?B?w6Q=?="})
