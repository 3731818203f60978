"""The calls to the master that a mount saves, and what its programs see when the cluster has changed meanwhile."""

from __future__ import annotations

import contextlib
import errno
import mmap
import os
import re
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from pyalluxio.client import FileSystem
from pyalluxio.fuse.inodes import lookups_ahead
from tests.support.e2e import cluster as clusters
from tests.support.e2e import mounted, secure
from tests.support.e2e.cluster import HOST, Cluster
from tests.support.e2e.mounted import Host, Mounted, needs_fuse
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, needs_fuse]

LOCKED = 0x2000  # MAP_LOCKED, which Python lacks
REMOTE = "alluxio.user.short.circuit.enabled=false"


class Place(NamedTuple):
    """A test's own directory: its path in the cluster, and on the mount with `open_timeout`."""

    path: str
    here: Path


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with clusters.running(tmp_path_factory.mktemp("cluster")) as running:
        yield running


@pytest.fixture(scope="module")
def fs(cluster: Cluster) -> Iterator[FileSystem]:
    with cluster.file_system(user_file_writetype_default="MUST_CACHE") as client:
        yield client


@pytest.fixture(scope="module")
def host(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Host]:
    with mounted.host(tmp_path_factory.mktemp("host"), cluster.client) as made:
        yield made


@pytest.fixture(scope="module")
def mount(host: Host) -> Mounted:
    """Its user is not the superuser, so the master checks permissions."""
    return host.mount(f"open_timeout=600,write_type=MUST_CACHE,alluxio.security.login.username=ann,{REMOTE}")


@pytest.fixture
def place(mount: Mounted, fs: FileSystem, request: pytest.FixtureRequest) -> Place:
    name = request.node.name.replace("[", "-").rstrip("]")
    fs.create_directory(f"/{name}", mode=0o777)
    return Place(f"/{name}", mount.here / name)


@contextlib.contextmanager
def status_calls(cluster: Cluster, at_most: int) -> Iterator[None]:
    def count() -> float:
        port = cluster.master.properties["alluxio.master.web.port"]
        with urllib.request.urlopen(f"http://{HOST}:{port}/metrics/prometheus/", timeout=30) as page:
            (found,) = re.findall(r"^Master_GetFileInfoOps\w* (\S+)", page.read().decode(), re.MULTILINE)
        return float(found)

    before = count()
    yield
    assert count() - before <= at_most


def write_files(fs: FileSystem, path: str, count: int) -> dict[str, bytes]:
    contents = {f"{number:04}": os.urandom(100 + number) for number in range(count)}
    fs.write_many({f"{path}/{name}": content for name, content in contents.items()})
    return contents


def drop_pages(file: Path) -> None:
    with file.open("rb") as opened:
        os.posix_fadvise(opened.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def test_epochs_after_a_listing_make_one_call_for_each_directory(
    place: Place, fs: FileSystem, cluster: Cluster
) -> None:
    """A call for each file and epoch would make the master the limit of all training jobs together."""
    contents = write_files(fs, place.path, 40)
    assert place.here.is_dir()
    with status_calls(cluster, at_most=1):
        for _epoch in range(2):
            assert {file.name: file.stat().st_size for file in place.here.iterdir()}.keys() == contents.keys()
            assert {name: (place.here / name).read_bytes() for name in contents} == contents


def test_an_open_keeps_the_pages_of_an_unchanged_file(place: Place, fs: FileSystem) -> None:
    """Each epoch would fetch all files again. The page is locked, since some kernels reclaim idle ones early."""
    fs.write_bytes(f"{place.path}/f", b"kept")
    with (place.here / "f").open("rb") as file, mmap.mmap(file.fileno(), 0, mmap.MAP_SHARED | LOCKED, mmap.PROT_READ):
        (place.here / "f").open("rb").close()
        entry = Path("/proc/self/smaps").read_text().partition(f"{place.path}/f\n")[2]
    assert int(re.findall(r"^Rss: +(\d+)", entry, re.MULTILINE)[0]) > 0


def test_a_walk_needs_no_call_for_each_file_that_the_kernel_has_forgotten(
    host: Host, place: Place, fs: FileSystem, cluster: Cluster
) -> None:
    """`os.walk` reads a whole directory first. In a large one, the first entries are gone before it looks at them."""
    contents = write_files(fs, place.path, 100)
    assert sorted(file.name for file in place.here.iterdir()) == list(contents)
    with contextlib.ExitStack() as stack:
        directory = os.open(place.here, os.O_RDONLY)  # so that the kernel does not forget it, too
        stack.callback(os.close, directory)
        forget_names(host, place)
        with status_calls(cluster, at_most=2 * lookups_ahead.RUN_MIN):
            sizes = [os.stat(name, dir_fd=directory).st_size for name in list(contents)[:70]]
    assert sizes == [len(content) for content in contents.values()][:70]
    # The latest page has these two. The retry of a stale open must not get the old version from it again.
    fs.write_bytes(f"{place.path}/0070", b"new", overwrite=True)
    fs.delete(f"{place.path}/0071")
    assert (place.here / "0070").read_bytes() == b"new"
    with pytest.raises(FileNotFoundError):
        (place.here / "0071").read_bytes()


def forget_names(host: Host, place: Place) -> None:
    """Have the kernel drop the unused names of one mount, which it does whenever that is remounted."""
    (folder,) = (each for each in host.folders() if host.seen_here(each) == place.here.parent)
    host.run(f"mount --internal-only --options-mode ignore -o remount,nosuid,nodev {folder}")


def test_changes_through_the_mount_are_seen_at_once(place: Place) -> None:
    folder = place.here / "folder"
    folder.mkdir()
    file = folder / "f"
    for content in (b"first", b"the second"):
        file.write_bytes(content)
        drop_pages(file)
        assert file.read_bytes() == content
    file = file.rename(folder / "g")
    drop_pages(file)
    assert file.read_bytes() == b"the second"
    for changed, allowing in ((file, 0o644), (folder, 0o755)):
        changed.chmod(0o200)
        with pytest.raises(PermissionError):
            file.read_bytes()
        changed.chmod(allowing)
        assert file.read_bytes() == file.read_bytes() == b"the second"


def test_a_listing_allows_no_open_that_the_master_would_refuse(place: Place, fs: FileSystem) -> None:
    """It shows private files, and those of a directory that may be read but not entered."""
    fs.write_bytes(f"{place.path}/public", b"public", mode=0o644)
    fs.write_bytes(f"{place.path}/private", b"secret", mode=0o600)
    fs.create_directory(f"{place.path}/closed", mode=0o744)
    fs.write_bytes(f"{place.path}/closed/f", b"secret", mode=0o644)
    assert len(list(place.here.iterdir())) == 3
    assert (place.here / "public").read_bytes() == b"public"
    with contextlib.suppress(PermissionError):
        list((place.here / "closed").iterdir())
    for name in ("private", "closed/f"):
        with pytest.raises(PermissionError):
            (place.here / name).read_bytes()


def test_a_replaced_file_is_read_as_one_version_or_not_at_all(place: Place, fs: FileSystem, cluster: Cluster) -> None:
    """The kernel has the first half of the old version, and must not get the second half of the new one."""
    old, new, path, file = b"o" * 65536, b"n" * 65536, f"{place.path}/f", place.here / "f"
    fs.write_bytes(path, old)
    block = cluster.tier / str(fs.get_status(path).block_ids[0])
    with file.open("rb") as opened:
        assert opened.read() == old
        os.posix_fadvise(opened.fileno(), 32768, 0, os.POSIX_FADV_DONTNEED)
    fs.write_bytes(path, new, overwrite=True)
    wait_until(lambda: not block.exists(), 60, "the removal of the old block")
    try:
        assert file.read_bytes() == old  # if the kernel keeps the file in one large page
    except OSError as error:
        assert error.errno == errno.ESTALE
        assert file.read_bytes() == new


def test_an_evicted_block_is_fetched_again(place: Place, fs: FileSystem, cluster: Cluster) -> None:
    path, file = f"{place.path}/f", place.here / "f"
    fs.write_bytes(path, b"stored", write_type="CACHE_THROUGH")
    block = cluster.tier / str(fs.get_status(path).block_ids[0])
    drop_pages(file)
    fs.free(path)
    wait_until(lambda: not block.exists(), 60, "the eviction")
    assert file.read_bytes() == b"stored"


@pytest.mark.full
def test_a_block_that_has_moved_is_found_by_the_master(tmp_path: Path) -> None:
    """The kept status names only a worker that is gone, and the file is in no under storage."""
    with clusters.running(tmp_path / "cluster") as cluster, cluster.file_system() as fs:
        fs.write_bytes("/f", b"moved", write_type="MUST_CACHE")
        with mounted.host(tmp_path / "host", cluster.client) as host:
            file = host.mount(f"ro,open_timeout=600,{REMOTE}").here / "f"
            drop_pages(file)
            cluster.add_worker()
            fs.set_attribute("/f", replication_min=2)
            wait_until(lambda: len(fs.get_status("/f").blocks[0].locations) == 2, 120, "the second replica")
            cluster.worker.kill()
            assert file.read_bytes() == b"moved"


def test_a_revoked_token_opens_no_cached_file_for_long(tmp_path: Path) -> None:
    """No server sees the reads of pages that the kernel has, so the timeout is the only limit."""
    with secure.running(tmp_path / "cluster") as site, site.file_system("root") as root:
        root.write_bytes("/f", b"secret", mode=0o644, write_type="MUST_CACHE")
        token = site.token("ann")
        with mounted.host(tmp_path / "host", site.with_token(token.secret)) as host:
            file = host.mount("ro,open_timeout=600").here / "f"
            assert file.read_bytes() == b"secret"
            root.auth.revoke_token(token.info.id)

            def is_refused() -> bool:
                try:
                    return not file.read_bytes()
                except PermissionError:
                    return True

            wait_until(is_refused, 60, "the refusal")
