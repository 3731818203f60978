"""Every HTTP route of a secure cluster checks its caller: those of the master, the worker and the proxy.

The routes come from the tables that serve them, so a new one is tested without a change here.
"""

from __future__ import annotations

import base64
import hashlib
import json
import os
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple
from unittest.mock import Mock
from urllib.parse import urlsplit

import pytest
from botocore.exceptions import ClientError
from cryptography import x509
from starlette.responses import Response
from starlette.routing import Route

from pyalluxio.conf import Configuration
from pyalluxio.fsspec import AlluxioFileSystem
from pyalluxio.processes.master.master_gauges import MasterNumbers
from pyalluxio.proxy import access as proxy_access
from pyalluxio.proxy.application import INFO
from pyalluxio.proxy.rest import calls
from pyalluxio.proxy.rest.streams import STREAMS_OF_USER_MAX
from pyalluxio.proxy.s3 import copying, operations, writing
from pyalluxio.web import master_app, worker_app
from pyalluxio.web.auth import access
from pyalluxio.web.auth.attempts import OF_ONE_ADDRESS_MAX
from pyalluxio.web.pages.site import Site
from pyalluxio.wire.auth.sasl import TOKEN, Identity
from pyalluxio.wire.auth.tls import SECURE
from pyalluxio.wire.server.access import OPEN, SUPERUSER, WRITER
from tests.support import browser
from tests.support.browser import Window
from tests.support.certificates import Files
from tests.support.e2e import doors as secure_doors
from tests.support.e2e import proxy
from tests.support.e2e.cluster import HOST
from tests.support.e2e.doors import CONTENT, PASSWORD, PRIVATE, PROXY_USER, Client, Doors
from tests.support.e2e.proxy import KEYS, MB, content, refused
from tests.support.e2e.visit import check_layout
from tests.support.waiting import wait_until
from tests.support.web.cluster_facts import visit

pytestmark = pytest.mark.e2e

TIMEOUT_S = 60
NAME = PRIVATE.rpartition("/")[2]
ROLES = ("master", "worker")


@pytest.fixture(scope="module")
def doors(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Doors]:
    with secure_doors.running(tmp_path_factory.mktemp("doors")) as running:
        yield running


class Invalid(NamedTuple):
    """Credentials that were valid once, and all belong to the superuser or to the private file's owner."""

    tokens: dict[str, str]
    certificate: Files

    def clients(self, doors: Doors, role: str) -> dict[str, Client]:
        found = {name: doors.client(role, token) for name, token in self.tokens.items()}
        found["revoked certificate"] = doors.client(role, certificate=self.certificate)
        found["revoked token with a certificate"] = doors.client(
            role, self.tokens["revoked"], doors.site.authority.issued("root")
        )
        return found


@pytest.fixture(scope="module")
def invalid(doors: Doors) -> Invalid:
    expired, revoked = doors.token("root", lifetime_ms=100), doors.token("root")
    doors.root.auth.revoke_token(revoked.info.id)
    files = doors.site.authority.issue("root", file="revoked")
    revoke_certificate(doors, files)
    wait_until(lambda: time.time() * 1000 > expired.info.expires_ms, TIMEOUT_S, "the token's expiry")
    old_jwt = doors.issuer.token("ann", exp=int(time.time()) - 3600)
    return Invalid({"none": "", "expired": expired.secret, "revoked": revoked.secret, "expired JWT": old_jwt}, files)


def revoke_certificate(doors: Doors, files: Files) -> None:
    doors.root.auth.revoke_certificate(
        f"{x509.load_pem_x509_certificate(files.certificate.read_bytes()).serial_number:X}"
    )


def assert_private_file_is_unchanged(doors: Doors) -> None:
    assert [(each.name, each.mode, each.is_pinned) for each in doors.root.list_status("/anns")] == [
        (NAME, 0o600, False)
    ]
    assert doors.root.read_bytes(PRIVATE) == CONTENT


# --- the pages -------------------------------------------------------------------------------------------------------


def routes_of(role: str) -> list[tuple[str, str, str]]:
    """Return (path in the table, method, URL) for each route; the URL names the private file."""
    conf = Configuration(role=role)
    if role == "master":
        application = master_app.build(conf, Mock(), Mock(), MasterNumbers.routes(Mock()), Mock())
    else:
        application = worker_app.build(worker_app.WorkerPages(conf, Mock(), role), Mock())
    found = []
    for route in application.routes:
        url = route.path.replace("{number:int}", "1").replace("{action}", "delete")
        url += "/pages.css" if url == "/static" else f"?path={PRIVATE}"
        methods = getattr(route, "methods", {"GET"}) - {"HEAD"}
        found += [(route.path, method, url) for method in sorted(methods)]
    return found


def test_each_route_of_the_pages_has_a_rule_and_few_are_open() -> None:
    assert {path for role in ROLES for path, _, _ in routes_of(role)} == set(access.RULES)
    is_open = {path for path, rule in access.RULES.items() if rule is OPEN}
    assert is_open == {"/health/live", "/health/ready", "/leader", "/static", "/login", "/logout"}


async def test_a_route_without_a_rule_is_refused_to_the_superuser() -> None:
    """A page that someone adds would otherwise be open until they think of its rule."""

    async def verify(secret: str) -> Identity:
        return Identity("root", "root", TOKEN)

    conf = Configuration(role="master")
    site = Site("master", (), conf, access.Guard(conf, Mock(verify=verify), lambda user: None))
    application = site.application([Route(path, lambda request: Response()) for path in ("/new", "/config")])
    answers = [await visit(application, path, headers={"authorization": "Bearer x"}) for path in ("/config", "/new")]
    assert [answer.status for answer in answers] == [200, 403]


@pytest.mark.parametrize("role", ROLES)
def test_pages_need_a_valid_credential(doors: Doors, invalid: Invalid, role: str) -> None:
    for kind, client in invalid.clients(doors, role).items():
        for path, method, url in routes_of(role):
            answer = client.ask(method, url)
            if access.RULES[path] is not OPEN:
                assert answer.status == 401 and "Bearer" in answer.headers["www-authenticate"], (kind, url)
            elif method == "GET":
                assert answer.status == 200, (kind, url)


@pytest.mark.parametrize("role", ROLES)
def test_pages_keep_a_private_file_from_other_users(doors: Doors, role: str) -> None:
    """Also from its owner, if her token is limited to another folder. The superuser shows that each route works."""
    with doors.site.file_system("ann") as fs:
        fs.read_bytes(PRIVATE)
        if role == "master":
            fs.jobs.load(PRIVATE)
    others = [
        doors.client(role, doors.token("bob").secret),
        doors.client(role, doors.token("ann", paths="/all").secret),
    ]
    others.append(doors.client(role, doors.token("root", paths="/all").secret))
    root = doors.client(role, doors.token("root").secret)
    for path, method, url in routes_of(role):
        if method == "GET":
            assert root.get(url).status == 200 or "{number" in path, url
        for client in others:
            answer = client.ask(method, url)
            assert CONTENT not in answer.body and answer.status < 500, url
            if access.RULES[path] is SUPERUSER or path in ("/browse", "/excerpt", "/download"):
                assert answer.status == 403, url
            for target in {url.partition("?")[0], url.replace(PRIVATE, "/anns")}:
                assert NAME.encode() not in client.ask(method, target).body, target
    assert_private_file_is_unchanged(doors)


def test_the_owner_sees_her_file_with_each_kind_of_login(doors: Doors) -> None:
    token, jwt, files = doors.token("ann").secret, doors.issuer.token("ann"), doors.site.authority.issued("ann")
    for client in (
        doors.client("master", token),
        doors.client("master", jwt),
        doors.client("master", certificate=files),
        doors.client("master").log_in(password=f"{token}\n"),
        doors.client("master").log_in(password=jwt),
        doors.client("master").log_in(user="ann", password=PASSWORD),
        doors.client("master", certificate=files).log_in(certificate="1"),
    ):
        assert client.get(f"/download?path={PRIVATE}").body == CONTENT
        for page in ("/browse?path=/anns", "/data", "/api/v1/master/webui_browse?path=/anns"):
            assert NAME.encode() in client.get(page).body
        assert b'href="/logs"' not in client.get("/").body
    assert token not in doors.site.cluster.master.log_text()


def test_the_groups_of_a_jwt_and_the_limits_of_a_token_hold_on_the_pages(doors: Doors) -> None:
    doors.root.write_bytes("/of-group/report", b"for analysts", mode=0o640, recursive=True, write_type="MUST_CACHE")
    doors.root.set_attribute("/of-group/report", group="analysts")
    member, other = (doors.client("master", doors.issuer.token("eve", groups=[name])) for name in ("analysts", "x"))
    assert member.get("/download?path=/of-group/report").body == b"for analysts"
    assert other.get("/download?path=/of-group/report").status == 403
    top = doors.client("master", doors.token("root", paths="/of-group").secret).get("/browse").body
    assert b"of-group" in top and b"anns" not in top


def test_a_mount_in_a_private_folder_is_not_listed(doors: Doors, tmp_path: Path) -> None:
    doors.root.create_directory("/closed", mode=0o700, write_type="MUST_CACHE")
    doors.root.mount("/closed/merger", str(tmp_path))
    root, bob = (doors.client("master", doors.token(user).secret) for user in ("root", "bob"))
    for page in ("/", "/mounttable", "/api/v1/master/webui_mounttable"):
        assert b"merger" in root.get(page).body and b"merger" not in bob.get(page).body


def test_only_a_superuser_scrapes_the_metrics_of_users_and_storages(doors: Doors) -> None:
    """Such a scraper's token need not be able to read any file."""
    scraper = doors.client("master", doors.token("root", read_only=True, paths="/none").secret)
    with doors.site.file_system("ann") as fs:
        fs.read_bytes(PRIVATE)
    wait_until(lambda: b'user="ann"' in scraper.get("/metrics").body, TIMEOUT_S, "the metrics of ann")
    assert b"UFS:" in scraper.get("/metrics/json").body
    bob = doors.client("master", doors.token("bob").secret)
    text = bob.get("/metrics").body
    assert b"alluxio_master_is_serving 1" in text and b'user="ann"' not in text
    assert b"UFS:" not in bob.get("/metrics/json").body


def test_actions_follow_the_rules_of_calls_and_the_audit_log_names_the_method(doors: Doors) -> None:
    bob = doors.client("master").log_in(password=doors.token("bob").secret)
    for action in ("delete", "pin", "free", "persist", "load"):
        assert bob.send_form("/", f"/do/{action}", path=PRIVATE).status == 303
        assert b"Permission denied" in bob.get("/").body, action
    bob.send_form("/", "/do/remove-worker", address=f"{HOST}:{doors.client('worker').port}")
    assert b"not a superuser" in bob.get("/").body
    reader = doors.client("master").log_in(password=doors.token("ann", read_only=True).secret)
    assert reader.send_form("/", "/do/delete", path=PRIVATE).status == 403
    assert_private_file_is_unchanged(doors)
    doors.root.write_bytes("/all/old", b"")
    doors.client("master").log_in(user="ann", password=PASSWORD).send_form("/", "/do/delete", path="/all/old")
    assert not doors.root.exists("/all/old")

    def lines() -> list[str]:
        return [line for line in doors.audit_lines() if "cmd=delete" in line and "/all/old" in line]

    wait_until(lines, TIMEOUT_S, "the audit record")
    assert "ugi=ann," in lines()[0] and "password" in lines()[0].lower()


@pytest.mark.parametrize("role", ROLES)
def test_a_session_ends_with_its_credential(doors: Doors, role: str) -> None:
    token, files = doors.token("ann"), doors.site.authority.issue("ann", file=f"ann-at-{role}")
    by_token = doors.client(role).log_in(password=token.secret)
    by_certificate = doors.client(role, certificate=files).log_in(certificate="1")
    assert by_token.get("/").status == by_certificate.get("/").status == 200
    doors.root.auth.revoke_token(token.info.id)
    revoke_certificate(doors, files)
    wait_until(lambda: by_token.get("/").status == by_certificate.get("/").status == 401, TIMEOUT_S, "their end")
    page = by_token.ask("GET", "/overview", headers={"accept": "text/html"})
    assert (page.status, page.headers["location"]) == (303, "/login?next=%2Foverview")
    assert by_token.send_form("/login", "/login", password=token.secret).status == 403


def test_guessed_passwords_do_not_lock_out_the_holders_of_tokens(doors: Doors) -> None:
    """Anyone who reaches the port could otherwise keep all teams from the pages."""
    client = doors.client("worker")
    statuses = [
        client.send_form("/login", "/login", user="ann", password="x").status for _ in range(OF_ONE_ADDRESS_MAX + 1)
    ]
    assert statuses[-1] == 429
    assert client.log_in(password=doors.token("bob").secret).get("/").status == 200


@pytest.mark.skipif(bool(browser.missing()) and not os.environ.get("CI"), reason=browser.missing() or "-")
def test_a_browser_logs_in_with_a_token(doors: Doors, window: Window) -> None:
    window.command("Security.setIgnoreCertificateErrors", ignore=True)
    window.open(f"https://{HOST}:{doors.client('master').port}/browse?path={PRIVATE}")
    assert window.text("h1") == "Log in" and not window.barriers()
    check_layout(window, "secure-login")
    window.run("password.value = arguments[0]; password.form.requestSubmit()", doors.token("ann").secret)
    wait_until(lambda: NAME in window.text("h1"), TIMEOUT_S, "the page of the file")
    assert "ann" in window.text(".who") and "Configuration" not in window.text("nav")
    check_layout(window, "secure-file")


# --- the proxy -------------------------------------------------------------------------------------------------------

DOCUMENTS = {
    "tagging.put": b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>",
    "deleting.delete_many": f"<Delete><Object><Key>{NAME}</Key></Object></Delete>".encode(),
    "completing.complete": b"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>%s</ETag></Part>"
    b"</CompleteMultipartUpload>" % hashlib.md5(b"part").hexdigest().encode(),
    "set-attribute": b'{"pinned": true}',
    "create-file": b'{"overwrite": true}',
}
# These tell no more than the listing of the root: that there is a bucket of this name.
PUBLIC = {"buckets.list_buckets", "buckets.location", "buckets.versioning", "multipart.list_uploads"}


class ProxyRoute(NamedTuple):
    name: str
    method: str
    url: str
    headers: dict[str, str]

    def ask(self, client: Client, **headers: str) -> proxy.Answer:
        return client.ask(self.method, self.url, DOCUMENTS.get(self.name, b""), self.headers | headers)


def routes_of_proxy(upload_id: str = "0", reading: int = 0, writing_id: int = 0) -> list[ProxyRoute]:
    """Return a request for each S3 operation and each file call, on the private file, or its upload and streams."""
    found = [ProxyRoute("info", "GET", INFO, {})]
    for table, url in (
        (operations._OF_SERVICE, "/"),
        (operations._OF_BUCKET, "/anns"),
        (operations._OF_OBJECT, PRIVATE),
    ):
        for (method, selector), operation in table.items():
            query = f"uploadId={upload_id}{'&partNumber=1' * (method == 'PUT')}" if selector == "uploadId" else selector
            found.append(ProxyRoute(operations.name_of(operation), method, f"{url}?{query}", {}))
            if operation is writing.put:
                found.append(ProxyRoute(operations.name_of(copying.copy), method, "/all/copy", {copying.SOURCE: url}))
    for call in calls.OF_PATHS:
        method = "GET" if call == "download-file" else "POST"
        found.append(ProxyRoute(call, method, f"{calls.PATHS}{PRIVATE}/{call}?dst=/all/moved&src=/nowhere", {}))
    for call in calls.OF_STREAMS:
        found.append(
            ProxyRoute(call, "POST", f"{calls.STREAMS}{writing_id if call == 'write' else reading}/{call}", {})
        )
    return found


def test_each_route_of_the_proxy_has_a_rule() -> None:
    assert {route.name for route in routes_of_proxy()} == set(proxy_access.RULES)
    assert OPEN not in proxy_access.RULES.values()


def test_the_proxy_needs_a_valid_credential(doors: Doors, invalid: Invalid) -> None:
    """Without keys a released proxy takes the access key for the user's name, or acts as its own user."""
    signed = {"authorization": "AWS4-HMAC-SHA256 Credential=root/20260101/r/s3/aws4_request"}
    anonymous, clients = doors.client("proxy"), invalid.clients(doors, "proxy")
    for route in routes_of_proxy():
        status = 401 if route.url.startswith((calls.PATHS, calls.STREAMS)) else 403
        for kind, client in clients.items():
            assert route.ask(client).status == status, (kind, route)
        assert route.ask(anonymous, **signed, **{"x-amz-security-token": invalid.tokens["revoked"]}).status == status
    with refused("InvalidAccessKeyId"):
        doors.s3(("root", "any")).list_buckets()
    with refused("SignatureDoesNotMatch"):
        doors.s3((KEYS["root"][0], "guessed")).list_buckets()
    assert anonymous.get("/health/ready").status == 200
    assert_private_file_is_unchanged(doors)


def test_the_proxy_keeps_a_private_file_from_other_users(doors: Doors) -> None:
    """Its owner has just used it, so whatever the proxy caches is there. Her own limited tokens are strangers, too."""
    token = doors.token("ann").secret
    ann, s3 = doors.client("proxy", token), doors.s3(token=token)
    assert content(s3, "anns", NAME) == content(doors.s3(KEYS["ann"]), "anns", NAME) == CONTENT
    upload = {"Bucket": "anns", "Key": NAME}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    s3.upload_part(**upload, PartNumber=1, Body=b"part")
    reading = int(ann.ask("POST", f"{calls.PATHS}{PRIVATE}/open-file").body)
    written = int(ann.ask("POST", f"{calls.PATHS}/all/streamed/create-file").body)
    strangers = [
        doors.client("proxy", doors.token("bob").secret),
        doors.client("proxy", certificate=doors.site.authority.issued("bob")),
        doors.client("proxy", doors.token("ann", paths="/all").secret),
    ]
    reader = doors.client("proxy", doors.token("ann", read_only=True).secret)
    for route in routes_of_proxy(upload["UploadId"], reading, written):
        for client in strangers:
            answer = route.ask(client)
            assert CONTENT not in answer.body, route
            if route.name in PUBLIC or (route.name, route.url) == ("tagging.get", "/anns?tagging"):
                assert NAME.encode() not in answer.body, route
            elif route.name == "deleting.delete_many":
                assert b"AccessDenied" in answer.body
            else:
                words = (b"PERMISSION_DENIED", b"stream does not exist", b"NoSuchUpload", b"BucketAlreadyExists")
                assert answer.status == 403 or any(word in answer.body for word in words), (route, answer)
        if proxy_access.RULES[route.name] in (WRITER, SUPERUSER):
            assert route.ask(reader).status == 403, route
    assert_private_file_is_unchanged(doors)
    assert [part["Size"] for part in s3.list_parts(**upload)["Parts"]] == [4]
    assert ann.ask("POST", f"{calls.STREAMS}{reading}/read").body == CONTENT
    assert ann.ask("POST", f"{calls.STREAMS}{written}/close").status == 200
    assert "version" in json.loads(doors.client("proxy", doors.token("root").secret).get(INFO).body)


def test_user_metadata_needs_read_permission_at_every_interface(doors: Doors) -> None:
    """Bob may list the folder, and so gets the status of Ann's file."""
    path, key = "/all/scan", {"Bucket": "all", "Key": "scan"}
    doors.s3(KEYS["ann"]).put_object(**key, Body=b"x", Metadata={"patient": "Jane"}, Tagging="patient=Jane")
    doors.root.set_attribute(path, mode=0o600, xattr={"user.patient": b"Jane"})
    for user in ("ann", "bob"):
        token = doors.token(user).secret
        rest = doors.client("proxy", token).ask("POST", f"{calls.PATHS}{path}/get-status").body
        with doors.site.file_system(user) as fs:
            seen = [fs.get_status(path).xattr, fs.get_object_status(path, with_tags=True).xattr]
            seen.append(next(each.xattr for each in fs.list_status("/all") if each.path == path))
        seen.append([*map(base64.b64decode, json.loads(rest)["xattr"].values())])
        seen.append(doors.client("master", token).get(f"/browse?path={path}").body)
        assert ["Jane" in str(each) for each in seen] == [user == "ann"] * 5, user
    for call in (doors.s3(KEYS["bob"]).head_object, doors.s3(KEYS["bob"]).get_object_tagging):
        with pytest.raises(ClientError, match=r"403|AccessDenied"):
            call(**key)


def test_an_overwrite_keeps_permissions_at_every_interface(doors: Doors) -> None:
    """Bob may write Ann's file by its ACL. Without that, only S3 lets him replace it, by a file of his own."""
    path, token = "/all/overwritten", doors.token("bob").secret
    with doors.site.file_system("ann") as ann:
        ann.write_bytes(path, b"first", mode=0o600)
        ann.set_acl(path, "MODIFY", ["user:bob:rw-"])
    acl, s3, rest = doors.root.get_status(path).acl, doors.s3(token=token), doors.client("proxy", token)

    def check(data: bytes) -> None:
        status = doors.root.get_status(path)
        assert (doors.root.read_bytes(path), status.owner, status.acl) == (data, "ann", acl)

    key = {"Bucket": "all", "Key": "overwritten"}
    s3.put_object(**key, Body=b"put")
    check(b"put")
    upload = {**key, "UploadId": s3.create_multipart_upload(**key)["UploadId"]}
    part = {"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=b"parts")["ETag"]}
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
    check(b"parts")
    stream = int(rest.ask("POST", f"{calls.PATHS}{path}/create-file", b'{"overwrite": true}').body)
    rest.ask("POST", f"{calls.STREAMS}{stream}/write", b"rest")
    rest.ask("POST", f"{calls.STREAMS}{stream}/close")
    check(b"rest")
    files = AlluxioFileSystem(properties=doors.site.certified("bob"), skip_instance_cache=True)
    with files.open(path, "wb") as file:
        file.write(b"fsspec")
    check(b"fsspec")
    doors.root.set_acl(path, "REMOVE_ALL", [])
    with pytest.raises(PermissionError):
        files.pipe_file(path, b"refused")
    s3.put_object(**key, Body=b"own")
    status = doors.root.get_status(path)
    assert (status.owner, status.mode) == ("bob", 0o600)
    doors.root.write_bytes("/all/unloaded", b"stored", write_type="THROUGH", mode=0o644)
    doors.root.delete("/all/unloaded", alluxio_only=True)
    s3.put_object(Bucket="all", Key="unloaded", Body=b"own")
    assert doors.root.read_bytes("/all/unloaded") == b"own"


def test_one_user_cannot_take_all_streams(doors: Doors) -> None:
    doors.root.write_bytes("/all/opened", b"data")
    greedy, other = (doors.client("proxy", doors.token(user).secret) for user in ("greedy", "bob"))
    url = f"{calls.PATHS}/all/opened/open-file"
    assert {greedy.ask("POST", url).status for _ in range(STREAMS_OF_USER_MAX)} == {200}
    assert b"RESOURCE_EXHAUSTED" in greedy.ask("POST", url).body
    assert other.ask("POST", url).status == 200


@pytest.mark.parametrize("kind", ["key", "token", pytest.param("jwt", marks=pytest.mark.full)])
def test_objects_belong_to_the_verified_user(doors: Doors, kind: str) -> None:
    """Multipart uploads pass through files of the proxy's own user."""
    secret = doors.token("bob").secret if kind == "token" else doors.issuer.token("bob")
    s3 = doors.s3(KEYS["bob"]) if kind == "key" else doors.s3(token=secret)
    s3.put_object(Bucket="all", Key=f"small-{kind}", Body=b"small")
    upload, bodies = {"Bucket": "all", "Key": f"large-{kind}"}, [os.urandom(5 * MB), b"end"]
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    parts = [
        {"PartNumber": number, "ETag": s3.upload_part(**upload, PartNumber=number, Body=body)["ETag"]}
        for number, body in enumerate(bodies, start=1)
    ]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    assert content(s3, "all", f"large-{kind}") == b"".join(bodies)
    assert {doors.root.get_status(f"/all/{size}-{kind}").owner for size in ("small", "large")} == {"bob"}
    log = doors.proxy.process.log_text()
    assert secret not in log and "not stored ahead" not in log
    assert (f"parts of /all/large-{kind} are copied" in log) is (kind != "key")


def test_the_proxy_acts_only_for_the_users_of_its_rule(doors: Doors) -> None:
    """A name such as `_NONE_` must not be taken for a setting, which would give the proxy's own rights."""
    for name in ("eve", "_NONE_", "${alluxio.security.login.username}"):
        answer = doors.client("proxy", certificate=doors.site.authority.issue(name, file="eve")).get("/")
        assert answer.status == 403 and f"impersonation.{PROXY_USER}.users".encode() in answer.body
    assert doors.client("proxy", doors.token("eve").secret).get("/").status == 200


def test_the_proxy_refuses_credentials_that_others_could_use(doors: Doors) -> None:
    """A browser shows its certificate for any site's form, and a presigned URL is meant to be passed on."""
    ann = doors.client("proxy", certificate=doors.site.authority.issued("ann"))
    assert ann.get(PRIVATE).body == CONTENT
    assert ann.ask("POST", f"{calls.PATHS}{PRIVATE}/delete", headers={"origin": "https://other.example"}).status == 403

    def presigned(s3: Any) -> proxy.Answer:
        url = urlsplit(s3.generate_presigned_url("get_object", {"Bucket": "anns", "Key": NAME}))
        return doors.client("proxy").get(f"{url.path}?{url.query}")

    assert presigned(doors.s3(KEYS["ann"])).body == CONTENT
    assert b"contains a token" in presigned(doors.s3(token=doors.token("ann").secret)).body


def test_a_removed_key_ends_its_download_even_if_the_file_is_faulty(doors: Doors) -> None:
    """Outside secure mode a typing error keeps all earlier keys in force."""
    doors.root.write_bytes("/all/long", bytes(48 * MB), write_type="MUST_CACHE")
    before, s3 = doors.proxy.keys_file.read_text(), doors.s3(KEYS["bob"])
    body = s3.get_object(Bucket="all", Key="long")["Body"]
    try:
        doors.proxy.keys_file.write_text(before.replace(KEYS["bob"][0], ""))
        wait_until(lambda: "has been removed" in doors.proxy.process.log_text(), TIMEOUT_S, "the end of the download")
        with pytest.raises(Exception, match=r"IncompleteRead|Connection broken"):
            body.read()
        with refused("InvalidAccessKeyId"):
            s3.list_buckets()
        assert content(doors.s3(KEYS["ann"]), "anns", NAME) == CONTENT
    finally:
        doors.proxy.keys_file.write_text(before)


def test_a_proxy_that_is_not_in_secure_mode_serves_nothing(doors: Doors, tmp_path: Path) -> None:
    """With a node's certificate it could state any name that a local program gives it as an access key."""
    properties = {**doors.site.node, SECURE: "false", "alluxio.proxy.web.hostname": HOST}
    with proxy.running(tmp_path, doors.site.cluster.client, with_keys=False, properties=properties) as other:
        answer = replace(doors, proxy=other).client("proxy").get(PRIVATE)
        doors.connections.close()
    assert answer.status == 403 and SECURE.encode() in answer.body
