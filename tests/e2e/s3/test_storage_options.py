"""Each library types its line of the manual, with `storage_options` from the light client.

The environment describes another S3 service, as it does for a user who also reads the bucket directly. All but polars
need `sh tests/peer/fetch_tables.sh .peer/tables all`.
"""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from pyalluxio import storage_options
from pyalluxio.wire.auth.tls import CA
from tests.support.e2e import cluster, proxy, secure
from tests.support.e2e.cluster import HOST
from tests.support.e2e.light_client import PROJECT, lay_out
from tests.support.hosts import pages
from tests.support.ports import free_port

pytestmark = [pytest.mark.e2e, pytest.mark.full]

ROOT = Path(__file__).resolve().parents[3]
TABLES = Path(os.environ.get("PYALLUXIO_PEER_TABLES") or ROOT / ".peer/tables")
# By library: what writes the numbers 1 to 3, and what prints their sum after the manual's line.
PROGRAMS = {
    "polars": (
        """import polars
frame = polars.DataFrame({"n": [1, 2, 3]})
frame.write_parquet("s3://shop/orders.parquet", storage_options=storage_options("polars"))""",
        'print(orders["n"].sum())',
    ),
    "deltalake": (
        """import deltalake, pyarrow
for numbers in ([1], [2, 3]):
    rows = pyarrow.table({"n": numbers})
    deltalake.write_deltalake("s3://shop/delta", rows, mode="append", storage_options=storage_options("deltalake"))""",
        """rows = deltalake.QueryBuilder().register("t", table).execute("select n from t").read_all()
print(sum(rows["n"].to_pylist()))""",
    ),
    "lance": (
        """import lance, pyarrow
for numbers, mode in (([1], "create"), ([2, 3], "append")):
    rows = pyarrow.table({"n": numbers})
    lance.write_dataset(rows, "s3://shop/lance", mode=mode, storage_options=storage_options("lance"))""",
        'print(sum(dataset.to_table()["n"].to_pylist()))',
    ),
    "pyiceberg": (
        """os.environ["PYICEBERG_CATALOG__SHOP__URI"] = "sqlite:///catalog.db"
os.environ["PYICEBERG_CATALOG__SHOP__WAREHOUSE"] = "s3://shop/iceberg"
import pyarrow, pyiceberg.catalog""",
        """rows = pyarrow.table({"n": [1, 2, 3]})
catalog.create_namespace("all")
catalog.create_table("all.orders", rows.schema).append(rows)
print(sum(catalog.load_table("all.orders").scan().to_arrow()["n"].to_pylist()))""",
    ),
    "webdataset": (
        """import subprocess, webdataset
for shard, numbers in enumerate(([1], [2, 3])):
    with webdataset.TarWriter("shard.tar") as writer:
        for number in numbers:
            writer.write({"__key__": str(number), "cls": number})
    command = ["aws", "s3", "cp", "--quiet", "shard.tar", f"s3://shop/shard-{shard}.tar"]
    subprocess.run(command, env=os.environ | storage_options("webdataset"), check=True)""",
        'print(sum(int(sample["cls"]) for sample in samples))',
    ),
}  # fmt: skip


class Endpoint(NamedTuple):
    """`properties` are those of a client, `key` its further arguments, and `stored` the bucket's folder."""

    properties: dict[str, str]
    key: dict[str, str]
    stored: Path


@contextlib.contextmanager
def serving(mode: str, folder: Path) -> Iterator[Endpoint]:
    with contextlib.ExitStack() as stack:
        own: dict[str, str] = {}
        if mode == "token":
            secured = stack.enter_context(secure.running(folder))
            servers, client = secured.cluster, secured.with_token(secured.token("root").secret)
            own = secured.node | secured.authority.issue("alluxio-proxy", HOST).properties()
            own |= {"alluxio.proxy.web.hostname": HOST, "alluxio.proxy.web.bind.host": HOST}
            client["alluxio.proxy.web.hostname"] = HOST
            with secured.file_system("root") as fs:  # for multipart uploads, as s3.md says
                fs.create_directory("/.alluxio_s3_api_metadata")
                fs.set_attribute("/.alluxio_s3_api_metadata", owner="alluxio-proxy", mode=0o700)
        else:
            servers = stack.enter_context(cluster.running(folder))
            client = dict(servers.client)
        started = proxy.running(folder / "proxy", servers.client, with_keys=mode == "key", properties=own)
        client["alluxio.proxy.web.port"] = str(stack.enter_context(started).port)
        (servers.ufs / "shop").mkdir()
        key = dict(zip(("access_key", "secret_key"), proxy.KEYS["root"], strict=True)) if mode == "key" else {}
        yield Endpoint(client, key, servers.ufs / "shop")


@pytest.fixture(scope="module", params=["open", "key", "token"])
def endpoint(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Endpoint]:
    with serving(request.param, tmp_path_factory.mktemp("cluster")) as found:
        yield found


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return lay_out(tmp_path_factory.mktemp("site"), PROJECT["dependencies"])


def line_of(library: str) -> str:
    blocks = pages.blocks((ROOT / "docs/operate/python-data.md").read_text())
    (text,) = (block.text for block in blocks if block.heading.startswith("Libraries that do not know"))
    (paragraph,) = (each for each in text.split("\n\n") if f'storage_options("{library}")' in each)
    return paragraph


FETCHED = pytest.mark.skipif(
    not (TABLES / ".webdataset").exists(), reason="needs `sh tests/peer/fetch_tables.sh … all`"
)


@pytest.mark.parametrize(
    "library", [pytest.param(name, marks=[] if name == "polars" else FETCHED) for name in PROGRAMS]
)
def test_the_line_of_the_manual(library: str, endpoint: Endpoint, site: Path, tmp_path: Path) -> None:
    """With one wrong or missing option, the library fails, or goes past the cache to the bucket."""
    (tmp_path / "alluxio-site.properties").write_text("".join(f"{k}={v}\n" for k, v in endpoint.properties.items()))
    elsewhere = f"http://{HOST}:{free_port()}"
    variables = {
        "PATH": f"{TABLES}/bin:{os.environ['PATH']}",
        "HOME": str(tmp_path),
        "ALLUXIO_CONF_DIR": str(tmp_path),
        **dict.fromkeys(("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"), "of-the-bucket"),
        **dict.fromkeys(("AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT"), elsewhere),
        "AWS_REGION": "eu-north-1",
        "AWS_EC2_METADATA_DISABLED": "true",
        **({"PYTHONPATH": str(site)} if library != "polars" else {}),
        **({"SSL_CERT_FILE": endpoint.properties[CA]} if CA in endpoint.properties and library != "webdataset" else {}),
    }
    before, after = PROGRAMS[library]
    start = "import functools, os, pyalluxio\n"
    start += f"storage_options = functools.partial(pyalluxio.storage_options, **{endpoint.key})"
    known = set(endpoint.stored.iterdir())
    done = subprocess.run(
        [sys.executable if library == "polars" else TABLES / "bin/python", "-P", "-"],
        input="\n".join((start, before, line_of(library), after)),
        env=variables,
        cwd=tmp_path,
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
    assert (done.returncode, done.stdout) == (0, "6\n"), done.stderr
    assert "not trusted" not in done.stderr and set(endpoint.stored.iterdir()) > known


def test_an_unknown_authority_is_reported(endpoint: Endpoint, caplog: pytest.LogCaptureFixture) -> None:
    """The libraries only say that a request has failed."""
    storage_options("lance", properties=endpoint.properties, **endpoint.key)
    assert (f"SSL_CERT_FILE={endpoint.properties.get(CA)}" in caplog.text) == (CA in endpoint.properties)
