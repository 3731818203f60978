"""All libraries of a mount trust the same authorities and use the same proxy."""

from __future__ import annotations

import base64
import os
import secrets
from collections.abc import Iterator
from pathlib import Path

import pytest
import urllib3
from tests.support.certificates import Authority
from tests.support.storage.environment import DEAD_PROXY, storage_environment
from tests.support.storage.odd_service import OddService, odd_service
from tests.support.storage.s3_server import S3Server

from pyalluxio import ufs
from pyalluxio.errors import AlluxioError, ConfigurationError
from pyalluxio.ufs.objects.http_connections import Connections
from pyalluxio.ufs.objects.network import Network
from pyalluxio.ufs.s3.settings import ANONYMOUS


@pytest.fixture(autouse=True)
def environment(tmp_path: Path) -> Iterator[None]:
    with storage_environment(tmp_path):
        os.environ["NO_PROXY"] = "127.0.0.1"
        yield


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    return Authority(tmp_path, is_plain=True)


@pytest.fixture
def odd(s3: S3Server, authority: Authority) -> Iterator[OddService]:
    with odd_service(s3.endpoint, tls=authority.issue("storage", "127.0.0.1")) as service:
        yield service


def with_tls(odd: OddService) -> str:
    return odd.endpoint.replace("http:", "https:")


async def use_both_libraries(s3: S3Server, endpoint: str, scheme: str = "s3") -> None:
    """Read an object with obstore, and get its checksums with botocore or, from the other services, with urllib3."""
    bucket = f"b{secrets.token_hex(4)}"  # moto does not decode the dash as obstore quotes it for Google
    s3.client.create_bucket(Bucket=bucket)
    s3.client.put_object(Bucket=bucket, Key="f", Body=b"data", ACL="public-read")
    options = {"alluxio.underfs.s3.endpoint": endpoint, "alluxio.underfs.s3.max.error.retry": "0"}
    if scheme == "gs":
        options = {"fs.gs.storage.root.url": endpoint, ANONYMOUS: "true"}
    if scheme == "abfss":  # the bucket stands for the account, and its folder for the container
        s3.client.put_object(Bucket=bucket, Key="c/f", Body=b"data", ACL="public-read")
        options = {"fs.azure.abfs.endpoint": endpoint.partition("//")[2], ANONYMOUS: "true"}
        bucket = f"c@{bucket}"
    store = ufs.open(f"{scheme}://{bucket}", options)
    try:
        assert await store.checksums("/f") is not None
        assert await store.read("/f", 0, 9) == b"data"
        assert (await store.open_described("/f", 0, 4))[1] or "ALL_PROXY" in os.environ
    finally:
        await store.close()


@pytest.mark.parametrize(
    ("scheme", "setting"),
    [
        *(("s3", name) for name in ("AWS_CA_BUNDLE", "SSL_CERT_FILE", "SSL_CERT_DIR", "ca_bundle")),
        *(("gs", name) for name in ("SSL_CERT_FILE", "REQUESTS_CA_BUNDLE")),
        ("abfss", "REQUESTS_CA_BUNDLE"),
    ],
)
async def test_one_setting_is_enough_for_a_private_authority(
    s3: S3Server, odd: OddService, authority: Authority, tmp_path: Path, scheme: str, setting: str
) -> None:
    """Each library read its own variable, so half of the requests failed."""
    if setting == "ca_bundle":
        (tmp_path / "config").write_text(f"[default]\nca_bundle = {authority.file}\n")
    else:
        os.environ[setting] = str(tmp_path if setting == "SSL_CERT_DIR" else authority.file)
    await use_both_libraries(s3, with_tls(odd), scheme)


async def test_a_bundle_may_be_a_folder(s3: S3Server, odd: OddService, tmp_path: Path) -> None:
    """`requests` documents that, and hosts set its variable for other programs."""
    os.environ["REQUESTS_CA_BUNDLE"] = str(tmp_path)
    await use_both_libraries(s3, with_tls(odd), "gs")


async def test_another_authority_is_not_trusted(s3: S3Server, odd: OddService, tmp_path: Path) -> None:
    """Any server on the way could read and change the files."""
    os.environ["AWS_CA_BUNDLE"] = str(Authority(tmp_path, "other").file)
    options = {"alluxio.underfs.s3.endpoint": with_tls(odd), "alluxio.underfs.s3.max.error.retry": "0"}
    store = ufs.open(f"s3://{s3.new_bucket()}", options)
    with pytest.raises(AlluxioError, match="certificate"):
        await store.list("/")
    with pytest.raises(AlluxioError):
        await store.read("/f", 0, 9)
    with pytest.raises(AlluxioError):
        await store.open_described("/f", 0, 9)
    await store.close()
    assert not odd.requests


@pytest.mark.parametrize(("host", "is_trusted"), [("other.invalid", True), ("127.0.0.1", False)])
def test_plain_requests_verify_host_and_authority(
    s3: S3Server, authority: Authority, tmp_path: Path, host: str, is_trusted: bool
) -> None:
    """They have a TLS context of our own, and versions of urllib3 differ in what they leave to it."""
    os.environ["SSL_CERT_FILE"] = str((authority if is_trusted else Authority(tmp_path, "other")).file)
    with odd_service(s3.endpoint, tls=authority.issue("storage", host)) as odd:
        with pytest.raises(urllib3.exceptions.SSLError, match="match" if is_trusted else "issuer"):
            Connections(Network.of_environment(with_tls(odd))).request("GET", with_tls(odd), retries=False)
        assert not odd.requests


def test_no_client_takes_the_default_context_of_python() -> None:
    """It would refuse many private authorities, but only from Python 3.13 on."""
    files = Path(ufs.__file__).parents[1].rglob("*.py")
    assert [file.name for file in files if "create_default_context" in file.read_text()] == ["trust.py"]


@pytest.mark.parametrize(("content", "problem"), [(None, "cannot be read"), ("text", "is not a list of certificates")])
def test_an_unusable_bundle_is_named(tmp_path: Path, content: str | None, problem: str) -> None:
    if content is not None:
        (tmp_path / "ca.pem").write_text(content)
    with pytest.raises(ConfigurationError, match=f"AWS_CA_BUNDLE.*ca.pem, which {problem}"):
        Network.of_environment("https://127.0.0.1", aws_bundle=str(tmp_path / "ca.pem"))


@pytest.mark.parametrize("scheme", ["s3", "gs", "abfss"])
async def test_all_requests_log_in_to_the_proxy(
    s3: S3Server, odd: OddService, authority: Authority, scheme: str
) -> None:
    """Only obstore read ALL_PROXY, and urllib3 sent no password."""
    del os.environ["NO_PROXY"], os.environ["HTTPS_PROXY"]
    os.environ.update(ALL_PROXY=odd.endpoint.replace("//", "//ann:p%40ss@"), SSL_CERT_FILE=str(authority.file))
    await use_both_libraries(s3, "https://127.0.0.1:9", scheme)
    logins = {tunnel.headers.get("proxy-authorization") for tunnel in odd.tunnels}
    assert logins == {f"Basic {base64.b64encode(b'ann:p@ss').decode()}"}


@pytest.mark.parametrize("exception", ["127.0.0.0/8", "{address}", "*"])
async def test_all_requests_heed_an_exception_from_the_proxy(s3: S3Server, exception: str) -> None:
    """Only obstore knew networks, and only botocore ports."""
    os.environ.update(HTTP_PROXY=DEAD_PROXY, NO_PROXY=exception.format(address=s3.endpoint.partition("//")[2]))
    await use_both_libraries(s3, s3.endpoint)


@pytest.mark.parametrize(
    ("host", "is_direct"),
    [("corp.test", True), ("s3.corp.test", True), ("notcorp.test", False), ("10.1.2.3", True), ("[::1]:80", True)],
)
def test_which_hosts_an_exception_covers(host: str, is_direct: bool) -> None:
    os.environ["NO_PROXY"] = "*.Corp.test, 10.0.0.0/8,::1"
    assert Network.of_environment("").proxy_for(f"https://{host}/b") == (None if is_direct else DEAD_PROXY)
