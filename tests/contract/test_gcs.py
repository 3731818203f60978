"""Google Cloud Storage by a service account, in front of an S3 server.

Its XML interface differs from S3 by some headers, which are translated here.
"""

from __future__ import annotations

import base64
import functools
import hashlib
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import replace
from pathlib import Path
from urllib.parse import parse_qsl, quote, urlencode, urlsplit

import pytest
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from tests.support.storage.contract import UfsContract, put
from tests.support.storage.gcs_account import rsa_key, write_account
from tests.support.storage.google import google
from tests.support.storage.keys_of_others import Keys, Put, check_full_placeholders, check_strange_keys
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server

from pyalluxio import ufs
from pyalluxio.conf import Configuration
from pyalluxio.errors import UfsError, UfsFileDoesNotExist
from pyalluxio.ufs import ABSENT, Condition, ConditionFailed, Ufs
from pyalluxio.ufs.gcs.gcs import GcsObjects
from pyalluxio.ufs.gcs.requests import GcsRequests
from pyalluxio.ufs.interface import UnsortedListing
from pyalluxio.ufs.objects.object_errors import NotOffered
from pyalluxio.ufs.objects.obstore_objects import PART_BYTES
from pyalluxio.wire.blocks.checksums import crc32c

__all__ = ["google"]


@pytest.fixture
def options(google: OddService, tmp_path: Path) -> dict[str, str]:
    account = write_account(tmp_path, google.endpoint)
    return {"fs.gcs.credential.path": str(account), "fs.gs.storage.root.url": google.endpoint}


async def test_a_repeated_conditional_write_has_not_lost(s3: S3Server, google: OddService, tmp_path: Path) -> None:
    """The first attempt has stored the object: a commit that is reported as lost would be made twice."""
    root, failures = f"gs://{s3.new_bucket()}", [503, 200, 503]

    def lose_reply(request: Request, answer: Answer) -> Answer:
        return answer if failures.pop() == 200 else Answer(503)

    with odd_service(google.endpoint) as odd:
        odd.change(lambda request: request.method == "PUT", lose_reply, times=len(failures))
        account = write_account(tmp_path, odd.endpoint)
        store = ufs.open(root, {"fs.gcs.credential.path": str(account), "fs.gs.storage.root.url": odd.endpoint})
        first = await store.write(f"{root}/f", b"1", condition=ABSENT)
        assert first is not None
        await store.write(f"{root}/f", b"2", condition=Condition(first.content_hash))
        with pytest.raises(ConditionFailed):
            await store.write(f"{root}/f", b"2", condition=ABSENT)
        assert not failures and await store.read(f"{root}/f", 0, 9) == b"2"


async def test_a_damaged_upload_is_noticed(s3: S3Server, google: OddService, tmp_path: Path) -> None:
    """A small object is sent again. One in parts fails, since its bytes are no longer there."""
    root, large = f"gs://{s3.new_bucket()}", bytes(PART_BYTES)
    reported = [crc32c(large), crc32c(b"other")]

    def with_crc(request: Request, answer: Answer) -> Answer:
        crc = base64.b64encode(reported.pop().to_bytes(4)).decode()
        return replace(answer, headers={**answer.headers, "x-goog-hash": f"crc32c={crc}"})

    with odd_service(google.endpoint) as odd:
        odd.serve(lambda each: each.method == "PUT", lambda each: odd.forwarded(replace(each, body=b"dane")), times=1)
        odd.change(lambda request: request.method == "HEAD" and request.path.endswith("/large"), with_crc, times=2)
        account = write_account(tmp_path, odd.endpoint)
        store = ufs.open(root, {"fs.gcs.credential.path": str(account), "fs.gs.storage.root.url": odd.endpoint})
        await store.write(f"{root}/small", b"data", condition=ABSENT)
        assert await store.read(f"{root}/small", 0, 9) == b"data"
        with pytest.raises(UfsError, match="does not have the checksum"):
            await put(store, f"{root}/large", large)
        await put(store, f"{root}/large", large)
        assert not reported


@pytest.mark.full
class TestGcsUfs(UfsContract):
    refuses = "\n"
    has_modes = False
    knows_space = False

    @pytest.fixture
    def root(self, s3: S3Server) -> str:
        return f"gs://{s3.new_bucket()}"

    @pytest.fixture
    async def store(self, root: str, options: dict[str, str]) -> AsyncIterator[Ufs]:
        store = ufs.open(root, options)
        yield store
        await store.close()


async def test_folders_of_alluxio(s3: S3Server, options: dict[str, str]) -> None:
    """Alluxio 2.9 keeps each folder by an object `folder/`: they were shown as empty files, and reappeared."""
    bucket = s3.new_bucket()
    for key in ("a/", "a/empty/", "a/b c/", "a/b c/d/", "a/no data", "b/"):
        s3.put(bucket, key, b"")
    s3.put(bucket, "a/b c/f")
    root = f"gs://{bucket}"
    store = ufs.open(root, options)
    kinds = {"b c": True, "empty": True, "no data": False}
    assert {child.name: child.is_directory for child in await store.list(f"{root}/a") or ()} == kinds
    everything = {name: status.is_directory async for name, status in store.list_recursive(f"{root}/a")}
    assert everything == {**kinds, "b c/d": True, "b c/f": False}
    assert await store.list(f"{root}/b") == []
    with pytest.raises(UfsFileDoesNotExist, match="is a directory"):
        await store.open_reader(f"{root}/b")
    await store.rename_directory(f"{root}/a", f"{root}/c")
    assert {child.name: child.is_directory for child in await store.list(f"{root}/c") or ()} == kinds
    assert await store.status(f"{root}/a") is None
    assert await store.delete_directory(f"{root}/b") is True
    assert await store.delete_directory(f"{root}/c", recursive=True) is True
    assert s3.keys(bucket) == []


async def test_a_tree_is_one_listing_from_any_key(
    s3: S3Server, options: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """A request for each folder, from its start, would make revalidations and pages after `start-after` expensive."""
    bucket = s3.new_bucket()
    s3.put_many(bucket, (f"{number}/f" for number in range(5)))
    store = ufs.open(f"gs://{bucket}", options)
    asked: list[dict[str, str]] = []
    signed = GcsRequests._signed

    def sign(self: GcsRequests, method: str, key: str, query: dict[str, str]) -> str:
        asked.append(query)
        return signed(self, method, key, query)

    async def positions() -> list[str]:
        return [at async for page in store.tree(f"gs://{bucket}", after="2/f") for at, _ in page.entries]

    monkeypatch.setattr(GcsRequests, "_signed", sign)
    assert await positions() == ["3/", "3/f", "4/", "4/f"]
    assert [query["start-after"] for query in asked] == ["2/f"]

    def refuse(*_: object) -> str:
        raise NotOffered("These credentials cannot sign URLs.")

    monkeypatch.setattr(GcsRequests, "_signed", refuse)
    with pytest.raises(UnsortedListing):
        await positions()
    assert await positions() == ["3/", "3/f", "4/", "4/f"]
    await store.close()


async def test_keys_for_the_s3_interface(s3: S3Server) -> None:
    """Both kinds of credentials have to reach the service that the mount names, and never another one."""
    bucket = s3.new_bucket()
    keys = {"fs.gcs.accessKeyId": KEY_ID, "fs.gcs.secretAccessKey": SECRET, "fs.gs.storage.root.url": s3.endpoint}
    store = ufs.open(f"gs://{bucket}", keys)
    await store.make_directory(f"gs://{bucket}/a")
    await put(store, f"gs://{bucket}/a/f", b"x")
    assert s3.keys(bucket) == ["a/", "a/f"]
    await store.close()


@pytest.mark.parametrize("check", [check_strange_keys, check_full_placeholders])
async def test_keys_of_other_programs(
    s3: S3Server, options: dict[str, str], check: Callable[[Ufs, str, Put, Keys], Awaitable[None]]
) -> None:
    bucket = s3.new_bucket()
    root = f"gs://{bucket}"
    store = ufs.open(root, options)
    await check(store, root, functools.partial(s3.put, bucket), lambda: s3.keys(bucket))
    await store.close()


def test_addresses_are_signed_with_what_they_ask_for(options: dict[str, str]) -> None:
    """No emulator checks a signature, and Google refuses an address with anything in it that was not signed."""
    conf = Configuration().with_mount_options({**options, "fs.gs.storage.root.url": "https://storage.googleapis.com"})
    requests = GcsObjects("bucket", conf)._keys
    address = urlsplit(requests._signed("GET", "a//b c", {"prefix": "d//e f+g", "delimiter": "/"}))
    assert address.path == "/bucket/a//b%20c"
    fields = dict(parse_qsl(address.query))
    assert (fields["prefix"], fields["delimiter"], address.fragment) == ("d//e f+g", "/", "")
    signature = bytes.fromhex(fields.pop("X-Goog-Signature"))
    query = urlencode(sorted(fields.items()), quote_via=quote, safe="")
    request = f"GET\n{address.path}\n{query}\nhost:storage.googleapis.com\n\nhost\nUNSIGNED-PAYLOAD"
    scope = fields["X-Goog-Credential"].partition("/")[2]
    text = f"GOOG4-RSA-SHA256\n{fields['X-Goog-Date']}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
    key = serialization.load_pem_private_key(rsa_key().encode(), None)
    assert isinstance(key, rsa.RSAPrivateKey)
    key.public_key().verify(signature, text.encode(), padding.PKCS1v15(), hashes.SHA256())
