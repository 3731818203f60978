"""Listing, creating and deleting buckets."""

from __future__ import annotations

from pyalluxio import path as paths
from pyalluxio.client import key_listing
from pyalluxio.client.key_page import Entry
from pyalluxio.errors import AlreadyExists, FailedPrecondition, NotDirectory, NotFound
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.s3 import copying, documents, folders, hosts, keys, names
from pyalluxio.proxy.s3.documents import fields, group
from pyalluxio.proxy.s3.request import Request
from pyalluxio.wire.key_folders import BOOKKEEPING

BUCKETS_MAX = 10_000
PAGE_COUNT = 1000
LEFTOVERS_MAX = 1000
CONFIGURATION_BYTES_MAX = 64 << 10
# The beginnings of headers that describe an object, so that CreateBucket has none of them unless it has a body.
_OF_OBJECTS = ("content-md5", "x-amz-checksum-", "x-amz-sdk-checksum-", "x-amz-meta-", "x-amz-storage-class")


async def list_buckets(request: Request) -> None:
    """Answer with the top-level directories that can be named as buckets."""
    query = request.exchange.query
    count_max = min(request.number("max-buckets", BUCKETS_MAX), BUCKETS_MAX) or BUCKETS_MAX
    prefix, after = query.get("prefix", ""), query.get("continuation-token", "")
    found: list[Entry] = []
    position = None if "/" in prefix or names.problem_of([f"_{prefix}{after}"]) else after and f"{after}/"
    while position is not None and len(found) <= count_max:
        page = await key_listing.page(
            request.fs.context,
            paths.ROOT,
            prefix=prefix,
            after=position,
            count=PAGE_COUNT,
            recursive=False,
            attributes=("", ""),
        )
        found += [entry for entry in page.entries if _is_bucket(entry.position)]
        position = page.next
    listed = (
        group("Bucket", fields(Name=entry.position[:-1], CreationDate=documents.iso_time(entry.modified_ms)))
        for entry in found[:count_max]
    )
    token = found[count_max - 1].position[:-1] if len(found) > count_max else None
    more = fields(ContinuationToken=token, Prefix=query.get("prefix"))
    await request.answer(
        "ListAllMyBucketsResult", documents.person("Owner", request.user), group("Buckets", *listed), more
    )


def _is_bucket(position: str) -> bool:
    return position.endswith("/") and ":" not in position and position[:-1] != BOOKKEEPING


async def create(request: Request) -> None:
    """Create a bucket. As in Amazon's first region, its owner may do that again."""
    await _require_no_object(request)
    name, path = request.address.bucket, request.address.bucket_path
    names.require_short_names(path, "InvalidBucketName")
    if name == "api":
        raise Refusal(
            "InvalidBucketName", 'Paths that begin with /api are those of 2.9: choose another name than "api".'
        )
    if request.settings.limits_bucket_names:
        names.require_amazon_bucket(name)
    try:
        await request.fs.create_directory(path, write_type=await request.write_type())
    except AlreadyExists:
        found = await request.fs.get_status(path)
        if found.is_mount_point:  # programs create their bucket before they write; its owner is the storage's
            await request.fs.check_access(path, "r--")
        elif not found.is_directory or found.owner != request.user:
            kind = "directory" if found.is_directory else "file"
            raise Refusal(
                "BucketAlreadyExists", f'"{path}" is a {kind} of {found.owner}: choose another name.'
            ) from None
    except (NotFound, NotDirectory):
        raise Refusal("NoSuchBucket", f'"{name}" stands for {path}, whose parent is not a directory.') from None
    await request.exchange.answer(200, headers={"location": request.exchange.raw_path})


async def _require_no_object(request: Request) -> None:
    """Raise Refusal if the client means to write an object, as it does at a virtual host of an unknown domain."""
    try:
        if copying.SOURCE not in request.exchange.headers:
            if body := await request.payload().whole(CONFIGURATION_BYTES_MAX):
                documents.parse(body, "CreateBucketConfiguration")  # regions mean nothing here
            else:
                await _require_no_empty_object(request)
            return
    except Refusal as refusal:
        if refusal.code not in ("MalformedXML", "MaxMessageLengthExceeded"):
            raise
    raise Refusal(
        "InvalidRequest",
        f'This request has content, but names only the bucket "{request.address.bucket[:80]}" and no key. Nothing was '
        f"stored. Write to /BUCKET/KEY; if the bucket is in the host's name, add the domain to {hosts.DOMAINS}.",
    )


async def _require_no_empty_object(request: Request) -> None:
    """Raise Refusal if a request without a body describes an object, and the host's name begins with a bucket.

    The name alone is no proof: `cache.example.org` may serve a bucket `cache` in path style.
    """
    headers = request.exchange.headers
    bucket = "" if request.exchange.host_bucket else hosts.possible_bucket(headers.get("host", ""))
    if not bucket or not any(name.startswith(_OF_OBJECTS) for name in headers):
        return
    found = await request.status(f"/{bucket}")
    if found is not None and found.is_directory:
        domain = hosts.name_of(headers["host"]).partition(".")[2]
        raise Refusal(
            "InvalidRequest",
            f'This request seems to write the empty object "{request.address.bucket[:80]}" to the bucket "{bucket}", '
            f"but {domain} is not a domain of virtual hosts. Nothing was stored or created. Write to /BUCKET/KEY, or "
            f"add the domain to {hosts.DOMAINS}.",
        )


async def delete(request: Request) -> None:
    """Delete an empty bucket, with the empty folders that failed requests have left in it."""
    found = await request.bucket()
    is_empty = not (await keys.find(request, keys.Query(count_max=1))).count
    if is_empty:
        page = await key_listing.page(
            request.fs.context,
            found.path,
            prefix="",
            after="",
            count=LEFTOVERS_MAX,
            recursive=True,
            attributes=("", ""),
        )
        await folders.prune(request, [f"{found.path}/{entry.position}" for entry in page.entries])
        try:
            alluxio_only = not request.settings.deletes_stored
            await request.fs.delete(found.path, alluxio_only=alluxio_only, unchecked=False, file_id=found.file_id)
        except FailedPrecondition as error:
            raise Refusal(
                "BucketNotEmpty",
                f"The bucket lists no keys, but cannot be deleted; `alluxio fs ls -R {found.path}` shows files that "
                f"are being written. {error}",
            ) from None
        await request.exchange.answer(204)
        return
    raise Refusal("BucketNotEmpty", f'The bucket "{request.address.bucket}" has objects: delete them first.')


async def head(request: Request) -> None:
    """Answer whether the bucket exists and, as at Amazon, whether the user may list it."""
    await request.listable_bucket()
    await request.exchange.answer(200)


async def location(request: Request) -> None:
    """Answer with the default region; requests may be signed for any."""
    await request.bucket()
    await request.answer("LocationConstraint")


async def versioning(request: Request) -> None:
    """Answer that versions were never enabled."""
    await request.bucket()
    await request.answer("VersioningConfiguration")
