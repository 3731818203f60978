"""Programs that speak S3 do their usual work; those that the tests' environment lacks come from `fetch_s3.sh`."""

from __future__ import annotations

import filecmp
import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import polars as pl
import pyarrow as pa
import pyarrow.dataset as ds
import pytest
from pyarrow.fs import FileSelector, S3FileSystem

from tests.peer import official
from tests.support.certificates import Authority
from tests.support.e2e import cluster, proxy
from tests.support.e2e.cluster import HOST, Cluster
from tests.support.e2e.proxy import KEYS, MB, Proxy, content, keys_of
from tests.support.e2e.uploads import data_of

pytestmark = pytest.mark.e2e

FETCHED = Path(__file__).resolve().parents[3] / ".peer/s3"
KEY, SECRET = KEYS["root"]
fetched = pytest.mark.skipif(not (FETCHED / ".complete").exists(), reason="needs `sh tests/peer/fetch_s3.sh .peer/s3`")


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with cluster.spread(tmp_path_factory.mktemp("cluster")) as found:
        yield found


@pytest.fixture(scope="module")
def endpoint(servers: Cluster) -> Iterator[Proxy]:
    with proxy.running(servers.folder / "proxy", servers.client) as found:
        yield found


def run(endpoint: Proxy, home: Path, program: str, *words: Any, **variables: str) -> str:
    """Run a program with whole credentials, so that it asks no other service for them."""
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(home),
        "LANG": "C.UTF-8",
        "AWS_ACCESS_KEY_ID": KEY,
        "AWS_SECRET_ACCESS_KEY": SECRET,
        "AWS_DEFAULT_REGION": "us-east-1",
        "AWS_ENDPOINT_URL": endpoint.url,
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_MAX_ATTEMPTS": "1",
        **variables,
    }
    command = [program if program == "sh" else FETCHED / "programs/bin" / program, *map(str, words)]
    done = subprocess.run(command, env=environment, cwd=home, capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def make_tree(folder: Path) -> None:
    for name, length in {"a b/ü+&.txt": 10, "a b/deep/empty": 0, "a-b": 3000, "large": 21 * MB}.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(data_of(length, length))


def assert_same_trees(one: Path, other: Path) -> None:
    names = [sorted(str(path.relative_to(top)) for path in top.rglob("*") if path.is_file()) for top in (one, other)]
    assert names[0] == names[1] and filecmp.cmpfiles(one, other, names[0], shallow=False)[0] == names[0]


def test_polars_and_pyarrow(endpoint: Proxy) -> None:
    """Each has an S3 library of its own, in Rust and in C++."""
    arrow = S3FileSystem(
        access_key=KEY,
        secret_key=SECRET,
        region="us-east-1",
        endpoint_override=endpoint.url,
        allow_bucket_creation=True,
    )
    options = {
        "aws_access_key_id": KEY,
        "aws_secret_access_key": SECRET,
        "aws_region": "us-east-1",
        "aws_endpoint_url": endpoint.url,
        "aws_allow_http": "true",
    }
    table = pa.table({"day": [n % 3 for n in range(3000)], "blob": [data_of(8000, n) for n in range(3000)]})
    arrow.create_dir("tables")
    ds.write_dataset(
        table, "tables/t", filesystem=arrow, format="parquet", partitioning=["day"], partitioning_flavor="hive"
    )
    frame = pl.scan_parquet("s3://tables/t/**/*.parquet", hive_partitioning=True, storage_options=options).collect()
    assert sorted(frame["blob"]) == sorted(table["blob"].to_pylist()) and frame["day"].sum() == 3000
    frame.lazy().sink_parquet("s3://tables/all.parquet", storage_options=options)
    arrow.move("tables/all.parquet", "tables/moved/all.parquet")
    assert ds.dataset("tables/moved", filesystem=arrow).to_table()["blob"].to_pylist() == frame["blob"].to_list()
    arrow.delete_dir("tables/t")
    assert [info.path for info in arrow.get_file_info(FileSelector("tables"))] == ["tables/moved"]


@pytest.mark.full
def test_boto3_over_tls(tmp_path: Path) -> None:
    """There it sends its checksum after the body. Its signature counts in place of a client certificate."""
    (tmp_path / "pki").mkdir()
    files = Authority(tmp_path / "pki").issue("node", HOST)
    tls = {**files.properties(mutual=True), "alluxio.proxy.web.hostname": HOST}
    with (
        cluster.running(tmp_path, master=tls, worker=tls) as encrypted,
        proxy.running(tmp_path / "proxy", encrypted.client, properties=tls) as endpoint,
    ):
        s3, data = endpoint.s3(authority=files.authority), data_of(3 * MB)
        s3.create_bucket(Bucket="b")
        assert s3.put_object(Bucket="b", Key="k", Body=data)["ChecksumCRC32"]
        found = s3.get_object(Bucket="b", Key="k")
        assert found["Body"].read() == data and "ContentEncoding" not in found


@fetched
def test_the_aws_command_line(endpoint: Proxy, tmp_path: Path) -> None:
    def aws(*words: Any) -> str:
        return run(endpoint, tmp_path, "aws", *words)

    make_tree(tmp_path / "tree")
    aws("s3", "mb", "s3://cli")
    aws("s3", "sync", "tree", "s3://cli/up")
    assert aws("s3", "sync", "tree", "s3://cli/up") == ""
    aws("s3", "mv", "--recursive", "s3://cli/up", "s3://cli/moved")
    assert aws("s3", "ls", "s3://cli/").split() == ["PRE", "moved/"]
    aws("s3", "cp", "--recursive", "s3://cli/moved", "back")
    assert_same_trees(tmp_path / "tree", tmp_path / "back")
    url = aws("s3", "presign", "s3://cli/moved/a-b").strip()
    assert endpoint.send("GET", url.removeprefix(endpoint.url)).body == data_of(3000, 3000)
    aws("s3", "rb", "--force", "s3://cli")
    assert " cli\n" not in aws("s3", "ls")


S3FS = """
import os, s3fs
fs = s3fs.S3FileSystem(endpoint_url=os.environ["AWS_ENDPOINT_URL"])
fs.mkdir("files")
fs.put("tree/", "files/up/", recursive=True)
fs.copy("files/up", "files/moved", recursive=True)
fs.rm("files/up", recursive=True)
fs.get("files/moved/", "back/", recursive=True)
with fs.open("files/log", "wb", block_size=5 << 20) as file:
    for n in range(1, 7):
        file.write(bytes([n]) * (n << 20))
with fs.open("files/log", "ab") as file:
    file.write(b"end")
assert fs.cat("files/log") == b"".join(bytes([n]) * (n << 20) for n in range(1, 7)) + b"end"
assert fs.cat_file("files/log", start=-3) == b"end" and fs.glob("files/**/*.txt") == ["files/moved/a b/ü+&.txt"]
fs.rm("files/moved", recursive=True)
assert fs.ls("files", refresh=True) == ["files/log"]
"""


@fetched
def test_s3fs(endpoint: Proxy, tmp_path: Path) -> None:
    make_tree(tmp_path / "tree")
    run(endpoint, tmp_path, "python", "-c", S3FS)
    assert_same_trees(tmp_path / "tree", tmp_path / "back")


@fetched
def test_duckdb(endpoint: Proxy, tmp_path: Path) -> None:
    endpoint.s3().create_bucket(Bucket="duck")
    script = f"""
        SET autoinstall_known_extensions = false;
        LOAD httpfs;
        CREATE SECRET (TYPE s3, KEY_ID '{KEY}', SECRET '{SECRET}', REGION 'us-east-1',
            ENDPOINT '{HOST}:{endpoint.port}', URL_STYLE 'path', USE_SSL false);
        COPY (SELECT i, i % 3 AS day, md5(i::text) AS hash FROM range(900000) t(i))
            TO 's3://duck/t' (FORMAT parquet, PARTITION_BY day);
        COPY (SELECT * FROM 's3://duck/t/*/*.parquet') TO 's3://duck/a b.csv';
        SELECT count(*) AS n, sum(i)::bigint AS total FROM 's3://duck/a b.csv' WHERE hash = md5(i::text);
    """
    output = run(endpoint, tmp_path, "duckdb", "-unsigned", "-json", "-c", script)  # conda-forge signs no extension
    rows = json.loads(output[output.rindex("[") :])
    assert rows == [{"n": 900_000, "total": sum(range(900_000))}]


@fetched
@pytest.mark.java
def test_hadoop_s3a(endpoint: Proxy, tmp_path: Path) -> None:
    """It signs each chunk of a body, and keeps markers for directories."""
    endpoint.s3().create_bucket(Bucket="hadoop")
    make_tree(tmp_path / "tree")
    (tmp_path / "tree/a b").rename(tmp_path / "tree/ab")  # its shell takes local names for URIs
    settings = {
        "endpoint": f"{endpoint.url}/api/v1/s3",
        "path.style.access": "true",
        "aws.credentials.provider": "org.apache.hadoop.fs.s3a.SimpleAWSCredentialsProvider",
        "access.key": KEY,
        "secret.key": SECRET,
        "multipart.size": "8M",
        "multipart.threshold": "8M",
        "attempts.maximum": "0",
    }
    options = [f"-Dfs.s3a.{name}={value}" for name, value in settings.items()] + [f"-Dhadoop.tmp.dir={tmp_path}"]

    (tmp_path / "core-site.xml").write_text("<configuration/>")

    def hadoop(*words: str) -> str:
        java = (Path(official.__file__).with_name("java.sh"), official.jars(), tmp_path, "org.apache.hadoop.fs.FsShell")
        return run(endpoint, tmp_path, "sh", *java, *options, *words, CLASS_PATH=f"{tmp_path}:{FETCHED}/s3a/*")

    hadoop("-mkdir", "-p", "s3a://hadoop/in/empty")
    hadoop("-put", "tree", "s3a://hadoop/in/")
    hadoop("-mv", "s3a://hadoop/in", "s3a://hadoop/out")
    assert hadoop("-count", "s3a://hadoop/out").split()[:3] == ["5", "4", str(21 * MB + 3010)]
    hadoop("-get", "s3a://hadoop/out/tree", "back")
    assert_same_trees(tmp_path / "tree", tmp_path / "back")
    assert content(endpoint.s3(), "hadoop", "out/tree/a-b") == data_of(3000, 3000)
    hadoop("-rm", "-r", "s3a://hadoop/out")
    assert keys_of(endpoint.s3(), "hadoop") == []
