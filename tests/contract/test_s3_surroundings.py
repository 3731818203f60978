"""What a mount of S3 takes from the environment and from the service: address, region, credentials.

Everything that is found here leads to this machine: complete credentials come from a file or the environment, and the
address is always given.
"""

from __future__ import annotations

import gc
import json
import os
import sys
import weakref
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from botocore.credentials import RefreshableCredentials
from tests.support.storage.environment import storage_environment
from tests.support.storage.odd_buckets import put
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service, s3_error
from tests.support.storage.s3_server import KEY_ID, SECRET, VARIABLE, S3Server
from tests.support.waiting import pace, until

from pyalluxio import ufs
from pyalluxio.errors import AlluxioError, ConfigurationError, UfsAccessDenied, UfsError

any_region = pytest.mark.skipif(VARIABLE in os.environ, reason="needs a service that takes any region, as moto's does")
KEYS = {"s3a.accessKeyId": KEY_ID, "s3a.secretKey": SECRET, "alluxio.underfs.s3.max.error.retry": "0"}


@pytest.fixture(autouse=True)
def surroundings(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    with storage_environment(tmp_path):
        yield
        monkeypatch.undo()  # before the machine's variables return


@pytest.fixture
def odd(s3: S3Server) -> Iterator[OddService]:
    with odd_service(s3.endpoint) as service:
        yield service


@pytest.fixture
def bucket(s3: S3Server) -> str:
    return s3.new_bucket()


@pytest.mark.parametrize("where", ["AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3", "the file"])
async def test_the_address_of_the_environment(
    odd: OddService, s3: S3Server, bucket: str, where: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """One of the libraries took the first folder of a path for the bucket, and wrote into another bucket."""
    if where == "the file":
        (tmp_path / "config").write_text(f"[default]\nendpoint_url = {odd.endpoint}\n")
    else:
        monkeypatch.setenv(where, odd.endpoint)
    other = s3.new_bucket()
    store = ufs.open(f"s3://{bucket}", KEYS)
    await put(store, f"/{other}/f", b"data")
    assert await store.read(f"/{other}/f", 0, 9) == b"data"
    assert await store.delete_file(f"/{other}/f") is True
    await put(store, f"/{other}/g", b"data")
    await store.close()
    assert (s3.keys(bucket), s3.keys(other)) == ([f"{other}/", f"{other}/g"], [])


async def test_the_address_of_a_mount_wins(
    odd: OddService, s3: S3Server, bucket: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A variable that is meant for another program must not send the files of a mount to another service."""
    monkeypatch.setenv("AWS_ENDPOINT_URL_S3", odd.endpoint)
    monkeypatch.setenv("AWS_ENDPOINT_URL", odd.endpoint)
    store = ufs.open(f"s3://{bucket}", s3.options)
    await put(store, "/f", b"data")
    assert await store.read("/f", 0, 9) == b"data"
    await store.close()
    assert (s3.keys(bucket), odd.requests) == (["f"], [])


def asks_for_bucket(request: Request) -> bool:
    return request.method == "HEAD" and request.path.count("/") == 1


def in_ireland(request: Request, answer: Answer) -> Answer:
    return Answer(answer.status, answer.body, {**answer.headers, "x-amz-bucket-region": "eu-west-1"})


@any_region
async def test_the_region_is_asked_for_until_it_is_known(
    odd: OddService, bucket: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """One 503 at the start, and every request went to us-east-1 until the next one."""
    monkeypatch.setenv("AWS_ENDPOINT_URL", odd.endpoint)
    odd.answer(asks_for_bucket, s3_error(503, "SlowDown"), times=1)
    odd.change(asks_for_bucket, in_ireland)
    store = ufs.open(f"s3://{bucket}", KEYS)
    with pytest.raises(UfsError, match="SlowDown|503"):
        await store.status("/f")
    await put(store, "/f", b"data")
    assert await store.status("/f") is not None
    await store.close()
    scopes = {
        request.headers["authorization"].split("/")[2] for request in odd.requests if not asks_for_bucket(request)
    }
    assert scopes == {"eu-west-1"}


@any_region
async def test_a_bucket_that_moves_to_another_region(
    odd: OddService, bucket: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It was deleted and made anew elsewhere: until the next restart, all requests went to the old region."""
    monkeypatch.setenv("AWS_ENDPOINT_URL", odd.endpoint)
    store = ufs.open(f"s3://{bucket}", KEYS)
    await put(store, "/f", b"data")
    odd.change(asks_for_bucket, in_ireland)

    def is_in_old_region(request: Request) -> bool:
        return "/eu-west-1/" not in request.headers["authorization"] and not asks_for_bucket(request)

    odd.answer(is_in_old_region, s3_error(400, "AuthorizationHeaderMalformed", "expecting 'eu-west-1'"))
    assert await store.read("/f", 0, 9) == b"data"
    await store.close()


@any_region
async def test_a_bucket_that_is_made_later(odd: OddService, s3: S3Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """The region of one that does not exist is unknown, and a guess would hold when it does."""
    monkeypatch.setenv("AWS_ENDPOINT_URL", odd.endpoint)
    name = f"{s3.new_bucket()}-later"
    store = ufs.open(f"s3://{name}", KEYS)
    with pytest.raises(ConfigurationError, match=f"There is no bucket {name} in S3 at {odd.endpoint}"):
        await store.status("/f")
    s3.client.create_bucket(Bucket=name)
    odd.change(asks_for_bucket, in_ireland)
    odd.requests.clear()
    await put(store, "/f", b"data")
    await store.close()
    assert "/eu-west-1/s3/" in odd.requests[-1].headers["authorization"]


async def test_credentials_are_kept_while_they_are_valid(
    s3: S3Server, bucket: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Each request asked for them again, through a thread and a lock."""
    monkeypatch.delenv("AWS_ACCESS_KEY_ID")
    monkeypatch.delenv("AWS_SECRET_ACCESS_KEY")
    expires = (datetime.now(UTC) + timedelta(hours=1)).isoformat()
    keys = {"Version": 1, "AccessKeyId": KEY_ID, "SecretAccessKey": SECRET, "Expiration": expires}
    (tmp_path / "keys").write_text(json.dumps(keys))
    program = f'{sys.executable} -c "print(open({str(tmp_path / "keys")!r}).read())"'
    (tmp_path / "config").write_text(f"[default]\ncredential_process = {program}\n")
    asked, usual = 0, RefreshableCredentials.get_frozen_credentials

    def counted(credentials: RefreshableCredentials) -> object:
        nonlocal asked
        asked += 1
        return usual(credentials)

    monkeypatch.setattr(RefreshableCredentials, "get_frozen_credentials", counted)
    store = ufs.open(f"s3://{bucket}", {"alluxio.underfs.s3.endpoint": s3.endpoint})
    await put(store, "/f", b"data")
    await store.read("/f", 0, 9)
    assert asked, "these credentials are used"
    asked = 0
    for _ in range(4):
        await pace(0.15)  # obstore asks no more than once in 0.1 s
        assert await store.read("/f", 0, 9) == b"data"
    await store.close()
    assert asked == 0


@any_region
async def test_short_lived_credentials_are_not_kept(odd: OddService, s3: S3Server, bucket: str, tmp_path: Path) -> None:
    """obstore kept all credentials for five minutes, also those that expired after one."""
    del os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]
    expires = (datetime.now(UTC) + timedelta(minutes=2)).isoformat()
    keys = {"Version": 1, "AccessKeyId": KEY_ID, "SecretAccessKey": SECRET, "Expiration": expires}
    (tmp_path / "config").write_text(f"[default]\ncredential_process = cat {tmp_path / 'keys'}\n")
    s3.put(bucket, "f")
    store = ufs.open(f"s3://{bucket}", {"alluxio.underfs.s3.endpoint": odd.endpoint})
    for token in ("first", "second"):
        (tmp_path / "keys").write_text(json.dumps(keys | {"SessionToken": token}))
        await pace(0.15)  # obstore asks no more than once in 0.1 s
        await store.read("/f", 0, 9)
        assert odd.requests[-1].headers["x-amz-security-token"] == token
    await store.close()


@any_region
@pytest.mark.parametrize(
    ("status", "code", "text"), [(400, "ExpiredToken", "expired"), (403, "AccessDenied", "denies")]
)
async def test_refused_credentials_are_read_from_their_file_again(
    odd: OddService, bucket: str, tmp_path: Path, status: int, code: str, text: str
) -> None:
    """A login tool renews the file every hour. For a HEAD, revoked keys look like a missing permission."""
    del os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]
    profile = f"[default]\naws_access_key_id = {KEY_ID}\naws_secret_access_key = {SECRET}\naws_session_token = "
    (tmp_path / "credentials").write_text(profile + "first")
    store = ufs.open(f"s3://{bucket}", {"alluxio.underfs.s3.endpoint": odd.endpoint})
    await put(store, "/f", b"data")
    odd.answer(lambda request: request.headers["x-amz-security-token"] == "first", s3_error(status, code))
    with pytest.raises(UfsAccessDenied, match=text):
        await store.status("/f")
    (tmp_path / "credentials").write_text("[half written")
    with pytest.raises(UfsAccessDenied, match=text):
        await store.status("/f")
    (tmp_path / "credentials").write_text(profile + "second")
    assert await store.status("/f") is not None
    assert await store.read("/f", 0, 9) == b"data"
    await store.close()


async def test_new_keys_leave_no_old_client_and_no_second_description(
    odd: OddService, bucket: str, tmp_path: Path
) -> None:
    """Each change of the keys parsed 7 MB again, and the error of a failed probe kept the old copy."""
    del os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]
    profile = f"[default]\naws_access_key_id = {KEY_ID}\naws_secret_access_key = {SECRET}\naws_session_token = "
    options = {"alluxio.underfs.s3.endpoint": odd.endpoint, "alluxio.underfs.s3.max.error.retry": "0"}
    store = ufs.open(f"s3://{bucket}", options)
    odd.answer(lambda request: request.headers["x-amz-security-token"] != str(number), s3_error(400, "ExpiredToken"))
    odd.answer(lambda request: ".alluxio_probe" in request.path, s3_error(500, "InternalError"), times=1)
    clients, loaders = weakref.WeakSet(), set()
    for number in range(6):
        (tmp_path / "credentials").write_text(f"{profile}{number}")
        await put(store, "/f", b"data")
        assert await store.read("/f", 0, 9) == b"data"
        if number == 0:
            with pytest.raises(UfsError):
                await store.write("/g", b"data", condition=ufs.ABSENT)
        clients.add(store._objects._connection.client)
        loaders.add(store._objects._connection.client._loader)
    await until(lambda: gc.collect() >= 0 and len(clients) == 1, what="the end of the old clients")
    assert len(loaders) == 1
    await store.close()


@any_region
async def test_a_profile_that_is_added_later_is_found(odd: OddService, bucket: str, tmp_path: Path) -> None:
    """botocore's session keeps what it has read, and a login tool may be rewriting the file."""
    del os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]
    os.environ["AWS_PROFILE"] = "late"
    store = ufs.open(f"s3://{bucket}", {"alluxio.underfs.s3.endpoint": odd.endpoint})
    with pytest.raises(AlluxioError, match="late"):
        await store.status("/f")
    (tmp_path / "credentials").write_text(f"[late]\naws_access_key_id = {KEY_ID}\naws_secret_access_key = {SECRET}")
    assert await store.status("/f") is None
    await store.close()
