"""Mounting and unmounting as operators do it: commands, /etc/fstab, the systemd unit, signals, crashes, other users."""

from __future__ import annotations

import configparser
import os
import shlex
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from pyalluxio.client import FileSystem
from pyalluxio.fuse.kernel.mount_table import PID_ATTRIBUTE
from tests.support.e2e import cluster as clusters
from tests.support.e2e import mounted
from tests.support.e2e.cluster import Cluster
from tests.support.e2e.mounted import PROGRAM, ROOT, Host, finish, needs, needs_fuse
from tests.support.ports import free_port
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, needs_fuse]

OTHER_USER = "setpriv --reuid 54321 --regid 54321 --clear-groups"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with clusters.running(tmp_path_factory.mktemp("cluster")) as running:
        yield running


@pytest.fixture(scope="module")
def fs(cluster: Cluster) -> Iterator[FileSystem]:
    with cluster.file_system() as client:
        client.write_bytes("/data/hello", b"hello\n", recursive=True)
        yield client


@pytest.fixture
def host(cluster: Cluster, fs: FileSystem, tmp_path: Path) -> Iterator[Host]:
    with mounted.host(tmp_path, cluster.client) as made:
        yield made


def test_a_mount_is_listed_and_unmounted_unless_it_is_in_use(host: Host) -> None:
    folder = host.folder / "a folder"
    folder.mkdir()
    assert f"Mounted /data at {folder}." in host.run("alluxio fuse mount -o ro /data 'a folder/'")
    mount = host.at(folder)
    (line,) = (line for line in host.run("alluxio fuse list").splitlines() if str(folder) in line)
    assert line.split("  ")[0] == str(mount.process.pid)
    assert "Read-only file system" in host.run("touch 'a folder/new'", code=1)
    assert "already mounted" in host.run("alluxio fuse mount / 'a folder'", code=1)
    with (mount.here / "hello").open():
        assert "is in use" in host.run("alluxio fuse unmount 'a folder'", code=1)
    host.run("alluxio fuse unmount 'a folder'")
    assert (host.folders(), mount.process.is_alive()) == ([], False)


def test_unmount_reports_a_copy_in_another_namespace(host: Host) -> None:
    """The namespace of a test keeps no such copy, or it would disturb the other mounts of its machine."""
    mount = host.mount()
    with host.start(shlex.join(mounted.HOLDER)) as test, host.start("unshare --mount sh -c 'echo; cat'") as other:
        assert all(each.stdout is not None and each.stdout.readline() == "\n" for each in (test, other))
        assert "still used elsewhere" in host.run(f"alluxio fuse unmount --wait 1 {mount.folder}", code=1)
        mounted.finish(other)
        assert mount.process.wait(60)


def test_a_crashed_mount_is_reported_and_replaced(host: Host, fs: FileSystem) -> None:
    """Its supervisor has died, too. The file that was being replaced keeps its old content."""
    fs.write_bytes("/data/crash", b"old")
    mount = host.mount(path="/data")
    descriptor = os.open(mount.here / "crash", os.O_WRONLY | os.O_TRUNC)
    os.write(descriptor, bytes(10 << 20))
    mount.crash()
    with pytest.raises(OSError, match="not connected|connection abort"):
        os.close(descriptor)
    assert host.states() == {str(mount.folder): "crashed"}
    assert "a crashed process" in host.run(f"alluxio fuse mount /data {mount.folder}")
    assert (host.folders(), (mount.here / "crash").read_bytes()) == ([mount.folder], b"old")
    host.at(mount.folder).crash()
    host.run(f"alluxio fuse unmount {mount.folder}")
    assert host.folders() == []


@pytest.mark.full
def test_after_sigterm_open_files_can_be_finished_for_a_while(host: Host, fs: FileSystem) -> None:
    """One that is still open after that is discarded: half a file must not look complete."""
    mount = host.mount("stop_timeout=2", "/data")
    unfinished = os.open(mount.here / "unfinished", os.O_WRONLY | os.O_CREAT)
    os.write(unfinished, b"half")
    with (mount.here / "finished").open("wb", buffering=0) as file:
        mount.process.signal(signal.SIGTERM)
        wait_until(lambda: not host.folders(), what="the unmount")
        file.write(b"all")
    assert mount.supervisor is not None and mount.supervisor.wait(60)
    with pytest.raises(OSError, match="not connected"):
        os.close(unfinished)
    assert (fs.read_bytes("/data/finished"), fs.exists("/data/unfinished")) == (b"all", False)
    assert "/data/unfinished are discarded" in host.log_text()


@pytest.mark.full
def test_a_program_that_waits_for_the_cluster_can_be_killed(host: Host, cluster: Cluster) -> None:
    """And a forced unmount works without the cluster."""
    mount = host.mount()
    os.kill(cluster.master.pid, signal.SIGSTOP)
    try:
        with subprocess.Popen(["stat", mount.here / "anything"], env={}) as waiting:
            wchan = Path(f"/proc/{waiting.pid}/wchan")
            wait_until(lambda: "request" in wchan.read_text() or "fuse" in wchan.read_text(), what="the request")
            os.getxattr(mount.here, PID_ATTRIBUTE)  # answered after the mount has read the first
            waiting.terminate()
            assert waiting.wait(10) == -signal.SIGTERM
        host.run(f"alluxio fuse unmount --force {mount.folder}")
    finally:
        os.kill(cluster.master.pid, signal.SIGCONT)
    assert (host.folders(), mount.process.is_alive()) == ([], False)


@pytest.mark.full
def test_a_program_that_waits_for_a_worker_can_be_killed(host: Host, cluster: Cluster) -> None:
    mount = host.mount("direct_io,alluxio.user.short.circuit.enabled=false")
    cluster.worker.kill()
    try:
        with subprocess.Popen(["cat", mount.here / "data/hello"], env={}) as waiting:
            wait_until(lambda: "is waiting for a worker" in host.log_text(), 60, "the read")
            waiting.kill()
            assert waiting.wait(10) == -signal.SIGKILL
    finally:
        cluster.worker.start()
    assert (mount.here / "data/hello").read_text() == "hello\n"


def test_a_reader_that_is_killed_leaves_the_file_to_its_writer(host: Host, cluster: Cluster, fs: FileSystem) -> None:
    """Its read stores the file, which takes long while the master is away."""
    mount, content = host.mount("direct_io,staging_size=0"), os.urandom(10 << 20)
    with (mount.here / "data/pack").open("w+b", buffering=0) as file:
        file.write(content)
        read = f"import os; print(flush=True); os.pread({file.fileno()}, 10, 0)"
        os.kill(cluster.master.pid, signal.SIGSTOP)
        try:
            with subprocess.Popen(
                [sys.executable, "-c", read], pass_fds=[file.fileno()], stdout=subprocess.PIPE
            ) as child:
                assert child.stdout is not None and child.stdout.readline()
                wchan = Path(f"/proc/{child.pid}/wchan")
                wait_until(lambda: "request" in wchan.read_text() or "fuse" in wchan.read_text(), what="the request")
                os.getxattr(mount.here, PID_ATTRIBUTE)  # answered after the mount has read the first
                child.terminate()
                # It closes its descriptors only after the read has ended.
                wait_until(lambda: not list(Path(f"/proc/{child.pid}/fd").iterdir()), what="the end of the read")
                os.kill(cluster.master.pid, signal.SIGCONT)
        finally:
            os.kill(cluster.master.pid, signal.SIGCONT)
    assert fs.read_bytes("/data/pack") == content


def test_a_line_of_fstab_is_mounted_once_and_plain_umount_ends_the_process(host: Host, cluster: Cluster) -> None:
    folder = host.new_folder()
    (host.folder / "sbin").mkdir()
    (host.folder / "sbin/mount.fuse.alluxio").symlink_to(ROOT / "bin/mount.fuse.alluxio")
    (host.folder / "conf").mkdir()
    (host.folder / "conf/alluxio-site.properties").write_text(
        "".join(f"{key}={value}\n" for key, value in cluster.client.items())
    )
    options = f"_netdev,nofail,allow_other,conf={host.folder}/conf,log={host.folder}/logs,x-systemd.after=a.service"
    (host.folder / "fstab").write_text(f"alluxio:///data {folder} fuse.alluxio {options} 0 0\n")
    mount_all = 'env -i "$(command -v mount)" --fstab fstab --all'
    assert host.run(f"mount -t overlay -o lowerdir=sbin:/sbin/ sbin /sbin/; {mount_all}; {mount_all}") == ""
    mount = host.at(folder)
    assert (host.folders(), (mount.here / "hello").read_text()) == ([folder], "hello\n")
    host.run(f"umount {folder}")
    assert mount.process.wait(30)


def test_a_folders_write_type_gives_way_to_the_option_and_overrules_a_property(
    host: Host, cluster: Cluster, fs: FileSystem
) -> None:
    """Either would leave files unstored that the user has asked to write through, without a word."""
    key = "alluxio.user.file.writetype.default"
    fs.create_directory("/scratch")
    assert not cluster.alluxio("fsadmin", "pathConf", "add", "--property", f"{key}=MUST_CACHE", "/scratch").returncode
    (host.mount("write_type=CACHE_THROUGH").here / "scratch/kept").write_text("kept")
    assert fs.get_status("/scratch/kept").is_persisted
    assert cluster.alluxio("fs", "touch", f"-D{key}=THROUGH", "/stored").stderr == ""
    warning = cluster.alluxio("fs", "touch", f"-D{key}=THROUGH", "/scratch/lost").stderr
    assert warning.startswith(f"Warning: -D{key} has no effect in a folder with its own default")


def test_the_command_of_the_systemd_unit_reports_when_it_is_ready(host: Host) -> None:
    unit = configparser.ConfigParser(interpolation=None, strict=False)
    unit.read(ROOT / "deploy/systemd/alluxio-fuse@.service")
    folder = host.new_folder()
    command = unit["Service"]["ExecStart"].replace("/opt/alluxio/bin/alluxio", PROGRAM).replace("%f", str(folder))
    address = f"alluxio-test-{free_port()}"
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(f"\0{address}")
        manager.settimeout(60)
        service = host.start(f"export NOTIFY_SOCKET=@{address}; MOUNT_PATH=/data MOUNT_OPTIONS=ro; exec {command}")
        assert (unit["Service"]["Type"], manager.recv(100)) == ("notify", b"READY=1")
    assert (host.at(folder).here / "hello").read_text() == "hello\n"
    service.terminate()
    finish(service)
    assert host.folders() == []


@needs("setpriv")
def test_other_users_have_the_rights_of_the_modes_and_own_their_files(host: Host, fs: FileSystem) -> None:
    """With the commands of 2.9."""
    fs.create_directory("/shared", mode=0o777)
    fs.write_bytes("/shared/secret", b"", mode=0o600)
    folder = host.new_folder()
    host.run(f"{ROOT}/bin/alluxio-fuse mount -o allow_other,kernel_cache,max_read=131072 {folder} /shared")
    host.run(f"cd {folder}; {OTHER_USER} sh -c 'mkdir d && echo 1 > d/f && echo 2 >> d/f'")
    assert {(found.owner, found.group) for found in map(fs.get_status, ("/shared/d", "/shared/d/f"))} == {
        ("54321",) * 2
    }
    assert "Permission denied" in host.run(f"cd {folder}; {OTHER_USER} cat secret", code=1)
    assert "not permitted" in host.run(f"cd {folder}; chmod +t .; {OTHER_USER} rm -f secret", code=1)
    assert "/shared" in host.run(f"alluxio alluxio-fuse stat; alluxio alluxio-fuse umount {folder}")


def test_a_user_of_the_cluster_has_only_its_own_rights(host: Host, fs: FileSystem) -> None:
    fs.create_directory("/home")
    fs.set_attribute("/home", owner="guest")
    fs.write_bytes("/home/of-root", b"kept")
    fs.write_bytes("/home/secret", b"secret")
    fs.write_bytes("/for-all", b"kept")
    for path, mode in (("/home/secret", 0o622), ("/for-all", 0o666)):
        fs.set_attribute(path, mode=mode)
    mount = host.mount("alluxio.security.login.username=guest")
    # As git and tar do it: the file is read-only from the start, and gets its time later.
    host.run(f"cd {mount.folder}/home; (umask 222; echo own > own); touch -d @5 own")
    assert ((mount.here / "home/own").stat().st_mtime, fs.read_bytes("/home/own")) == (5, b"own\n")
    for command, message in [
        ("echo new > home/of-root", "Permission denied"),
        ("touch new", "Permission denied"),
        ("cat home/secret", "Permission denied"),
        ("cat <> home/secret", "Permission denied"),
        ("true >> home/secret", "Permission denied"),  # its content would have to be copied
        ("echo more >> for-all", "Permission denied"),  # the shell would not notice an error of `close`
        ("chmod 777 home/of-root", "Operation not permitted"),
        ("chown 54321 home/own", "Operation not permitted"),
    ]:
        assert message in host.run(f"cd {mount.folder}; {command}", code=1)
    assert fs.read_bytes("/home/of-root") == b"kept"


WITHOUT_PRIVILEGE = "setpriv --bounding-set -sys_admin env PATH=/nowhere"


@pytest.mark.parametrize(
    ("script", "message"),
    [
        ("alluxio fuse mount /missing m", "Create it first: alluxio fs mkdir /missing"),
        ("alluxio fuse mount /data/hello m", "only a directory can be mounted"),
        ("alluxio fuse mount / missing", "Create it first: mkdir -p"),
        ("alluxio fuse mount -o log=$PWD/m/logs / m", "would cover the log"),
        ("alluxio fuse mount -o staging=$PWD/missing / m", "Cannot write in the staging folder"),
        ("alluxio fuse mount -o connect_timeout=0.2 alluxio://127.0.0.1:{port}/ m", "No leading master answered at"),
        ("alluxio fuse unmount m", "No cluster is mounted"),
        ("mount -t tmpfs none /dev; alluxio fuse mount / m", "/dev/fuse does not exist. Run `modprobe fuse`"),
        pytest.param(
            f"{WITHOUT_PRIVILEGE} {PROGRAM} fuse mount / m", "Install the package fuse3", marks=needs("setpriv")
        ),
    ],
    ids=["path", "file", "folder", "log", "staging", "cluster", "unmount", "device", "fusermount"],
)
def test_a_start_that_fails_says_what_to_do(host: Host, script: str, message: str) -> None:
    output = host.run(f"mkdir m; {script.format(port=free_port())}", code=1)
    assert message in output
    assert (len(output.splitlines()), host.folders()) == (1, [])
