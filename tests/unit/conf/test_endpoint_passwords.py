"""A password in the address of a storage's service reaches no client, and does not keep the address from working."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pyalluxio import ufs
from pyalluxio.client.read.direct_storage import Mount
from pyalluxio.conf import Configuration
from pyalluxio.errors import ConfigurationError
from tests.support.storage.s3_server import S3Server

ENDPOINT = "alluxio.underfs.s3.endpoint"
SECRET = "Zq7xKw"


@pytest.mark.parametrize("name", [ENDPOINT, "fs.swift.auth.url", "fs.adl.account.a.oauth2.refresh.url"])
@pytest.mark.parametrize("address", [f"https://ann:{SECRET}@s3:9000", f"https://s3:9000/?sig={SECRET}"])
def test_masters_do_not_pass_it_on(name: str, address: str) -> None:
    """Every client can ask for the cluster's properties."""
    (sent,) = (
        each for each in Configuration().with_overrides({name: address}).cluster_properties() if each.name == name
    )
    assert SECRET not in f"{sent.raw} {sent.value}" and str(sent.value).startswith("https://s3:9000")


@pytest.mark.parametrize("password", [f"a {SECRET}", f"12/{SECRET}", f'"{SECRET}@#'])
async def test_the_libraries_do_not_get_it(s3: S3Server, password: str) -> None:
    """They fail at such characters, with texts in which no pattern finds the end of the password."""
    store = ufs.open(
        f"s3://{s3.new_bucket()}", s3.options | {ENDPOINT: s3.endpoint.replace("//", f"//ann:{password}@")}
    )
    await store.write("/f", b"x")
    assert await store.read("/f", 0, 9) == b"x"
    await store.close()


def test_the_refusal_of_an_address_does_not_repeat_it() -> None:
    with pytest.raises(ConfigurationError, match=r"endpoint=127.0.0.1:1/a is not valid"):
        ufs.open("abfs://c@a.dfs.core.windows.net", {"fs.azure.abfs.endpoint": f"ann:{SECRET}@127.0.0.1:1/a"})


def test_a_client_without_the_cluster_keeps_the_address() -> None:
    """Without the whole option, it would read a stranger's bucket of the same name at Amazon."""
    point: Any = SimpleNamespace(
        ufs_uri="s3://b/", properties={ENDPOINT: "https://******@s3:9000"}, is_shared=False, is_read_only=False
    )
    assert Mount.of(point).options == {ENDPOINT: "https://s3:9000"}
