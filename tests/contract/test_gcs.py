"""Google Cloud Storage by a service account, in front of an S3 server.

Its XML interface differs from S3 by some headers, which are translated here.
"""

from __future__ import annotations

import base64
import functools
import hashlib
import json
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from urllib.parse import urlsplit

import jwt
import pytest
from cryptography.hazmat.primitives import serialization
from google.auth import default as default_credentials
from tests.support.certificates import Authority
from tests.support.storage.contract import UfsContract, put
from tests.support.storage.gcs_account import rsa_key, write_account
from tests.support.storage.google import google
from tests.support.storage.keys_of_others import Keys, Put, check_full_placeholders, check_strange_keys
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service, s3_error
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server

from pyalluxio import ufs
from pyalluxio.errors import StorageMisconfigured, StorageRefused, UfsError, UfsFileDoesNotExist
from pyalluxio.ufs import ABSENT, Condition, ConditionFailed, CreateOptions, Ufs
from pyalluxio.ufs.attributes import Attributes, as_xattr
from pyalluxio.ufs.gcs.requests import KMS_KEY
from pyalluxio.ufs.gcs.uploads import LIMITS
from pyalluxio.ufs.objects import tokens
from pyalluxio.ufs.patience import briefly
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
    root, large = f"gs://{s3.new_bucket()}", bytes(LIMITS.whole_bytes_max + 1)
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


async def test_a_tree_is_one_listing_from_any_key(s3: S3Server, google: OddService, options: dict[str, str]) -> None:
    """A request for each folder, from its start, would make revalidations and pages after `start-after` expensive."""
    bucket = s3.new_bucket()
    s3.put_many(bucket, (f"{number}/f" for number in range(5)))
    store = ufs.open(f"gs://{bucket}", options)
    positions = [at async for page in store.tree(f"gs://{bucket}", after="2/f") for at, _ in page.entries]
    assert positions == ["3/", "3/f", "4/", "4/f"]
    assert [request.query["start-after"] for request in google.seen(lambda one: bucket in one.path)] == ["2/f"]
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


@pytest.fixture
def odd(google: OddService, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[OddService]:
    """The service, which is also the metadata service of a machine without other credentials."""
    for name in [
        name for name in os.environ if name.startswith(("GOOGLE_", "SERVICE_ACCOUNT", "CLOUDSDK_", "NO_GCE_"))
    ]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    authority = Authority(tmp_path)
    monkeypatch.setenv("SSL_CERT_FILE", str(authority.file))
    with odd_service(google.endpoint, tls=authority.issue("service", "127.0.0.1")) as service:
        for name in ("GCE_METADATA_HOST", "GCE_METADATA_IP"):
            monkeypatch.setenv(name, urlsplit(service.endpoint).netloc)
        yield service


def is_login(request: Request) -> bool:
    return request.path.endswith("/token")


def token(text: str, lifetime_s: float = 3600) -> Answer:
    return Answer(200, json.dumps({"access_token": text, "expires_in": lifetime_s}).encode())


def federation(folder: Path, endpoint: str, **more: str) -> str:
    """Return the file that gcloud writes for a workload identity pool."""
    (folder / "jwt").write_text("of-the-pod")
    described = {
        "type": "external_account",
        "audience": "//iam.googleapis.com/projects/1/locations/global/workloadIdentityPools/p/providers/k",
        "subject_token_type": "urn:ietf:params:oauth:token-type:jwt",
        "token_url": f"{endpoint}/v1/token",
        "credential_source": {"file": str(folder / "jwt")},
    }
    (folder / "pool.json").write_text(json.dumps(described | more))
    return str(folder / "pool.json")


@pytest.mark.parametrize("kind", ["machine", "federated", "impersonating"])
async def test_credentials_that_cannot_sign(
    s3: S3Server, odd: OddService, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: str
) -> None:
    """Without the right to signBlob, renames and `rm -R` stopped at the first marker. Federation did not work."""
    endpoint = odd.endpoint.replace("http:", "https:")
    account = f"{endpoint}/v1/projects/-/serviceAccounts/a@example.com:generateAccessToken"
    more = {"service_account_impersonation_url": account} if kind == "impersonating" else {}
    if kind != "machine":
        monkeypatch.setenv("GOOGLE_APPLICATION_CREDENTIALS", federation(tmp_path, endpoint, **more))
    granted = json.dumps({"accessToken": "right", "expireTime": "2099-01-01T00:00:00Z"}).encode()
    odd.answer(is_login, token("of-the-pool" if more else "right"))
    odd.answer(lambda request: request.path.endswith(":generateAccessToken"), Answer(200, granted))
    odd.answer(lambda request: request.headers.get("authorization") != "Bearer right", s3_error(403, "AccessDenied"))
    bucket = s3.new_bucket()
    for key, content in {"a/": b"", "a/empty/": b"", "a/b c": b"x", "a//odd": b"x"}.items():
        s3.put(bucket, key, content)
    store = ufs.open(f"gs://{bucket}", {"fs.gs.storage.root.url": endpoint})
    await store.rename_directory("/a", "/b")
    assert await store.read("/b/b c", 0, 9) == b"x"
    assert await store.delete_directory("/b", recursive=True) is True
    assert s3.keys(bucket) == []
    [login] = odd.seen(is_login)
    assert login.headers.get("metadata-flavor") == "Google" or b"subject_token=of-the-pod" in login.body
    await store.close()


async def test_a_service_account_signs_its_own_token(s3: S3Server, odd: OddService, tmp_path: Path) -> None:
    """No emulator checks a token, and a firewall may allow only the storage's own address."""
    account = {"fs.gcs.credential.path": str(write_account(tmp_path, odd.endpoint))}
    store = ufs.open(f"gs://{s3.new_bucket()}", {**account, "fs.gs.storage.root.url": odd.endpoint})
    assert await store.status("/f") is None
    [bearer] = {request.headers["authorization"] for request in odd.requests}
    key: Any = serialization.load_pem_private_key(rsa_key().encode(), None).public_key()
    claims = jwt.decode(bearer.removeprefix("Bearer "), key, ["RS256"], issuer="tester@example.com")
    assert claims["scope"].endswith("/cloud-platform") and not odd.seen(is_login)


@pytest.mark.parametrize(
    ("variables", "account"),
    [
        ({"SERVICE_ACCOUNT": "other.json", "GOOGLE_APPLICATION_CREDENTIALS": "named.json"}, "named"),
        ({"GOOGLE_SERVICE_ACCOUNT": "other.json", "GOOGLE_APPLICATION_CREDENTIALS": "named.json"}, "named"),
        ({"CLOUDSDK_CONFIG": "gcloud", "GOOGLE_APPLICATION_CREDENTIALS": "named.json"}, "named"),
        ({"CLOUDSDK_CONFIG": "gcloud"}, "configured"),
        ({"SERVICE_ACCOUNT": "default", "APPDATA": "."}, "home"),
        ({"GOOGLE_BEARER_TOKEN": "other", "GOOGLE_SERVICE_ACCOUNT_KEY": "other"}, "home"),
        ({"CLOUDSDK_CONFIG": "empty", "SERVICE_ACCOUNT": "other.json"}, "machine"),
        ({"CLOUDSDK_CONFIG": "empty", "GOOGLE_SERVICE_ACCOUNT": "a@p.iam.gserviceaccount.com"}, "machine"),
        ({"CLOUDSDK_CONFIG": "empty", "GOOGLE_SERVICE_ACCOUNT": "other.json"}, "other"),
    ],
)
async def test_the_identity_is_that_of_google_auth(
    s3: S3Server,
    odd: OddService,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    variables: dict[str, str],
    account: str,
) -> None:
    """The cache would read and write with other rights than the user's own programs."""
    described = json.loads(write_account(tmp_path, odd.endpoint).read_text())
    described |= {"type": "service_account", "token_uri": f"{odd.endpoint}/token", "project_id": "p"}
    of_gcloud = "gcloud/application_default_credentials.json"
    files = {"named": "named.json", "other": "other.json", "configured": of_gcloud, "home": f".config/{of_gcloud}"}
    for name, file in files.items():
        (tmp_path / file).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / file).write_text(json.dumps(described | {"client_email": name}))
    monkeypatch.chdir(tmp_path)
    for name, text in variables.items():
        monkeypatch.setenv(name, text)
    odd.answer(is_login, token(jwt.encode({"iss": "machine"}, SECRET * 2)))
    store = ufs.open(f"gs://{s3.new_bucket()}", {"fs.gs.storage.root.url": odd.endpoint})
    assert await store.status("/f") is None
    await store.close()
    [bearer] = {request.headers["authorization"] for request in odd.requests if not is_login(request)}
    assert jwt.decode(bearer.removeprefix("Bearer "), options={"verify_signature": False})["iss"] == account
    if variables.get("CLOUDSDK_CONFIG") != "empty":  # it would look for a real metadata service
        assert default_credentials()[0].service_account_email == account


async def test_the_account_of_the_machine_can_be_ruled_out(odd: OddService, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NO_GCE_CHECK", "true")
    with pytest.raises(StorageMisconfigured, match="NO_GCE_CHECK"):
        await ufs.open("gs://bucket", {"fs.gs.storage.root.url": odd.endpoint}).status("/f")
    assert not odd.requests


async def test_tokens_are_renewed_for_both_libraries(
    s3: S3Server, odd: OddService, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A mount would fail after an hour, or with the first hiccup of the login service."""
    monkeypatch.setattr(tokens, "RETRY_S", 0)
    clock = SimpleNamespace(time=lambda: now_s)
    monkeypatch.setattr(tokens, "time", clock)
    odd.serve(is_login, lambda request: login)
    store = ufs.open(f"gs://{s3.new_bucket()}", {"fs.gs.storage.root.url": odd.endpoint})

    async def used() -> set[str]:
        odd.requests.clear()
        assert await store.status("/f") is None
        return {request.headers["authorization"] for request in odd.requests if not is_login(request)}

    now_s, login = 1, token("first")
    assert await used() == {"Bearer first"}
    now_s, login = 3500, Answer(503)
    assert await used() == {"Bearer first"}
    now_s = 3700
    with briefly(), pytest.raises(UfsError, match="no token.*503"):
        await used()
    login = token("second")
    assert await used() == {"Bearer second"}


async def test_unusable_credentials_are_named(odd: OddService, tmp_path: Path) -> None:
    """A missing file of credentials must not look like a missing object."""
    odd.answer(is_login, Answer(400, b'{"error": "invalid_grant", "error_description": "The audience is wrong."}'))
    for file, part in ((f"{tmp_path}/none", "none cannot be read"), (federation(tmp_path, odd.endpoint), "audience")):
        store = ufs.open("gs://bucket", {"fs.gcs.credential.path": file, "fs.gs.storage.root.url": odd.endpoint})
        with pytest.raises(StorageMisconfigured, match=f"{part}.*fs.gcs.credential.path"):
            await store.status("/f")


async def test_a_rename_keeps_class_and_key(s3: S3Server, odd: OddService, options: dict[str, str]) -> None:
    """A copy has the defaults of the bucket: another price, and a key that more users may use."""
    key, key_header = "projects/p/locations/l/keyRings/r/cryptoKeys/k", "x-goog-encryption-kms-key-name"
    own = {"x-goog-storage-class": "STANDARD_IA", key_header: f"{key}/cryptoKeyVersions/1"}  # a class that moto knows
    odd.change(lambda one: one.method == "HEAD", lambda _, answer: replace(answer, headers={**answer.headers, **own}))
    s3.put(bucket := s3.new_bucket(), "old")
    await ufs.open(f"gs://{bucket}", options | {"fs.gs.storage.root.url": odd.endpoint}).rename_file("/old", "/new")
    [copy] = odd.seen(lambda request: "x-goog-copy-source" in request.headers)
    assert (copy.headers["x-goog-storage-class"], copy.headers[key_header]) == ("STANDARD_IA", key)


@pytest.mark.parametrize("root", ["gs://bucket", "abfs://bucket@a.dfs.core.windows.net"])
@pytest.mark.parametrize("answer", [Answer(404), Answer(200, b"<html><body>Down</body></html>")], ids=["404", "page"])
async def test_a_load_balancer_is_not_an_empty_bucket(
    odd: OddService, options: dict[str, str], root: str, answer: Answer
) -> None:
    """A sync would drop the files of a storage whose service is only away."""
    odd.answer(bool, answer)
    azure = {
        "fs.azure.account.key.a.dfs.core.windows.net": "YQ==",
        "fs.azure.abfs.endpoint": urlsplit(odd.endpoint).netloc,
    }
    store = ufs.open(root, options | azure | {"fs.gs.storage.root.url": odd.endpoint})
    for call in (store.status, store.list):
        with pytest.raises(UfsError):
            await call("/d")


def with_kms_key(request: Request, answer: Answer) -> Answer:
    key, md5 = "own" if request.path.endswith("/log") else "default", base64.b64encode(hashlib.md5(b"old+").digest())
    more = {KMS_KEY: f"{key}/cryptoKeyVersions/1", "x-goog-hash": f"md5={md5.decode()}"}
    return replace(answer, headers={**answer.headers, **more})


@pytest.mark.parametrize("lost_replies", [0, 1])
async def test_an_append_keeps_the_key(
    s3: S3Server, odd: OddService, options: dict[str, str], lost_replies: int
) -> None:
    """The old bytes became readable without it."""
    s3.put(bucket := s3.new_bucket(), "log", b"old")
    odd.change(lambda one: one.method == "HEAD", with_kms_key)
    odd.change(lambda one: one.method == "PUT", lambda *_: Answer(503), times=lost_replies)
    store = ufs.open(f"gs://{bucket}", options | {"fs.gs.storage.root.url": odd.endpoint})
    xattr = as_xattr(Attributes({"content-type": "text/csv"}, {"team": "a"}))
    writer = await store.create("/log", CreateOptions(xattr=xattr, extended_hash=""))
    await writer.write(b"old+")
    with pytest.raises(ConditionFailed):
        await writer.close(condition=Condition("another"))
    assert await writer.close(condition=Condition(hashlib.md5(b"old").hexdigest())) == hashlib.md5(b"old+").hexdigest()
    assert {each.headers[KMS_KEY] for each in odd.seen(lambda one: one.method == "PUT")} == {"own"}
    found = s3.client.get_object(Bucket=bucket, Key="log")
    assert (found["Body"].read(), found["ContentType"], found["Metadata"]) == (b"old+", "text/csv", {"team": "a"})


async def test_with_access_keys_an_append_needs_the_default_key(s3: S3Server) -> None:
    s3.put(bucket := s3.new_bucket(), "log")
    s3.put(bucket, "usual")
    with odd_service(s3.endpoint) as odd:
        odd.change(lambda one: one.method == "HEAD", with_kms_key)
        keys = {"fs.gcs.accessKeyId": KEY_ID, "fs.gcs.secretAccessKey": SECRET}
        store = ufs.open(f"gs://{bucket}", keys | {"fs.gs.storage.root.url": odd.endpoint})
        await (await store.create("/usual", CreateOptions(extended_hash=""))).abort()
        with pytest.raises(StorageRefused, match="would drop its KMS key"):
            await store.create("/log", CreateOptions(extended_hash=""))
    assert s3.keys(bucket) == ["log", "usual"]


async def test_with_access_keys_a_rename_needs_the_default_key(s3: S3Server) -> None:
    """The copy became readable without the object's own key."""
    s3.put_many(bucket := s3.new_bucket(), ["own/log", "usual/a", "usual/b"])
    with odd_service(s3.endpoint) as odd:
        odd.change(lambda one: one.method == "HEAD", with_kms_key)
        keys = {"fs.gcs.accessKeyId": KEY_ID, "fs.gcs.secretAccessKey": SECRET}
        store = ufs.open(f"gs://{bucket}", keys | {"fs.gs.storage.root.url": odd.endpoint})
        await store.rename_directory("/usual", "/moved")
        assert len(odd.seen(lambda one: one.method == "HEAD" and ".alluxio_probe" in one.path)) == 1
        for rename, source in ((store.rename_file, "/own/log"), (store.rename_directory, "/own")):
            with pytest.raises(StorageRefused, match="would drop its KMS key"):
                await rename(source, "/new")
    assert s3.keys(bucket) == ["moved/a", "moved/b", "own/log"]
