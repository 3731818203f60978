"""A program that uses one table through one S3 address; it runs in the environment of `fetch_tables.sh`.

    table_writer.py FORMAT ENDPOINT BUCKET KEY_ID SECRET FOLDER

It reads a command from each line, `["append", 7]` for example, and answers with `{"result": …}` or `{"error": …}`.
A table is a set of numbers. Every command opens it anew, as a new job would, and no command is repeated here.
"""

from __future__ import annotations

import json
import os
import sys
from datetime import UTC, datetime, timedelta


class Table:
    def __init__(self, endpoint, bucket, key_id, secret, folder):
        self.endpoint, self.bucket, self.key_id, self.secret, self.folder = endpoint, bucket, key_id, secret, folder
        self.url = f"s3://{bucket}/table"
        self.options = {
            "aws_endpoint": endpoint,
            "aws_access_key_id": key_id,
            "aws_secret_access_key": secret,
            "aws_region": "us-east-1",
            "aws_allow_http": "true",
        }


class Delta(Table):
    """Commits are files of the log that are created only if they are absent; readers list the log."""

    def create(self):
        from deltalake import DeltaTable, Field, Schema

        DeltaTable.create(self.url, Schema([Field("number", "long")]), storage_options=self.options)

    def append(self, number):
        import arro3.core as arrow
        from deltalake import write_deltalake

        rows = arrow.Table.from_pydict({"number": arrow.Array([number], arrow.DataType.int64())})
        write_deltalake(self.url, rows, mode="append", storage_options=self.options)

    def numbers(self):
        from deltalake import QueryBuilder

        rows = QueryBuilder().register("t", self.opened()).execute("select number from t").read_all()
        return rows["number"].to_pylist() if rows.num_rows else []

    def compact(self):
        self.opened().optimize.compact()

    def vacuum(self):
        self.opened().vacuum(retention_hours=0, enforce_retention_duration=False, dry_run=False, full=True)

    def opened(self):
        from deltalake import DeltaTable

        return DeltaTable(self.url, storage_options=self.options)


class Iceberg(Table):
    """A catalog decides the commits; they name files that the other side has just written."""

    def catalog(self):
        from pyiceberg.catalog.sql import SqlCatalog

        properties = {
            "s3.endpoint": self.endpoint,
            "s3.access-key-id": self.key_id,
            "s3.secret-access-key": self.secret,
            "s3.region": "us-east-1",
        }
        return SqlCatalog("tests", uri=f"sqlite:///{self.folder}/catalog.db", warehouse=self.url, **properties)

    def create(self):
        import pyarrow as pa

        catalog = self.catalog()
        catalog.create_namespace("tests")
        catalog.create_table("tests.numbers", pa.schema([("number", pa.int64())]))

    def append(self, number):
        import pyarrow as pa

        self.opened().append(pa.table({"number": [number]}))

    def numbers(self):
        return self.opened().scan().to_arrow()["number"].to_pylist()

    def compact(self):
        table = self.opened()
        table.overwrite(table.scan().to_arrow())

    def vacuum(self):
        self.opened().maintenance.expire_snapshots().older_than(datetime.now(UTC)).commit()

    def opened(self):
        return self.catalog().load_table("tests.numbers")


class Lance(Table):
    """Commits are manifests that are created only if they are absent; readers list for the newest."""

    def create(self):
        import lance
        import pyarrow as pa

        lance.write_dataset(pa.schema([("number", pa.int64())]).empty_table(), self.url, storage_options=self.options)

    def append(self, number):
        import lance
        import pyarrow as pa

        lance.write_dataset(pa.table({"number": [number]}), self.url, mode="append", storage_options=self.options)

    def numbers(self):
        return self.opened().to_table()["number"].to_pylist()

    def compact(self):
        self.opened().optimize.compact_files()

    def vacuum(self):
        self.opened().cleanup_old_versions(timedelta(0), delete_unverified=True)

    def opened(self):
        import lance

        return lance.dataset(self.url, storage_options=self.options)


class Icechunk(Table):
    """A commit replaces the object of its branch only if that is still the version which it began with."""

    LENGTH = 1000

    def storage(self):
        import icechunk

        return icechunk.s3_storage(
            bucket=self.bucket,
            prefix="table",
            endpoint_url=self.endpoint,
            access_key_id=self.key_id,
            secret_access_key=self.secret,
            region="us-east-1",
            allow_http=True,
            force_path_style=True,
        )

    def create(self):
        import icechunk
        import zarr

        # Small chunks would be kept within the manifests, and leave nothing to collect.
        config = icechunk.RepositoryConfig(inline_chunk_threshold_bytes=0)
        session = icechunk.Repository.create(self.storage(), config).writable_session("main")
        zarr.create_array(session.store, name="present", shape=(self.LENGTH,), chunks=(1,), dtype="i1")
        session.commit("create")

    def append(self, number):
        import icechunk
        import zarr

        session = self.opened().writable_session("main")
        zarr.open_array(session.store, path="present")[number] = 1
        session.commit(f"add {number}", rebase_with=icechunk.ConflictDetector(), rebase_tries=20)

    def numbers(self):
        import zarr

        store = self.opened().readonly_session("main").store
        return zarr.open_array(store, path="present", mode="r")[:].nonzero()[0].tolist()

    def compact(self):
        self.opened().rewrite_manifests("compact", branch="main")

    def vacuum(self):
        repository, now = self.opened(), datetime.now(UTC)
        repository.expire_snapshots(now)
        repository.garbage_collect(now)

    def opened(self):
        import icechunk

        return icechunk.Repository.open(self.storage())


FORMATS = {"delta": Delta, "iceberg": Iceberg, "lance": Lance, "icechunk": Icechunk}


def main():
    answers = os.fdopen(os.dup(1), "w")
    os.dup2(2, 1)  # Icechunk prints its warnings
    table = FORMATS[sys.argv[1]](*sys.argv[2:])
    for line in sys.stdin:
        command, *arguments = json.loads(line)
        try:
            answer = {"result": getattr(table, command)(*arguments)}
        except Exception as error:  # each library has its own, and the test judges them
            answer = {"error": f"{type(error).__name__}: {error}"}
        print(json.dumps(answer), file=answers, flush=True)


if __name__ == "__main__":
    main()
