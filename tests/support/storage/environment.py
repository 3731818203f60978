"""An environment for the libraries of object stores in which nothing leads away from this machine."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from unittest import mock

from pyalluxio.ufs.s3 import connection
from tests.support.storage.s3_server import KEY_ID, SECRET

DEAD_PROXY = "http://127.0.0.1:9"


@contextmanager
def storage_environment(folder: Path) -> Iterator[None]:
    """Set complete credentials, Amazon's files `config` and `credentials` in `folder`, and a dead proxy for TLS.

    The machine's own settings are removed. Changes to `os.environ` are undone at the end.
    """
    of_storages = ("AWS_", "AZURE_", "GOOGLE_", "CLOUDSDK_", "SSL_CERT_", "REQUESTS_")
    variables = {
        name: text
        for name, text in os.environ.items()
        if not name.startswith(of_storages) and not name.upper().endswith("_PROXY")
    }
    variables |= {
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_ACCESS_KEY_ID": KEY_ID,
        "AWS_SECRET_ACCESS_KEY": SECRET,
        "AWS_CONFIG_FILE": str(folder / "config"),
        "AWS_SHARED_CREDENTIALS_FILE": str(folder / "credentials"),
        "HTTPS_PROXY": DEAD_PROXY,
    }
    connection._session.cache_clear()
    try:
        with mock.patch.dict(os.environ, variables, clear=True):
            yield
    finally:
        connection._session.cache_clear()
