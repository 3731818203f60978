"""What `alluxio up` refuses before it starts anything, its sizes, and how clients find its cluster."""

from __future__ import annotations

import os
import socket
from collections.abc import Iterator
from pathlib import Path
from unittest import mock

import pytest

from pyalluxio import conf
from pyalluxio.cli.fs.mount import properties_of
from pyalluxio.conf import up_cluster
from pyalluxio.conf.addresses import master_rpc_addresses
from pyalluxio.conf.computed import COMPUTED
from pyalluxio.errors import AlluxioError, ConfigurationError
from pyalluxio.fuse.kernel import device
from pyalluxio.processes import local_cluster
from pyalluxio.processes.up import environment, settings, sizes, storage, write_types
from pyalluxio.processes.up.host_cache import HostCache
from pyalluxio.processes.up.sizes import GB, MB, Room
from pyalluxio.ufs.s3 import connection
from tests.support.e2e.up import shell_of
from tests.support.ports import free_port
from tests.support.storage.odd_service import OddService, odd_service, s3_error
from tests.support.storage.s3_server import SECRET, S3Server
from tests.unit.cli.conftest import Run


@pytest.fixture
def service(s3: S3Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[OddService]:
    """The S3 service of this process's environment; it has the bucket `shop`, and a start is a failure of the test."""
    monkeypatch.setattr(HostCache, "start", lambda *_: pytest.fail("it was started"))
    monkeypatch.chdir(tmp_path)
    s3.client.create_bucket(Bucket="shop")
    s3.put("shop", "2026/orders.csv")
    connection._session.cache_clear()  # it remembers the credentials
    with odd_service(s3.endpoint) as found, mock.patch.dict(os.environ, shell_of(tmp_path, found.endpoint), clear=True):
        yield found
    connection._session.cache_clear()


def refusal(alluxio: Run, *words: str) -> str:
    port = () if "--port" in words else ("--port", str(free_port()))
    code, out, err = alluxio("up", *port, *words)
    assert (code, out, err.count("\n")) == (1, "", 1), err
    assert SECRET not in err
    assert not Path(".local").exists()
    return err


@pytest.mark.parametrize(
    ("words", "sentence"),
    [
        (["s3://missing"], "There is no bucket missing in S3 at http://127.0.0.1"),
        (["s3://shop/2025", "--readonly"], "s3://shop/2025 has no objects"),
        (["s3://shop", "--profile", "absent"], "profile (absent) could not be found"),
        (["s3://shop/2026/orders.csv"], "is a file: name its folder"),
        (["s3://my shop"], "Invalid bucket name"),
        (["s3://"], "has no bucket"),
        ([f"s3://key:{SECRET}@shop"], "has credentials in its address"),
        (["ftp://shop"], "the scheme ftp:// is unknown"),
        (["az://shop"], "set AZURE_STORAGE_ACCOUNT"),
        (["no-folder"], "no-folder does not exist"),
        (["."], "overlaps with the cache's folder"),
        ([], "Name a storage"),
        (["--demo", "--cache-size", "1MB"], "choose at least 64 MB"),
        (["--demo", "--cache-size", "much"], "is not a size"),
        (["--demo", "--max-age", "old"], 'Invalid --max-age "old"'),
        (["--demo", "--mount", "new", "-o", "stageing=/x"], "Did you mean staging?"),
        (["--demo", "--mount", "new", "-o", "write_type=LATER"], "LATER"),
        (["--demo", "--name", "a/b"], "choose a name with --name"),
    ],
)
def test_wrong_words(alluxio: Run, service: OddService, words: list[str], sentence: str) -> None:
    """A cluster that starts with a mistyped name fails at the first read, far from the cause."""
    assert sentence in refusal(alluxio, *words)


def test_only_the_write_type_of_an_older_cache_is_reset() -> None:
    """Its tables would stay asynchronous; or a user who sets the properties today would lose them at the next `up`."""
    older = dict.fromkeys((write_types.WRITE_TYPE, "alluxio.proxy.s3.writetype"), "ASYNC_THROUGH")
    assert write_types.reset_of_whole_cache(older) == dict.fromkeys(older, "CACHE_THROUGH")
    for kept in (
        older | write_types.FOLLOWING,
        dict.fromkeys(older, "THROUGH"),
        {write_types.WRITE_TYPE: "ASYNC_THROUGH"},
    ):
        assert not write_types.reset_of_whole_cache(kept)


@pytest.mark.parametrize("place", ["a file", "a closed folder"])
def test_a_mount_that_cannot_be_created(alluxio: Run, service: OddService, place: str, monkeypatch) -> None:
    """The cache was started first, and the error was only "Permission denied"."""
    monkeypatch.setattr(device, "require_fuse", lambda: None)
    if place == "a file":
        Path("theirs").touch()
    else:
        Path("theirs").mkdir()
        access = os.access  # root may write everywhere
        monkeypatch.setattr(os, "access", lambda at, *rest, **more: Path(at).name != "theirs" and access(at, *rest))
    assert "/theirs: name a folder of your own" in refusal(alluxio, "--demo", "--mount", "theirs/new/data")


def test_a_folder_whose_files_are_closed(alluxio: Run, service: OddService, monkeypatch) -> None:
    Path("theirs").mkdir()
    Path("theirs/table.csv").write_text("1")
    open_file = os.open

    def refuse(path, *rest, **more):  # root may read everything
        if os.fsdecode(path).endswith("table.csv"):
            raise PermissionError(13, "Permission denied")
        return open_file(path, *rest, **more)

    monkeypatch.setattr(os, "open", refuse)
    assert "theirs/table.csv: change its permissions" in refusal(alluxio, str(Path("theirs").resolve()))


@pytest.mark.parametrize("name", ["theirs", "theirs/hidden/data"])
def test_a_folder_that_is_closed(alluxio: Run, service: OddService, name: str, monkeypatch) -> None:
    Path("theirs").mkdir()
    access = os.access
    monkeypatch.setattr(os, "access", lambda at, *rest, **more: Path(at).name != "theirs" and access(at, *rest))
    assert "/theirs: change its permissions" in refusal(alluxio, str(Path(name).resolve()))


def test_wrong_credentials(alluxio: Run, service: OddService) -> None:
    """The sentence has to name what this user has set, and credentials that may only list are of no use."""
    service.answer(lambda request: request.path.endswith(".csv"), s3_error(403, "AccessDenied"))
    assert "denies access to shop/2026/orders.csv: allow s3:GetObject " in refusal(alluxio, "s3://shop")
    service.answer(bool, s3_error(403, "InvalidAccessKeyId"))
    assert "does not know the credentials for shop: correct AWS_ACCESS_KEY_ID" in refusal(alluxio, "s3://shop")


@pytest.mark.parametrize(
    ("variables", "sentence"),
    [
        (
            {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""},
            "There are no credentials for s3://shop, and it is not",
        ),
        ({"AWS_SECRET_ACCESS_KEY": ""}, "missing: AWS_SECRET_ACCESS_KEY"),
        ({"AWS_PROFILE": "typo"}, "profile (typo) could not be found"),
        ({"AWS_ENDPOINT_URL": "127.0.0.1:9000"}, "Invalid endpoint"),
        ({"AWS_ENDPOINT_URL": f"ann:{SECRET}@127.0.0.1:9000"}, "Invalid endpoint: ******@127.0.0.1"),
        ({"AWS_ENDPOINT_URL": "CLOSED"}, "cannot be reached: check that it runs, and AWS_ENDPOINT_URL"),
    ],
)
def test_wrong_environment(alluxio: Run, service: OddService, variables: dict[str, str], sentence: str) -> None:
    service.answer(lambda request: "authorization" not in request.headers, s3_error(403, "AccessDenied"))
    closed = f"http://127.0.0.1:{free_port()}"
    os.environ.update({name: value.replace("CLOSED", closed) for name, value in variables.items()})
    assert sentence in refusal(alluxio, "s3://shop")


def test_a_bucket_that_only_lists(alluxio: Run, service: OddService, s3: S3Server) -> None:
    """Another library reads than lists, so `up` would report success for a cache that cannot read anything."""
    service.answer(lambda request: "range" in request.headers, s3_error(400, "BlockedByFirewall"))
    for bucket in ("shop", s3.new_bucket()):
        assert "BlockedByFirewall" in refusal(alluxio, f"s3://{bucket}")


def test_credentials_file_with_a_byte_order_mark(alluxio: Run, service: OddService) -> None:
    """The file looks right in every editor, so the user has to be told what to change."""
    Path("keys").write_text("[default]\naws_access_key_id = a\naws_secret_access_key = b\n", encoding="utf-8-sig")
    os.environ["AWS_SHARED_CREDENTIALS_FILE"] = "keys"
    assert "keys: save it as UTF-8 without a byte order mark" in refusal(alluxio, "s3://shop")


def test_variables_from_a_file_with_crlf(alluxio: Run, service: OddService) -> None:
    """After `source .env`, each request would fail with the name of an exception."""
    os.environ.update({name: f"{value}\r" for name, value in os.environ.items() if name.startswith("AWS_")})
    assert "is a file" in refusal(alluxio, "s3://shop/2026/orders.csv")


def test_a_proxy_of_the_shell_gets_advice(service: OddService) -> None:
    """The printed lines would go to the company's proxy, which cannot reach this host's loopback."""
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        del os.environ[name]
    assert not environment.advice_on_proxy("127.0.0.1")
    os.environ.update(http_proxy="http://127.0.0.1:1", NO_PROXY="localhost")
    assert environment.advice_on_proxy("127.0.0.1").endswith('export NO_PROXY="127.0.0.1,$NO_PROXY"')
    os.environ["NO_PROXY"] = "127.0.0.1,localhost"
    assert not environment.advice_on_proxy("127.0.0.1")


def test_taken_port(alluxio: Run, service: OddService) -> None:
    """Users' code names the endpoint's port; and a user who has exported that endpoint would make it ask itself."""
    with socket.create_server(("127.0.0.1", port := free_port())):
        sentence = refusal(alluxio, "s3://shop", "--port", str(port))
    assert f"Port {port} for the S3 endpoint is in use by process {os.getpid()}" in sentence
    assert "is the cache's own endpoint" in refusal(alluxio, "s3://shop", "--port", service.endpoint.split(":")[2])


def test_an_archived_table_is_not_the_example(service: OddService, s3: S3Server) -> None:
    """It would keep the whole bucket from being cached, or be in a printed line that fails."""
    bucket = s3.new_bucket()
    s3.put(bucket, "new.csv")
    s3.put(bucket, "old.csv", b"larger")
    service.answer(lambda request: request.path.endswith("old.csv"), s3_error(403, "InvalidObjectState"))
    assert storage.prepared(storage.Storage(f"s3://{bucket}/", "/b"), conf.Configuration(), 1).example == "new.csv"


def planned(uri, *known, name=None, is_read_only=None, defaults=(), **options) -> settings.Plan:
    request = settings.Request(uri, name, is_read_only, options, dict(defaults))
    return settings.plan(request, known, lambda each, address: each)


def test_a_setting_stays_until_an_option_changes_it() -> None:
    """New files would lose their encryption, and jobs their bucket's name. The installation's keys may be replaced."""
    first = planned("s3://b/", name="mine", is_read_only=True, defaults={"key": "old"}, kms="1", other="2").storage
    again = planned("s3://b/", first, defaults={"key": "new", "kms": "0"}).storage
    assert (again.path, again.is_read_only, again.options) == ("/mine", True, {"key": "new", "kms": "1", "other": "2"})
    changed = planned("s3://b/", again, is_read_only=False, other="").storage
    assert (changed.is_read_only, changed.options) == (False, {"kms": "1"})


def test_a_folder_keeps_its_settings_in_a_wider_storage() -> None:
    part = planned("s3://b/a,b", name="mine", is_read_only=True, kms="1", **{storage.AGE: "immutable"}).storage
    whole, _, ages = planned("s3://b/", part)
    assert (whole.path, whole.is_read_only, ages) == ("/mine", False, {"/mine/a,b": {storage.AGE: "immutable"}})
    assert whole.options == {"kms": "1", "alluxio.underfs.readonly.folders": "a%2Cb"}
    assert planned("s3://b/a,b/c", whole).named.is_read_only
    assert planned("s3://b/a,b", whole, is_read_only=False).storage.options == {"kms": "1"}
    with pytest.raises(AlluxioError, match="All of s3://b/a,b is read-only"):
        planned("s3://b/a,b/c", whole, is_read_only=False)
    with pytest.raises(AlluxioError, match="kms applies to all of s3://b:"):
        planned("s3://b/c", whole, kms="2")
    with pytest.raises(AlluxioError, match="--name other applies to all of s3://b:"):
        planned("s3://b/c", whole, name="other")
    assert planned("s3://b/a,b", whole, name="mine").named.path == "/mine/a,b", "the first command can be repeated"
    with pytest.raises(AlluxioError, match="another kms"):
        planned("s3://b/", part, planned("s3://b/c", kms="2").storage)


def test_options_of_a_mounted_folder_add_up() -> None:
    assert settings.mount_options("ro,fmask=077", ["fmask=022"]) == "ro,fmask=022"
    assert settings.mount_options("ro,rw", ["ro"]) == "rw,ro"
    assert settings.mount_options("ro,allow_other", ["defaults", "uid=1"]) == "uid=1"


def test_a_shell_without_an_address_finds_the_same_bucket(service: OddService) -> None:
    """Amazon may have a bucket of that name, which would take its place."""
    del os.environ["AWS_ENDPOINT_URL"]
    os.environ["HTTPS_PROXY"] = os.environ["https_proxy"] = service.endpoint  # so that nothing can leave this host
    last = {storage.ENDPOINT: service.endpoint}
    found = storage.prepared(storage.Storage("s3://shop/", "/shop"), conf.Configuration(), 1, last)
    assert (found.place[0], found.example) == (service.endpoint, "2026/orders.csv")


@pytest.mark.parametrize(
    ("key", "advice"),
    [
        ("alluxio.underfs.s3.endpont", "Did you mean alluxio.underfs.s3.endpoint?"),
        ("aluxio.underfs.s3.region", "Did you mean alluxio.underfs.s3.region?"),
        ("alluxio.underfs.max.age", "max.age?"),
        ("s3a.secretkey", "Did you mean s3a.secretKey?"),
        ("fs.s3a.encrpytion.key", "Did you mean fs.s3a.encryption.key?"),
        ("region", "alluxio.underfs.s3.region"),
        ("alluxio.nothing", "has no effect"),
        ("aws.secretKey", ""),
        ("dfs.ha.namenodes.lake", ""),
        ("fs.azure.account.key.shop.dfs.core.windows.net", ""),
        ("fs.s3a.bucket.b.encryption.algorithm", ""),
    ],
)
def test_a_misspelled_option_is_reported(key: str, advice: str, capsys: pytest.CaptureFixture[str]) -> None:
    """It has no effect, so the bucket is sought at another address, or its files are not encrypted."""
    assert properties_of([f"{key}={SECRET}"]) == {key: SECRET}
    warning = capsys.readouterr().err
    assert (advice in warning and SECRET not in warning) if advice else not warning


def test_up_names_the_nearest_option_before_it_fails(alluxio: Run, service: OddService) -> None:
    _, _, err = alluxio("up", "s3://missing", "--option", "alluxio.underfs.s3.regoin=north")
    assert "Did you mean alluxio.underfs.s3.region?" in err


def test_down_without_a_cache(alluxio: Run, service: OddService) -> None:
    code, out, _ = alluxio("down")
    assert (code, out.partition(":")[0]) == (0, "Nothing to stop")
    assert not Path(".local").exists()


@pytest.mark.parametrize("count", ["0", "17", "all"])
def test_an_invalid_number_of_workers(alluxio: Run, count: str) -> None:
    code, _, err = alluxio("up", "--demo", "--workers", count)
    assert code == 1 and "neither auto nor a number from 1 to 16" in err


def test_sizes() -> None:
    """A cache that fills the disk, or a container's memory, harms the job that it is for."""
    assert sizes.cache_bytes(Room(8, 16 * GB, 101 * GB, False), None, "/d") == 50 * GB
    assert sizes.cache_bytes(Room(8, 2 * GB, 101 * GB, True), None, "/d") == 512 * MB
    assert sizes.cache_bytes(Room(8, 2 * GB, 101 * GB, False), 90 * GB, "/d") == 90 * GB
    for room, wanted in ((Room(1, GB, 100 * MB, False), None), (Room(1, GB, 9 * GB, True), 2 * GB)):
        with pytest.raises(AlluxioError, match="has room for"):
            sizes.cache_bytes(room, wanted, "/d")


@pytest.mark.parametrize(
    ("cpus", "memory_gb", "of_up", "by_hand"),
    [(2, 8, 1, 2), (8, 64, 4, 4), (64, 1, 1, 4), (64, 2, 1, 4), (64, 16, 8, 8), (64, 512, 32, 32), (200, 2048, 64, 64)],
)
def test_the_endpoint_follows_the_host(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, cpus: int, memory_gb: int, of_up: int, by_hand: int
) -> None:
    """Four processes are the ceiling of a large host, and more would crowd a small one, or a small container."""
    machine = conf.Machine(cpus=cpus, memory_bytes=memory_gb * GB)
    assert COMPUTED[sizes.PROXY_PROCESSES](conf.Configuration(), machine) == str(by_hand)
    monkeypatch.setattr(conf, "Machine", lambda: machine)
    cache = HostCache(tmp_path, print, cluster=local_cluster.make(tmp_path, 1, 1, {}, print))
    assert cache.processes()[-1].overrides[sizes.PROXY_PROCESSES] == str(of_up)
    cache.existing.overrides[sizes.PROXY_PROCESSES] = "3"
    assert cache.processes()[-1].overrides[sizes.PROXY_PROCESSES] == "3"


def test_the_cap_of_an_earlier_version_is_not_a_choice(tmp_path: Path) -> None:
    """An upgraded cache would keep four processes on any host. A user who asks for four now keeps them."""
    local_cluster.make(tmp_path, 1, 1, {sizes.PROXY_PROCESSES: "4"}, print).write()
    HostCache(tmp_path, print).save()
    assert not HostCache.at(tmp_path, print).has_old_cap
    HostCache(tmp_path, print, has_old_cap=True).save()  # as 0.6 writes it
    assert HostCache.at(tmp_path, print).has_old_cap


def test_the_example_is_a_table_that_a_first_try_can_wait_for() -> None:
    assert storage.example_among({"a.csv": 5, "b.parquet": MB, "c.parquet": 9 * GB, "d.bin": 9 * MB}) == "b.parquet"
    assert storage.example_among({"c.parquet": 9 * GB, "d.bin": 5}) == "d.bin"


@pytest.fixture
def master(tmp_path: Path) -> Iterator[socket.socket]:
    """The open port of a master that is announced to the user whose home is `tmp_path`."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        properties = {up_cluster.HOSTNAME: "127.0.0.1", up_cluster.RPC_PORT: str(listener.getsockname()[1])}
        file = Path(up_cluster.file_in(up_cluster.state_folder({}, str(tmp_path))))
        file.parent.mkdir(parents=True)
        file.write_text(up_cluster.Announcement("/a folder", properties).text())
        yield listener


def masters_of(home: Path, role: str = "client", **variables: str) -> list[str]:
    environ = {"HOME": str(home), "ALLUXIO_HOME": str(home), **variables}
    try:
        return master_rpc_addresses(conf.load(role, environ=environ))
    except ConfigurationError:
        return []


def test_clients_find_the_running_cluster(master: socket.socket, tmp_path: Path) -> None:
    """After a reboot they would wait for minutes, and a worker of the installation must not join it."""
    assert masters_of(tmp_path) == masters_of(tmp_path, "fuse") == [f"127.0.0.1:{master.getsockname()[1]}"]
    assert masters_of(tmp_path, "worker") == masters_of(tmp_path, XDG_STATE_HOME=str(tmp_path / "other")) == []
    master.close()
    assert masters_of(tmp_path) == []


def test_every_configuration_takes_precedence(master: socket.socket, tmp_path: Path) -> None:
    """A job that is configured for the team's cluster must not write to a laptop's cache, or use its port."""
    assert masters_of(tmp_path, ALLUXIO_MASTER_HOSTNAME="m1") == ["m1:19998"]
    assert masters_of(tmp_path, ALLUXIO_JAVA_OPTS="-Dalluxio.master.rpc.addresses=m2:7") == ["m2:7"]
    assert masters_of(tmp_path, ALLUXIO_CONF_DIR=str(tmp_path)) == []
    (tmp_path / ".alluxio").mkdir()
    (tmp_path / ".alluxio/alluxio-site.properties").write_text("alluxio.master.embedded.journal.addresses=m3:19200\n")
    assert masters_of(tmp_path) == ["m3:19998"]
