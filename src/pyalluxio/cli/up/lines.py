"""The lines that `alluxio up` prints for pasting; pure. They need neither a variable nor this package."""

from __future__ import annotations

import json
import shlex
from urllib.parse import quote

from pyalluxio.processes.up.storage import TABLES, Storage


def to_paste(storage: Storage, endpoint: str, shell: list[str]) -> dict[str, str]:
    """Return a line for each of pandas, boto3 and a shell; without a table the first is for plain Python."""
    bucket, _, prefix = storage.path[1:].partition("/")
    client = f'boto3.client("s3", endpoint_url="{endpoint}", aws_access_key_id="any", aws_secret_access_key="any")'
    below = f", Prefix={json.dumps(f'{prefix}/', ensure_ascii=not prefix.isprintable())}" if prefix else ""
    listing = f's3.list_objects_v2(Bucket="{bucket}"{below}, MaxKeys=5).get("Contents", [])'
    return {
        **_reading(storage, endpoint),
        "boto3": f'import boto3; s3 = {client}; print([one["Key"] for one in {listing}])',
        "shell": shlex.join(shell),
    }


def _reading(storage: Storage, endpoint: str) -> dict[str, str]:
    url, name = endpoint + quote(f"{storage.path}/{storage.example}"), storage.example.lower()
    if name.endswith(TABLES):
        reader = "read_parquet" if name.endswith(".parquet") else "read_csv"
        return {"pandas": f'import pandas; print(pandas.{reader}("{url}"))'}
    if not name:  # there is nothing to read yet
        url = endpoint + quote(f"/{storage.path.split('/')[1]}")
    return {"Python": f'import urllib.request; print(urllib.request.urlopen("{url}").read(100))'}
