"""`exec ufsTest` and its neighbours: they pass on a good storage, and say what is wrong with a bad one."""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path

import pytest

from pyalluxio.cli.storage.contract import TESTS
from pyalluxio.conf import Configuration
from pyalluxio.ufs import Condition, registry
from pyalluxio.ufs.interface import Ufs
from pyalluxio.ufs.local.local import LocalUfs
from tests.support.storage.odd_service import Matches, odd_service, s3_error
from tests.support.storage.s3_server import S3Server
from tests.unit.cli.conftest import Run


def test_a_local_folder_passes_every_test(alluxio: Run, tmp_path: Path) -> None:
    """Both names work; the storage's own files stay, and nothing is left behind."""
    place = tmp_path / "ufs"
    place.mkdir()
    (place / "own").write_text("x")
    code, out, err = alluxio("exec", "ufsTest", "--path", str(place))
    assert (code, err) == (0, ""), out
    assert out.splitlines()[-1] == f"{len(TESTS)} of {len(TESTS)} tests passed."
    code, out, _ = alluxio("runUfsTests", f"file://{place}", "--test", "renameFileTest", "--json")
    assert code == 0
    assert [(each["name"], each["problem"]) for each in json.loads(out)] == [("renameFileTest", "")]
    assert [each.name for each in place.iterdir()] == ["own"]


def test_a_bucket_with_the_options_of_a_mount(alluxio: Run, s3: S3Server) -> None:
    options = [word for name, value in s3.options.items() for word in ("--option", f"{name}={value}")]
    tests = [word for name in ("createOpenTest", "listStatusTest", "renameDirectoryTest") for word in ("--test", name)]
    bucket = s3.new_bucket()
    code, out, err = alluxio("exec", "ufsTest", "--path", f"s3://{bucket}/data", *options, *tests)
    assert (code, err) == (0, ""), out
    assert not s3.client.list_objects_v2(Bucket=bucket).get("Contents")
    # The storage of the root has its credentials in the configuration.
    root = [f"-Dalluxio.master.mount.table.root.option.{name}={value}" for name, value in s3.options.items()]
    root.append(f"-Dalluxio.master.mount.table.root.ufs=s3://{bucket}/root")
    code, out, err = alluxio("exec", "ufsTest", "--path", f"s3://{bucket}/root", "--test", "createOpenTest", *root)
    assert (code, err) == (0, ""), out


@pytest.mark.parametrize(
    ("is_denied", "permission"),
    [
        (lambda request: "list-type" in request.query, "s3:ListBucket"),
        (lambda request: request.method == "GET" and request.path.endswith("/new"), "s3:GetObject"),
        (lambda request: request.method == "PUT", "s3:PutObject"),
        (lambda request: request.method == "PUT" and request.body, "s3:PutObject"),
        (lambda request: request.method in ("DELETE", "POST"), "s3:DeleteObject"),
    ],
)
def test_the_missing_permission_is_named(alluxio: Run, s3: S3Server, is_denied: Matches, permission: str) -> None:
    """The service only answers AccessDenied, and the bucket's owner asks what to allow."""
    with odd_service(s3.endpoint) as odd:
        odd.answer(is_denied, s3_error(403, "AccessDenied"))
        options = s3.options | {"alluxio.underfs.s3.endpoint": odd.endpoint}
        words = [f"--option={name}={value}" for name, value in options.items()]
        code, out, err = alluxio("exec", "ufsTest", f"s3://{s3.new_bucket()}", "--test", "renameFileTest", *words)
    assert code == 1 and f"allow {permission} in" in out + err


class Forgetful(LocalUfs):
    """A storage whose renames only create the new name, as of some gateways."""

    async def rename_file(self, source: str, target: str, *, condition: Condition | None = None) -> None:
        await (await self.create(target)).close()


def open_forgetful(uri: str, options: Mapping[str, str], conf: Configuration | None) -> Ufs:
    return Forgetful(uri)


def test_a_bad_storage_is_named_with_what_it_did(alluxio: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Alluxio persists by renaming: on such a storage every file would be lost."""
    monkeypatch.setitem(registry._factories, "forgetful", open_forgetful)
    code, out, _ = alluxio("exec", "ufsTest", "--path", f"forgetful://{tmp_path}")
    assert code == 1
    failed = [line for line in out.splitlines() if line.startswith("[FAILED]")]
    assert failed == ["[FAILED] renameFileTest: The content: expected b'0123456789', found b''."]
    assert out.splitlines()[-1] == f"{len(TESTS) - 1} of {len(TESTS)} tests passed."


def test_whether_a_folder_can_be_mounted(alluxio: Run, tmp_path: Path) -> None:
    (tmp_path / "file").write_text("x")
    code, out, _ = alluxio("exec", "hdfsMountTest", "--path", str(tmp_path))
    assert (code, out.splitlines()[-1]) == (0, "6 of 6 tests passed.")
    code, out, _ = alluxio("runHdfsMountTests", "--readonly", "--shared", str(tmp_path))
    assert (code, out.splitlines()[-1]) == (0, "1 of 1 tests passed.")
    for place, why in (("none", "does not exist"), ("file", "is a file")):
        code, out, _ = alluxio("exec", "hdfsMountTest", "--path", f"{tmp_path}/{place}")
        assert code == 1
        assert why in out and "0 of 1 tests passed." in out


def test_the_speed_of_a_storage(alluxio: Run, tmp_path: Path) -> None:
    code, out, err = alluxio(
        "exec", "ufsIOTest", "--path", str(tmp_path), "--io-size", "5MB", "--threads", "2", "--json"
    )
    assert code == 0, err
    result = json.loads(out)
    assert (result["threads"], result["bytes"]) == (2, 2 * 5 << 20)
    assert min(result["writtenBytesPerSecond"], result["readBytesPerSecond"]) > 0
    assert not [each for each in tmp_path.iterdir() if each.name.startswith("alluxio-test")]


@pytest.mark.parametrize(
    ("words", "why"),
    [
        (("ufsTest", "--path", "/x", "--test", "nope"), "Unknown test nope; choose from createOpenTest"),
        (("ufsTest",), "Expected the URI of one folder"),
        (("ufsTest", "--path", "what://x"), "the scheme what:// is unknown"),
        (("ufsIOTest", "--path", "/x", "--io-size", "0"), "--io-size must be 1 byte or more"),
    ],
)
def test_bad_input(alluxio: Run, words: tuple[str, ...], why: str) -> None:
    code, _, err = alluxio("exec", *words)
    assert code == 1
    assert why in err
