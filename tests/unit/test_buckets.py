"""How mount options and properties become the settings of a bucket."""

from __future__ import annotations

import base64
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from pyalluxio import ufs
from pyalluxio.errors import ConfigurationError, InvalidArgument
from pyalluxio.ufs.azure.settings import of_azure
from pyalluxio.ufs.s3.connection import connect, located
from pyalluxio.ufs.s3.settings import S3Settings, of_s3
from tests.support.configuration import conf_of
from tests.support.storage.gcs_account import write_account

S3 = "alluxio.underfs.s3."
AZURE = "acc.dfs.core.windows.net"
OAUTH = "fs.azure.account.oauth2.client."
APPLICATION = {OAUTH + "id": "an id", OAUTH + "secret": "a secret"}


@pytest.fixture(autouse=True)
def no_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("AWS_REGION", "AWS_DEFAULT_REGION", "AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"):
        monkeypatch.delenv(name, raising=False)


def settings(**properties: str) -> S3Settings:
    return of_s3("b", conf_of({S3 + name.replace("_", "."): text for name, text in properties.items()}))


@pytest.mark.parametrize(
    ("properties", "expected"),
    [
        ({}, (None, None, None)),
        ({"endpoint": "http://minio:9000/"}, ("http://minio:9000", "us-east-1", True)),
        ({"endpoint": "minio:9000"}, ("http://minio:9000", "us-east-1", True)),
        ({"endpoint": "minio", "secure_http_enabled": "true"}, ("https://minio", "us-east-1", True)),
        ({"endpoint": "http://ceph", "disable_dns_buckets": "false"}, ("http://ceph", "us-east-1", False)),
        (
            {"endpoint": "https://s3.eu-west-1.amazonaws.com"},
            ("https://s3.eu-west-1.amazonaws.com", "eu-west-1", False),
        ),
        ({"region": "eu-north-1", "disable_dns_buckets": "true"}, (None, "eu-north-1", True)),
    ],
)
def test_where_a_bucket_is(properties: dict[str, str], expected: tuple[str | None, str | None, bool | None]) -> None:
    """A bucket that is put into the host name of a service of one's own is never found."""
    found = settings(**properties)
    assert (found.endpoint, found.region, found.is_path_style) == expected


@pytest.mark.parametrize(
    ("bucket", "properties", "expected"),
    [
        ("files", {}, "https://files.s3.eu-west-1.amazonaws.com"),
        ("files.example.com", {}, "https://s3.eu-west-1.amazonaws.com/files.example.com"),  # no certificate has it
        ("files", {"region": "cn-north-1"}, "https://files.s3.cn-north-1.amazonaws.com.cn"),
        ("files", {"disable_dns_buckets": "true"}, "https://s3.eu-west-1.amazonaws.com/files"),
        ("files", {"endpoint": "http://minio:9000"}, "http://minio:9000/files"),
        ("files", {"endpoint": "http://gateway/s3"}, "http://gateway/s3/files"),
        ("files", {"endpoint": "http://ceph", "disable_dns_buckets": "false"}, "http://files.ceph"),
        ("files", {"endpoint": "https://oss-cn-hangzhou.aliyuncs.com"}, "https://files.oss-cn-hangzhou.aliyuncs.com"),
    ],
)
def test_both_libraries_use_one_address(bucket: str, properties: dict[str, str], expected: str) -> None:
    """Where they differ, files are written into one bucket and looked for in another. Nothing is sent here."""
    found = settings(**{"region": "eu-west-1", **properties})
    keys: dict[str, Any] = {"bucket": bucket, "access_key": "an id", "secret_key": "a secret"}
    connection = connect(located(replace(found, **keys)))
    store = connection.store.config
    in_host = store["virtual_hosted_style_request"] == "true"
    assert store["endpoint_url_s3"] + ("" if in_host else f"/{bucket}") == expected
    url = connection.client.generate_presigned_url("get_object", Params={"Bucket": bucket, "Key": "f"})
    assert url.partition("?")[0] == f"{expected}/f"


def test_options_of_a_mount_win() -> None:
    """Two buckets of two owners are mounted side by side; the site file has the keys of one of them."""
    site = conf_of({"s3a.accessKeyId": "of the site", "s3a.secretKey": "secret 1"})
    own = site.with_mount_options({"aws.accessKeyId": "of the mount", "aws.secretKey": "secret 2"})
    found = of_s3("b", own)
    assert (found.access_key, found.secret_key) == ("of the mount", "secret 2")
    assert "secret 2" not in repr(found) and "of the mount" not in repr(found)


def opened(uri: str, options: dict[str, str]) -> Any:
    """Return obstore's store for a mount; nothing is sent."""
    store: Any = ufs.open(uri, options)
    return store._objects._open_store()


@pytest.mark.parametrize("scheme", ["abfs", "abfss", "wasb", "wasbs"])
def test_azure_takes_the_key_of_the_account(scheme: str) -> None:
    """Hadoop's option names the host, and people copy it from either of the two that an account has."""
    key = base64.b64encode(b"secret").decode()
    options = {"fs.azure.account.key.acc.blob.core.windows.net": key}
    store = opened(f"{scheme}://files@acc.dfs.core.windows.net/x", options)
    assert (store.config["account_name"], store.config["container_name"]) == ("acc", "files")
    assert store.credential_provider()["access_key"] == key


@pytest.mark.parametrize(
    ("host", "login", "blobs"),
    [
        ("acc.dfs.core.windows.net", "https://login.microsoftonline.com", "https://acc.blob.core.windows.net"),
        (
            "acc.blob.core.usgovcloudapi.net",
            "https://login.microsoftonline.us",
            "https://acc.blob.core.usgovcloudapi.net",
        ),
        ("acc.dfs.core.chinacloudapi.cn", "https://login.chinacloudapi.cn", "https://acc.blob.core.chinacloudapi.cn"),
    ],
)
def test_each_azure_cloud_has_its_own_addresses(host: str, login: str, blobs: str) -> None:
    """Accounts of the US Government and of China were looked for, and their keys sent, in the public cloud."""
    application = {"id": "an id", "secret": "a secret", "endpoint": f"{login}/a-tenant/oauth2/token"}
    options = {f"fs.azure.account.oauth2.client.{name}": text for name, text in application.items()}
    config = of_azure(f"abfss://files@{host}/x", conf_of({}).with_mount_options(options)).config
    assert (config["endpoint"], config["authority_host"], config["tenant_id"]) == (blobs, login, "a-tenant")
    key = base64.b64encode(b"secret").decode()
    store = opened(f"abfss://files@{host}/x", {f"fs.azure.account.key.{host}": key})
    assert (store.config["endpoint"], store.credential_provider()["access_key"]) == (blobs, key)


def test_a_transfer_may_take_longer_than_any_silence(tmp_path: Path) -> None:
    """Files of some gigabytes, and those whose reader computes in between, ended after 30 seconds."""
    endpoint = "http://127.0.0.1:9"
    account = str(write_account(tmp_path, endpoint))
    azure = {"fs.azure.account.key.a.dfs.core.windows.net": "YQ==", "fs.azure.abfs.endpoint": "127.0.0.1:9"}
    stores = [opened("abfs://files@a.dfs.core.windows.net", azure)]
    stores += [opened("gs://files", {"fs.gcs.credential.path": account, "fs.gs.storage.root.url": endpoint})]
    for store in stores:
        limits = store.client_options
        assert (limits["timeout"], limits["read_timeout"]) == ("1day", "50s")


@pytest.mark.parametrize(
    ("uri", "options", "kind", "part"),
    [
        ("s3:///x", {}, InvalidArgument, "has no bucket: write s3://bucket/folder"),
        ("abfs://files/x", {}, InvalidArgument, "has no storage account"),
        (f"abfs://c@{AZURE}", {"fs.azure.abfs.endpoint": "http://host"}, ConfigurationError, "write host:port"),
        (f"abfs://c@{AZURE}", {**APPLICATION, OAUTH + "endpoint": "a-tenant"}, ConfigurationError, "has no tenant"),
        ("s3://b", {S3 + "default.mode": "rwx"}, ConfigurationError, "write the mode in octal"),
        ("s3://b", {"s3a.secretKey": "x"}, ConfigurationError, "s3a.accessKeyId is not"),
    ],
)
def test_what_is_wrong_is_reported_before_anything_is_asked(
    uri: str, options: dict[str, str], kind: type[Exception], part: str
) -> None:
    with pytest.raises(kind, match=part):
        ufs.open(uri, options)
