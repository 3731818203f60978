"""Which options of a storage a backup has."""

from __future__ import annotations

import pytest

from pyalluxio.conf.table import TABLE
from pyalluxio.ufs import registry
from pyalluxio.ufs.left_out_keys import LEFT_OUT, without_keys

AZURE, AZURE_KEY = "abfs://data@team.dfs.core.windows.net/", "fs.azure.account.key.team.dfs.core.windows.net"


@pytest.mark.parametrize("uri", ["s3://data/", "gs://data/", AZURE, "hdfs://pair/"])
def test_no_credential_is_kept(uri: str) -> None:
    """Whoever may read the bucket with the backups would get it."""
    options = {each.name: "hush" for each in TABLE if each.is_credential}
    options |= dict.fromkeys((AZURE_KEY, "aws.secretKey", "fs.s3a.session.token", "fs.s3a.encryption.key"), "hush")
    options |= {"alluxio.underfs.s3.proxy.host": "ann:hush@proxy", "alluxio.underfs.s3.endpoint": "http://ann:hush@s3"}
    kept = without_keys(uri, options)
    assert "hush" not in str(kept) and kept.keys() == options.keys()
    assert kept["alluxio.underfs.s3.endpoint"] == "http://s3"


@pytest.mark.parametrize(
    ("uri", "options"),
    [
        ("s3://data/", {"alluxio.underfs.s3.region": "eu-west-1", "alluxio.underfs.s3.profile": "lab"}),
        ("s3://data/", {"fs.s3a.encryption.algorithm": "sse-kms", "fs.s3a.encryption.key": "arn:aws:kms:key/1"}),
        ("s3://data/", {"s3a.secretKey": "${team.secret}", "fs.s3a.fast.upload": "true"}),
        ("gs://data/", {"fs.gcs.credential.path": "/etc/alluxio/account.json"}),
        ("hdfs://pair/", {"dfs.namenode.kerberos.principal": "nn/_HOST@LAB", "dfs.block.access.token.enable": "true"}),
    ],
)
def test_a_storage_without_keys_of_its_own_is_restored_as_it_was(uri: str, options: dict[str, str]) -> None:
    assert without_keys(uri, options) == options


async def test_an_azure_account_still_opens() -> None:
    """The leader opens each storage also for calls that it answers by itself."""
    assert without_keys(AZURE, {AZURE_KEY: "aHVzaA=="}) == {AZURE_KEY: LEFT_OUT}
    await registry.open(AZURE, {AZURE_KEY: LEFT_OUT}).close()
