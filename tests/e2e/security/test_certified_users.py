"""In secure mode the name in a client's certificate is its user."""

from __future__ import annotations

import pytest

from pyalluxio import FileSystem
from pyalluxio.errors import PermissionDenied, Unauthenticated
from pyalluxio.wire.auth.callers import NODE_UNIT
from tests.support.e2e import secure
from tests.support.e2e.cluster import HOST

pytestmark = [pytest.mark.e2e]


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with secure.running(tmp_path_factory.mktemp("secure")) as running:
        with running.file_system("root") as fs:
            fs.create_directory("/all", mode=0o777)
        yield running


def test_a_stated_name_does_not_count(site):
    """Every client of these tests states the superuser's name."""
    with site.file_system("alice") as fs:
        fs.write_bytes("/all/hers", b"data")
        assert fs.get_status("/all/hers").owner == "alice"
        assert fs.read_bytes("/all/hers") == b"data"
        with pytest.raises(PermissionDenied, match="user=alice"):
            fs.create_directory("/top")


@pytest.mark.parametrize(("hosts", "unit"), [((HOST,), ""), ((), NODE_UNIT), ((HOST,), f"x,OU={NODE_UNIT}")])
def test_only_a_marked_certificate_of_a_host_is_a_node(site, hosts, unit):
    """A node may state any user, and an authority also signs for proxies and other servers."""
    files = site.authority.issue("service", *hosts, unit=unit)
    properties = site.anonymous() | files.properties()
    with FileSystem(properties=properties) as fs, pytest.raises(PermissionDenied, match="user=service"):
        fs.create_directory("/top")


def test_a_client_without_credentials_is_refused(site):
    with pytest.raises(Unauthenticated, match="verifies its users"), FileSystem(properties=site.anonymous()) as fs:
        fs.get_status("/")


def by_rename(fs, path):
    fs.create_directory(f"{path}.new", write_type="MUST_CACHE")
    fs.rename(f"{path}.new", path)


CLAIMS = {
    "mkdir": lambda fs, path: fs.create_directory(path, write_type="MUST_CACHE"),
    "mkdir below": lambda fs, path: fs.create_directory(f"{path}/a/b", recursive=True, write_type="MUST_CACHE"),
    "parents of a file": lambda fs, path: fs.write_bytes(f"{path}/a", b"x", recursive=True, write_type="MUST_CACHE"),
    "rename": by_rename,
}


@pytest.mark.parametrize("interval", [None, "-1"])
@pytest.mark.parametrize("claim", CLAIMS)
def test_a_stored_folder_keeps_its_owner_although_it_was_never_loaded(site, claim, interval):
    """A folder in the cache with its name would show its files to the user who has created that."""
    shared = site.cluster.ufs / f"{claim} {interval}"
    (shared / "closed").mkdir(parents=True, mode=0o700)
    (shared / "closed/file").write_bytes(b"private")
    shared.chmod(0o777)
    path = f"/{shared.name}/closed"
    syncs = {"alluxio.user.file.metadata.sync.interval": interval} if interval else {}
    with FileSystem(properties=site.certified("alice") | syncs) as fs:
        fs.get_status(f"/{shared.name}")
        with pytest.raises((FileExistsError, PermissionDenied)):
            CLAIMS[claim](fs, path)
        with pytest.raises(PermissionDenied):
            fs.read_bytes(f"{path}/file")
