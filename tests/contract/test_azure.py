"""Azure by a real server, Azurite, and by a small one in front of it for what Azurite does not do."""

from __future__ import annotations

import asyncio
import base64
import functools
import hashlib
import json
import os
import random
import threading
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from urllib.parse import unquote

import pytest
from tests.support.slow_line import slow_line
from tests.support.storage.azure_server import HOST, KEY, AzureServer
from tests.support.storage.contract import UfsContract, put
from tests.support.storage.keys_of_others import Keys, Put, check_full_placeholders, check_strange_keys
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service
from tests.support.waiting import pace, until

from pyalluxio import ufs
from pyalluxio.conf import Configuration
from pyalluxio.errors import (
    DirectoryNotEmpty,
    ObjectArchived,
    StorageRefused,
    UfsAccessDenied,
    UfsError,
    UfsFileDoesNotExist,
)
from pyalluxio.ufs import ABSENT, ConditionFailed, Ufs
from pyalluxio.ufs.attributes import Attributes, as_xattr
from pyalluxio.ufs.azure import uploads
from pyalluxio.ufs.azure.azure import AzureObjects
from pyalluxio.ufs.azure.settings import of_azure
from pyalluxio.ufs.interface import CreateOptions
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.ufs.objects.parted_writer import PART_BYTES

OK = 200
pytestmark = pytest.mark.azure


class TestAzureUfs(UfsContract):
    refuses = "\n"
    has_modes = False
    knows_space = False

    @pytest.fixture
    def root(self, azure: AzureServer) -> str:
        return f"abfs://{azure.new_container()}@{HOST}"

    @pytest.fixture
    async def store(self, root: str, azure: AzureServer) -> AsyncIterator[Ufs]:
        store = ufs.open(root, azure.options_at(azure.endpoint))
        yield store
        await store.close()


@pytest.fixture
def odd(azure: AzureServer) -> Iterator[OddService]:
    with odd_service(azure.endpoint) as service:
        yield service


@pytest.fixture
def container(azure: AzureServer) -> str:
    return azure.new_container()


def is_look(request: Request) -> bool:
    return request.method == "HEAD" and request.path.endswith("/new")


def copy_is(state: str) -> Mapping[str, str]:
    return {"x-ms-copy-status": state, "x-ms-copy-progress": "0/5", "x-ms-copy-id": "1"}


async def test_a_file_stays_until_its_copy_is_complete(azure: AzureServer, odd: OddService, container: str) -> None:
    """A large file is copied after the answer: its source was deleted at once, and an empty file was left."""
    root = f"abfs://{container}@{HOST}"
    store = ufs.open(root, azure.options_at(odd.endpoint))
    await put(store, f"{root}/old", b"bytes")
    there: list[list[str]] = []

    def pending(request: Request, answer: Answer) -> Answer:
        if answer.status != OK:
            return answer  # there is no target yet
        there.append(azure.keys(container))
        return replace(answer, headers={**answer.headers, **copy_is("pending" if len(there) < 3 else "success")})

    odd.change(is_look, pending)
    await store.rename_file(f"{root}/old", f"{root}/new")
    assert there == [["new", "old"]] * 4, "three for the copy's state, and one for its hash"
    assert azure.keys(container) == ["new"]


@pytest.mark.parametrize(("state", "reason"), [("failed", "it as failed"), ("pending", "no progress for 0.2 s")])
async def test_a_failed_copy_leaves_the_source(
    azure: AzureServer, odd: OddService, container: str, state: str, reason: str
) -> None:
    """The only complete file would be deleted, and its empty copy be taken for it."""
    root = f"abfs://{container}@{HOST}"
    settings = of_azure(root, Configuration().with_mount_options(azure.options_at(odd.endpoint)))
    store = ObjectUfs(root, AzureObjects(settings, copy_silence_s=0.2))
    await put(store, f"{root}/old", b"bytes")
    odd.change(
        is_look,
        lambda _, answer: replace(answer, headers={**answer.headers, **copy_is(state)}),
    )
    with pytest.raises(UfsError, match=reason):
        await store.rename_file(f"{root}/old", f"{root}/new")
    assert azure.keys(container) == ["old"]
    assert len(odd.seen(lambda request: request.query.get("comp") == "copy")) == (state == "pending")


async def test_a_rename_keeps_the_tier(azure: AzureServer, odd: OddService, container: str) -> None:
    """Cool blobs became hot, and the read of an archived one was repeated for minutes."""
    root = f"abfs://{container}@{HOST}"
    store = ufs.open(root, azure.options_at(odd.endpoint))
    for tier in ("Cool", "Archive"):
        azure.put(container, f"d/{tier}")
        azure.ask("PUT", f"{container}/d/{tier}", headers={"x-ms-access-tier": tier}, comp="tier")
    with pytest.raises(ObjectArchived):
        await store.read(f"{root}/d/Archive", 0, 1)
    with pytest.raises(ObjectArchived, match="d/Archive is archived.*Nothing was renamed"):
        await store.rename_directory(f"{root}/d", f"{root}/e")
    await store.rename_file(f"{root}/d/Cool", f"{root}/new")
    assert azure.keys(container) == ["d/Archive", "new"]
    copies = odd.seen(lambda request: "x-ms-copy-source" in request.headers)
    assert {request.headers["x-ms-access-tier"] for request in copies} == {"Cool"}


async def test_a_rename_needs_the_default_scope(azure: AzureServer, odd: OddService, container: str) -> None:
    """The copy became readable without the key of the blob's own encryption scope."""

    def with_scope(request: Request, answer: Answer) -> Answer:
        scope = "own" if request.path.endswith("/secret") else "default"
        return replace(answer, headers={**answer.headers, uploads.SCOPE: scope})

    root = f"abfs://{container}@{HOST}"
    store = ufs.open(root, azure.options_at(odd.endpoint))
    odd.change(lambda request: request.method == "HEAD", with_scope)
    for key in ("secret", "usual"):
        azure.put(container, key)
    await store.rename_file(f"{root}/usual", f"{root}/moved")
    with pytest.raises(StorageRefused, match="encryption scope own"):
        await store.rename_file(f"{root}/secret", f"{root}/new")
    assert azure.keys(container) == ["moved", "secret"]


@pytest.fixture
def without_key(odd: OddService, monkeypatch: pytest.MonkeyPatch) -> dict[str, str]:
    """The options of a mount that takes its credentials from variables that the test sets."""
    for name in [name for name in os.environ if name.startswith(("AZURE_", "IDENTITY_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("AZURE_MSI_ENDPOINT", f"{odd.endpoint}/machine/token")  # never the machine's own
    monkeypatch.setenv("AZURE_AUTHORITY_HOST", f"{odd.endpoint}/")
    return {"fs.azure.abfs.endpoint": odd.endpoint.partition("://")[2]}


HADOOP = {"hdi_isfolder": "true"}


async def test_folders_of_other_programs(azure: AzureServer, container: str) -> None:
    """Hadoop's driver and others keep folders by empty blobs: they were shown as empty files, and reappeared."""
    root = f"abfs://{container}@{HOST}"
    store = ufs.open(root, azure.options_at(azure.endpoint))
    for key, metadata in {"a": HADOOP, "a/empty": HADOOP, "a/slash/": {}, "b/": {}, "a/no data": {}}.items():
        azure.put(container, key, b"", metadata)
    azure.put(container, "a/f")
    kinds = {"empty": True, "f": False, "no data": False, "slash": True}
    assert {child.name: child.is_directory for child in await store.list(f"{root}/a") or ()} == kinds
    assert {name: status.is_directory async for name, status in store.list_recursive(f"{root}/a")} == kinds
    for folder in ("a", "a/empty", "a/slash", "b"):
        found = await store.status(f"{root}/{folder}")
        assert found is not None and found.is_directory, folder
        with pytest.raises(UfsFileDoesNotExist, match="is a directory"):
            await store.open_reader(f"{root}/{folder}")
    assert await store.list(f"{root}/b") == []
    await store.rename_directory(f"{root}/a", f"{root}/c")
    assert {child.name: child.is_directory for child in await store.list(f"{root}/c") or ()} == kinds
    assert await store.status(f"{root}/a") is None
    assert await store.delete_directory(f"{root}/b") is True
    assert await store.delete_directory(f"{root}/c", recursive=True) is True
    assert azure.keys(container) == []


def hierarchical(azure: AzureServer, odd: OddService, container: str) -> None:
    """Let folders be real: the service says so, and deletes none that has something in it."""

    def described(request: Request, answer: Answer) -> Answer:
        is_folder = any(name.lower() == "x-ms-meta-hdi_isfolder" for name in answer.headers)
        kind = {"x-ms-resource-type": "directory" if is_folder else "file"}
        return replace(answer, headers={**answer.headers, **kind}) if answer.status == OK else answer

    def deleted(request: Request) -> Answer:
        key = unquote(request.path).partition(f"/{container}/")[2]
        if any(other.startswith(f"{key}/") for other in azure.keys(container)):
            return Answer(409, headers={"x-ms-error-code": "DirectoryIsNotEmpty"})
        return odd.forwarded(request)

    odd.change(lambda request: request.method == "HEAD", described)
    odd.serve(lambda request: request.method == "DELETE", deleted)


@pytest.mark.parametrize("has_key", [True, False], ids=["key", "SAS"])
async def test_real_folders_go_after_their_content(
    azure: AzureServer,
    odd: OddService,
    container: str,
    without_key: dict[str, str],
    monkeypatch: pytest.MonkeyPatch,
    has_key: bool,
) -> None:
    """With hierarchical namespaces, `rm -R` deleted the files and then failed at the folders."""
    hierarchical(azure, odd, container)
    root = f"abfs://{container}@{HOST}"
    monkeypatch.setenv("AZURE_STORAGE_SAS_TOKEN", f"?{azure.sas(container)}")
    store = ufs.open(root, azure.options_at(odd.endpoint) if has_key else without_key)
    for folder in ("a", "a/b", "a/b/c", "a/empty"):
        azure.put(container, folder, b"", HADOOP)
    for file in ("a/f", "a/b/f", "a/b/c/f"):
        azure.put(container, file)
    with pytest.raises(DirectoryNotEmpty):
        await store.delete_directory(f"{root}/a")
    await store.rename_directory(f"{root}/a", f"{root}/new")
    assert await store.status(f"{root}/a") is None
    assert await store.delete_directory(f"{root}/a", recursive=True) is False
    names = {name async for name, status in store.list_recursive(f"{root}/new") if status.is_directory}
    assert names == {"b", "b/c", "empty"}
    azure.put(container, "new/b", b"", HADOOP)
    azure.put(container, "new", b"", HADOOP)
    assert await store.delete_directory(f"{root}/new", recursive=True) is True
    assert azure.keys(container) == []


APPLICATION = {"AZURE_CLIENT_ID": "an id", "AZURE_TENANT_ID": "tenant"}


@pytest.mark.parametrize(
    ("variables", "sent"),
    [
        (None, "client_secret=a+secret"),
        (APPLICATION | {"AZURE_CLIENT_SECRET": "another"}, "client_secret=another"),
        (APPLICATION | {"AZURE_FEDERATED_TOKEN_FILE": "jwt"}, "client_assertion=of-the-pod"),
        ({"AZURE_CLIENT_ID": "assigned"}, "client_id=assigned"),
        ({"AZURE_TOKEN": "of DevOps", "AZURE_ACCESS_KEY": KEY, "AZURE_SAS_TOKEN": "sig=1"}, "/machine/token"),
        ({"AZURE_OBJECT_ID": "of a group", "AZURE_CLIENT_ID": "assigned"}, "client_id=assigned"),
        ({"AZURE_CLIENT_ID": "general", "AZURE_STORAGE_CLIENT_ID": "assigned"}, "client_id=assigned"),
    ],
    ids=[
        "options",
        "application",
        "workload identity",
        "managed identity",
        "secrets of other services",
        "an unrelated object",
        "an identity for storage",
    ],
)
async def test_an_identity_may_ask_for_every_name(
    odd: OddService,
    without_key: dict[str, str],
    monkeypatch: pytest.MonkeyPatch,
    tmp_path: Path,
    variables: dict[str, str] | None,
    sent: str,
) -> None:
    """Its token has to reach all requests: one that is signed in another way is refused for a name with a blank."""
    (tmp_path / "jwt").write_text("of-the-pod")
    monkeypatch.chdir(tmp_path)
    # A user's own application must not get the servers' key.
    for name, text in (variables or {"AZURE_STORAGE_ACCOUNT_KEY": KEY}).items():
        monkeypatch.setenv(name, text)
    token = {
        "access_token": "a token",
        "expires_in": 3600,
        "expires_on": str(int(time.time()) + 3600),
        "token_type": "Bearer",
    }
    odd.answer(lambda request: request.path.endswith("/token"), Answer(200, json.dumps(token).encode()))
    odd.answer(lambda request: request.headers.get("authorization") != "Bearer a token", Answer(403))
    odd.answer(lambda request: request.method == "HEAD", Answer(404))
    odd.answer(lambda _: True, Answer(200, b"<EnumerationResults><Blobs/><NextMarker/></EnumerationResults>"))
    application = {"id": "an id", "secret": "a secret", "endpoint": f"{odd.endpoint}/tenant/oauth2/token"}
    options = {f"fs.azure.account.oauth2.client.{name}": text for name, text in application.items()}
    store = ufs.open(f"abfs://files@{HOST}", without_key | ({} if variables else options))
    assert await store.status("/a name") is None
    assert await store.status("/another name") is None
    [login] = odd.seen(lambda request: request.path.endswith("/token"))
    assert sent in login.target + login.body.decode()
    assert {request.headers["authorization"] for request in odd.seen(lambda request: request.method == "HEAD")} == {
        "Bearer a token"
    }


@pytest.mark.parametrize("source", ["token", "az", "fabric", "app service"])
async def test_further_sources_of_tokens(
    odd: OddService, without_key: dict[str, str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path, source: str
) -> None:
    """Mounts of 0.3 had these from obstore."""
    claims = base64.urlsafe_b64encode(b'{"exp": 4070908800}').decode().rstrip("=")
    token = f"header.{claims}.signature"
    reply = json.dumps({"accessToken": token, "expiresOn": "2099-01-01 00:00:00.000000"})
    (tmp_path / "az").write_text(f"#!/bin/sh\necho '{reply}'\n")
    (tmp_path / "az").chmod(0o700)
    fabric = {f"AZURE_FABRIC_{name}": "fabric" for name in ("WORKLOAD_HOST", "SESSION_TOKEN", "CLUSTER_IDENTIFIER")}
    variables = {
        "token": {"AZURE_STORAGE_TOKEN": token},
        "az": {"AZURE_USE_AZURE_CLI": "true", "PATH": str(tmp_path)},
        "fabric": fabric | {"AZURE_FABRIC_TOKEN_SERVICE_URL": f"{odd.endpoint}/login"},
        "app service": {"IDENTITY_ENDPOINT": f"{odd.endpoint}/app", "IDENTITY_HEADER": "app"},
    }
    for name, text in variables[source].items():
        monkeypatch.setenv(name, text)
    of_app = Answer(200, json.dumps({"access_token": token, "expires_on": "4070908800"}).encode())
    odd.answer(lambda request: request.path == "/app" and request.headers["x-identity-header"] == "app", of_app)
    odd.answer(lambda request: request.headers.get("x-ms-partner-token") == "fabric", Answer(200, token.encode()))
    odd.answer(lambda request: request.headers.get("authorization") != f"Bearer {token}", Answer(403))
    odd.answer(lambda request: request.method == "HEAD", Answer(404))
    odd.answer(bool, Answer(200, b"<EnumerationResults/>"))
    assert await ufs.open(f"abfs://files@{HOST}", without_key).status("/f") is None


async def test_a_cancelled_deletion_is_not_repeated(
    azure: AzureServer, odd: OddService, container: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its thread went on, and deleted the version that was written next."""
    monkeypatch.setattr("pyalluxio.ufs.azure.requests.CONNECTIONS_MAX", 1)
    store, is_replaced = ufs.open(f"abfs://{container}@{HOST}", azure.options_at(odd.endpoint)), threading.Event()

    def fail_late(request: Request) -> Answer:
        is_replaced.wait(60)
        return Answer(503)

    odd.serve(lambda request: request.method == "DELETE", fail_late, times=1)
    azure.put(container, "f", b"old")
    deleting = asyncio.create_task(store.delete_file("/f"))
    await until(lambda: odd.seen(lambda request: request.method == "DELETE"), what="the first attempt")
    deleting.cancel()
    await asyncio.wait([deleting])
    azure.put(container, "f", b"newer")
    is_replaced.set()
    await store.list("/")  # waits for the only thread
    assert await store.read("/f", 0, 9) == b"newer"


async def test_only_the_copied_version_is_deleted(azure: AzureServer, odd: OddService, container: str) -> None:
    """Between a look at a blob and its deletion another program may replace it: only a condition has no such gap."""
    root = f"abfs://{container}@{HOST}"
    store = ufs.open(root, azure.options_at(odd.endpoint))
    await put(store, f"{root}/a b", b"old")

    def deleted(request: Request) -> Answer:
        azure.put(container, "a b", b"new")
        return odd.forwarded(request)

    odd.serve(lambda request: request.method == "DELETE" and "if-match" in request.headers, deleted, times=1)
    await store.rename_file(f"{root}/a b", f"{root}/new")
    assert await store.read(f"{root}/new", 0, 9) == b"new"
    assert azure.keys(container) == ["new"]
    assert len(odd.seen(lambda request: request.method == "DELETE")) == 2


async def test_a_copy_waits_for_one_that_was_interrupted(azure: AzureServer, odd: OddService, container: str) -> None:
    """A master that dies during a rename leaves a copy behind; the next one could not repeat it."""
    root = f"abfs://{container}@{HOST}"
    store = ufs.open(root, azure.options_at(odd.endpoint))
    await put(store, f"{root}/old", b"bytes")
    refusal = b"<?xml version='1.0'?><Error><Code>PendingCopyOperation</Code><Message>Busy</Message></Error>"
    odd.answer(lambda request: "x-ms-copy-source" in request.headers, Answer(409, refusal), times=1)
    await store.rename_file(f"{root}/old", f"{root}/new")
    assert azure.keys(container) == ["new"]


async def test_a_copy_of_an_earlier_version_is_another_file(azure: AzureServer, container: str) -> None:
    """Such a backup names its source. A rename onto it took it for its own copy, and deleted the only new version."""
    root = f"abfs://{container}@{HOST}"
    store = ufs.open(root, azure.options_at(azure.endpoint))
    assert isinstance(store, ObjectUfs)
    azure.put(container, "f", b"old")
    await store.rename_file("/f", "/backup")
    azure.put(container, "f", b"new")
    found = await store.object_to_move("/f", "/backup", may_be_directory=False)
    with pytest.raises(ConditionFailed):
        await store.move_object(found, "/backup", ABSENT, lambda old, new: None)
    assert [await store.read(path, 0, 9) for path in ("/f", "/backup")] == [b"new", b"old"]


async def test_a_sas_for_reading(
    azure: AzureServer, container: str, without_key: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The manual names these two permissions. A write has to say that one is missing, without showing the SAS."""
    monkeypatch.setenv("AZURE_STORAGE_SAS_TOKEN", azure.sas(container, "rl"))
    azure.put(container, "d/f")
    store = ufs.open(f"abfs://{container}@{HOST}", without_key)
    assert [name async for name, _ in store.list_recursive("/")] == ["d", "d/f"]
    assert await store.read("/d/f", 0, 9) == b"x"
    for change in (lambda: store.write("/g", b"x"), lambda: store.delete_directory("/d", recursive=True)):
        with pytest.raises(UfsAccessDenied, match="AuthorizationPermissionMismatch") as caught:
            await change()
        assert "sig=" not in str(caught.value)


@pytest.mark.parametrize("variable", ["AZURE_STORAGE_ACCOUNT_KEY", "AZURE_STORAGE_SAS_TOKEN"])
async def test_credentials_of_the_environment(
    azure: AzureServer,
    odd: OddService,
    container: str,
    without_key: dict[str, str],
    monkeypatch: pytest.MonkeyPatch,
    variable: str,
) -> None:
    """Unlike a key in an option, they gave no checksums, no conditional deletions, and no keys that are not paths."""
    monkeypatch.setenv(variable, KEY if variable.endswith("KEY") else azure.sas(container))
    root = f"abfs://{container}@{HOST}"
    store = ufs.open(root, without_key)
    azure.put(container, "a", b"", HADOOP)
    azure.put(container, "a/slash/", b"")
    await put(store, f"{root}/a/a file", b"bytes")
    await store.rename_directory(f"{root}/a", f"{root}/b")
    marker = ".directory.alluxio.0x0000000000000000.tmp"
    assert azure.keys(container) == [f"b/{marker}", "b/a file", f"b/slash/{marker}"]
    assert await store.status(f"{root}/no file") is None
    assert await store.delete_directory(f"{root}/b", recursive=True) is True
    assert azure.keys(container) == []
    uploads_seen = odd.seen(lambda request: request.method == "PUT" and request.body)
    assert {"content-md5" in request.headers for request in uploads_seen} == {True}
    assert odd.seen(lambda request: request.method == "DELETE" and "if-match" in request.headers)
    await check_strange_keys(store, root, functools.partial(azure.put, container), lambda: azure.keys(container))


async def test_all_requests_take_the_proxy(
    azure: AzureServer, odd: OddService, container: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Where the cloud is reached by a proxy only, a request past it fails after a long silence."""
    for name in ("no_proxy", "NO_PROXY", "HTTP_PROXY"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("http_proxy", odd.endpoint)
    nobody = "127.0.0.2:9"

    def forwarded(request: Request) -> Answer:
        target = request.target.removeprefix(f"http://{nobody}")
        return odd.forwarded(replace(request, target=target, headers={**request.headers, "host": "127.0.0.1"}))

    odd.serve(lambda _: True, forwarded)
    root = f"abfs://{container}@{HOST}"
    store = ufs.open(root, azure.options_at(f"http://{nobody}"))
    await put(store, f"{root}/old", b"bytes")
    await store.rename_file(f"{root}/old", f"{root}/new")
    assert await store.status(f"{root}/old") is None
    assert {request.target.startswith(f"http://{nobody}/") for request in odd.requests} == {True}


async def test_a_large_file_goes_up_in_parts(azure: AzureServer, container: str) -> None:
    """One request for a file of some gigabytes would need as much memory."""
    root = f"abfs://{container}@{HOST}"
    store = ufs.open(root, azure.options_at(azure.endpoint))
    data = bytes(range(256)) * (2 * PART_BYTES // 256) + b"the rest"
    await put(store, f"{root}/old", data)
    await store.rename_file(f"{root}/old", f"{root}/new")
    async with await store.open_reader(f"{root}/new", 2 * PART_BYTES - 10) as reader:
        assert await reader.read(100) == data[-18:]


@pytest.mark.full
async def test_a_reader_may_be_slower_than_any_limit(azure: AzureServer, container: str) -> None:
    """A job that computes between two reads is not a service that is silent: its file has to stay readable."""
    root = f"abfs://{container}@{HOST}"
    settings = of_azure(root, Configuration().with_mount_options(azure.options_at(azure.endpoint)))
    store = ObjectUfs(root, AzureObjects(settings, read_timeout_s=0.5))
    data = random.Random(1).randbytes(20 << 20)  # more than the buffers on the way hold
    azure.put(container, "f", data)
    async with await store.open_reader(f"{root}/f") as reader:
        found = [await reader.read(1 << 20)]
        for _ in range(2):
            await pace(0.8)
            found.append(await reader.read(1 << 20))
        while piece := await reader.read(1 << 20):
            found.append(piece)
    assert b"".join(found) == data


@pytest.mark.parametrize("check", [check_strange_keys, check_full_placeholders])
async def test_keys_of_other_programs(
    azure: AzureServer, container: str, check: Callable[[Ufs, str, Put, Keys], Awaitable[None]]
) -> None:
    root = f"abfs://{container}@{HOST}"
    store = ufs.open(root, azure.options_at(azure.endpoint))
    await check(store, root, functools.partial(azure.put, container), lambda: azure.keys(container))
    await store.close()


@pytest.mark.full
async def test_an_upload_may_take_longer_than_any_silence(azure: AzureServer, container: str) -> None:
    """The service says nothing while it receives a file: over a slow line none of some megabytes arrived."""
    root = f"abfs://{container}@{HOST}"
    with slow_line(azure.endpoint, 2_000_000) as endpoint:
        settings = of_azure(root, Configuration().with_mount_options(azure.options_at(endpoint)))
        await put(ObjectUfs(root, AzureObjects(settings, read_timeout_s=2.0)), f"{root}/f", bytes(10_000_000))
    assert azure.keys(container) == ["f"]


@pytest.mark.parametrize("length", [1000, 250_000], ids=["whole", "blocks"])
async def test_uploads_carry_an_md5_and_their_condition(
    azure: AzureServer, odd: OddService, container: str, length: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The service refuses a damaged body. A request whose reply was lost must not fail for its own blob."""
    monkeypatch.setattr(uploads, "PART_BYTES", 100_000)
    monkeypatch.setattr(uploads, "WHOLE_BYTES_MAX", 0)
    root, data = f"abfs://{container}@{HOST}", random.Random(1).randbytes(length)
    store = ufs.open(root, azure.options_at(odd.endpoint))

    def damage(request: Request) -> Answer:
        answer = odd.forwarded(replace(request, body=request.body[::-1]))
        assert answer.status == 400
        return replace(answer, headers={**answer.headers, "x-ms-error-code": "Md5Mismatch"})

    odd.serve(lambda request: request.method == "PUT", damage, times=1)
    odd.change(lambda request: "if-none-match" in request.headers, lambda request, answer: Answer(503), times=1)
    await store.write(f"{root}/f", data, condition=ABSENT)
    for request in odd.seen(lambda request: request.method == "PUT"):
        assert request.headers["content-md5"] == base64.b64encode(hashlib.md5(request.body).digest()).decode()
    writer = await store.create(f"{root}/f")
    await writer.write(data)
    with pytest.raises(ConditionFailed):
        await writer.close(condition=ABSENT)
    assert await store.read(f"{root}/f", 0, length) == data
    stored = await store.checksums(f"{root}/f")
    assert stored is not None and stored.md5 == hashlib.md5(data).hexdigest()
    await store.close()


async def test_metadata_names_are_signed_in_the_order_of_azure(azure: AzureServer, container: str) -> None:
    """Azure sorts an underscore before the digits, unlike ASCII, and a hyphen is stored with underscores."""
    root, attributes = f"abfs://{container}@{HOST}", Attributes({}, {"sha1": "a", "sha-256": "b", "sha_": "c"})
    store = ufs.open(root, azure.options_at(azure.endpoint))
    await store.write(f"{root}/f", b"data", CreateOptions(xattr=as_xattr(attributes)))
    assert await store.read(f"{root}/f", 0, 4) == b"data"
    await store.close()


@pytest.mark.parametrize("length", [4, 2 * PART_BYTES + 1])
async def test_an_append_keeps_the_scope(azure: AzureServer, odd: OddService, container: str, length: int) -> None:
    """The old bytes would get the container's key."""
    odd.answer(is_look, Answer(OK, headers={uploads.SCOPE: "payroll"}))
    store = ufs.open(f"abfs://{container}@{HOST}", azure.options_at(odd.endpoint))
    writer = await store.create("/new", CreateOptions(extended_hash=""))
    await writer.write(bytes(length))
    await writer.close()
    assert {each.headers.get(uploads.SCOPE) for each in odd.seen(lambda one: one.method == "PUT")} == {"payroll"}
