"""Both libraries reach a bucket in its own region, at each kind of Amazon's addresses.

No such host is contacted: the proxy of the environment is a server of the test, which answers for all of them.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest
from tests.support.certificates import Authority
from tests.support.storage.environment import storage_environment
from tests.support.storage.odd_buckets import put
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service, s3_error
from tests.support.storage.s3_server import VARIABLE, S3Server

from pyalluxio import ufs
from pyalluxio.conf import Configuration
from pyalluxio.errors import ConfigurationError
from pyalluxio.ufs.s3.addresses import is_path_style, region_in
from pyalluxio.ufs.s3.connection import address_and_region, located
from pyalluxio.ufs.s3.services import service_at
from pyalluxio.ufs.s3.settings import of_s3

pytestmark = pytest.mark.skipif(VARIABLE in os.environ, reason="needs a service that checks no signature")
ENDPOINT = "alluxio.underfs.s3.endpoint"
OF_BUCKET, OF_MACHINE = "us-west-2", "us-east-2"
PRIVATE_LINK = f"bucket.vpce-1a2b-3c4d.s3.{OF_BUCKET}.vpce"


@contextmanager
def amazon(s3: S3Server, bucket: str, host: str, folder: Path) -> Iterator[OddService]:
    """Serve a bucket at `BUCKET.HOST.amazonaws.com`, and refuse another region as Amazon does."""

    def serve(request: Request) -> Answer:
        if OF_MACHINE in request.headers["host"]:
            answer = s3_error(301, "PermanentRedirect")
        elif f"/{OF_BUCKET}/" not in request.headers["authorization"]:
            answer = s3_error(400, "AuthorizationHeaderMalformed")
        else:
            headers = {**request.headers, "host": "127.0.0.1"}
            answer = odd.forwarded(replace(request, target=f"/{bucket}{request.target}", headers=headers))
        is_for_bucket = request.path == "/"
        return (
            replace(answer, headers={**answer.headers, "x-amz-bucket-region": OF_BUCKET}) if is_for_bucket else answer
        )

    authority, name = Authority(folder), f"{bucket}.{host}.amazonaws.com"
    certificate = authority.issue("amazon", name, name.replace(OF_BUCKET, OF_MACHINE))
    with storage_environment(folder), odd_service(s3.endpoint, tls=certificate) as odd:
        os.environ.update(HTTPS_PROXY=odd.endpoint, SSL_CERT_FILE=str(authority.file), AWS_REGION=OF_MACHINE)
        odd.serve(lambda _: True, serve)
        yield odd


@pytest.mark.parametrize(
    ("host", "profile", "is_endpoint", "reads_first"),
    [
        (f"s3.{OF_BUCKET}", "", False, True),
        (f"s3.{OF_BUCKET}", "", False, False),
        (f"s3-fips.{OF_BUCKET}", "use_fips_endpoint = true", False, True),
        (f"s3-fips.{OF_BUCKET}", "use_fips_endpoint = true", True, True),
        ("s3-accelerate", "s3 =\n  use_accelerate_endpoint = true", False, True),
        ("s3-accelerate", "s3 =\n  use_accelerate_endpoint = true", True, False),
        (PRIVATE_LINK, "", True, True),
    ],
)
async def test_the_region_of_the_machine_is_not_that_of_the_bucket(
    s3: S3Server, tmp_path: Path, host: str, profile: str, is_endpoint: bool, reads_first: bool
) -> None:
    """EKS sets AWS_REGION in every pod. Listings followed the redirect, and reads failed."""
    bucket, address = s3.new_bucket(), f"https://{host}.amazonaws.com"
    s3.put(bucket, "theirs", b"data")
    (tmp_path / "config").write_text(f"[default]\n{profile}\n")
    options = {ENDPOINT: address} if is_endpoint else {}
    with amazon(s3, bucket, host, tmp_path) as odd:
        store = ufs.open(f"s3://{bucket}", options)
        await (store.read("/theirs", 0, 9) if reads_first else put(store, "/theirs", b"data"))
        odd.requests.clear()
        assert await store.read("/theirs", 0, 9) == b"data"
        await put(store, "/ours", b"data")
        await store.close()
        assert [request.headers["host"] for request in odd.requests] == [f"{bucket}.{host}.amazonaws.com"] * 2
        saved_by_up = address_and_region(located(of_s3(bucket, Configuration().with_mount_options(options))))
        assert saved_by_up == (address, OF_BUCKET)


async def test_an_endpoint_in_another_region_is_named(s3: S3Server, tmp_path: Path) -> None:
    """A private endpoint must not be left for a public one, and no other region would help at this one."""
    bucket = s3.new_bucket()
    with amazon(s3, bucket, PRIVATE_LINK, tmp_path):
        address = f"https://{PRIVATE_LINK.replace(OF_BUCKET, OF_MACHINE)}.amazonaws.com"
        store = ufs.open(f"s3://{bucket}", {ENDPOINT: address})
        with pytest.raises(ConfigurationError, match=f"set {ENDPOINT} to an address in {OF_BUCKET}"):
            await store.read("/f", 0, 9)
        await store.close()


async def test_both_libraries_open_a_session_with_a_directory_bucket(s3: S3Server, tmp_path: Path) -> None:
    """Such a bucket expects the token of a session, and each library has to be told so."""
    bucket = "files--usw2-az1--x-s3"
    session = b"""<CreateSessionResult><Credentials><SessionToken>t</SessionToken><SecretAccessKey>s</SecretAccessKey>
        <AccessKeyId>k</AccessKeyId><Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></CreateSessionResult>"""
    authority = Authority(tmp_path)
    certificate = authority.issue("amazon", f"{bucket}.s3express-usw2-az1.{OF_BUCKET}.amazonaws.com")
    with storage_environment(tmp_path), odd_service(s3.endpoint, tls=certificate) as odd:
        os.environ.update(HTTPS_PROXY=odd.endpoint, SSL_CERT_FILE=str(authority.file), AWS_REGION=OF_BUCKET)
        odd.answer(lambda request: "session" in request.query, Answer(200, session))
        odd.answer(lambda _: True, Answer(200, headers={"ETag": '"1"', "Content-Length": "1"}))
        store = ufs.open(f"s3://{bucket}")
        await put(store, "/f", b"x")
        await (await store.open_reader("/f")).close()
        await store.close()
    tokens = [request.headers.get("x-amz-s3session-token") for request in odd.requests if request.path == "/f"]
    assert tokens == ["t", "t"]


@pytest.mark.parametrize(
    ("host", "is_s3", "region"),
    [
        ("s3.amazonaws.com", True, None),
        ("s3-external-1.amazonaws.com", True, None),
        ("s3-accelerate.dualstack.amazonaws.com", True, None),
        ("s3-eu-west-1.amazonaws.com:443", True, "eu-west-1"),
        ("s3-fips.dualstack.us-gov-west-1.amazonaws.com", True, "us-gov-west-1"),
        ("s3-fips-us-gov-west-1.amazonaws.com", True, "us-gov-west-1"),
        ("s3.cn-north-1.amazonaws.com.cn", True, "cn-north-1"),
        ("bucket.vpce-1a-us-east-1a.s3.us-east-1.vpce.amazonaws.com", True, "us-east-1"),
        ("s3-123.us-east-1.elb.amazonaws.com", False, None),
        ("s3-ceph-1a.elb.us-east-1.amazonaws.com", False, None),
        ("vpce-1a.vpce-svc-2b.us-east-1.vpce.amazonaws.com", False, None),
        ("s3.eu-west-1.amazonaws.com.example.org", False, None),
    ],
)
def test_what_a_host_name_says(host: str, is_s3: bool, region: str | None) -> None:
    """A service behind a load balancer was trusted with conditions that it may ignore, and got host names it lacks."""
    url = f"https://{host}"
    assert (service_at(url).decides_conditions, is_path_style(url), region_in(url)) == (is_s3, not is_s3, region)
