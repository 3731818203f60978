"""The CSI driver on a secure cluster, called as the kubelet and the provisioner do, with real mounts in pods."""

from __future__ import annotations

import contextlib
import hashlib
import random
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple

import grpc
import psutil
import pytest

from pyalluxio import FileSystem
from pyalluxio.csi.controller import CLAIM_NAMESPACE
from pyalluxio.wire.gen import csi_pb2 as pb
from tests.support import oidc
from tests.support.e2e import kubelet, secure
from tests.support.e2e.kubelet import Kubelet
from tests.support.e2e.mounted import finish, needs, needs_fuse
from tests.support.e2e.secure import SecureCluster
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, needs_fuse, needs("setpriv")]

MODEL = random.Random(1).randbytes(3 << 20)
OF_ML = {CLAIM_NAMESPACE: "ml"}


class Site(NamedTuple):
    cluster: SecureCluster
    root: FileSystem
    issuer: oidc.OidcIssuer
    node: Kubelet

    def jwt(self, namespace: str = "ml", account: str = "trainer", **claims: object) -> str:
        of_kubernetes: dict[str, Any] = {"kubernetes.io": {"namespace": namespace}, **claims}
        return self.issuer.token(f"system:serviceaccount:{namespace}:{account}", **of_kubernetes)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """Even the mounter has the superuser's certificate here, which no pod must get to use."""
    folder = tmp_path_factory.mktemp("csi")
    with (
        oidc.running() as issuer,
        secure.running(folder, master=issuer.properties()) as cluster,
        cluster.file_system("root") as root,
        kubelet.running(folder / "n", cluster.certified("root"), cluster.certified("root"), oidc.AUDIENCE) as node,
    ):
        root.create_directory("/models", mode=0o777)
        root.write_bytes("/models/model", MODEL)
        root.write_bytes("/models/private", b"of root", mode=0o600)
        yield Site(cluster, root, issuer, node)


@contextlib.contextmanager
def refused(code: str, text: str = "") -> Iterator[None]:
    with pytest.raises(grpc.RpcError) as caught:
        yield
    assert caught.value.code().name == code and text in caught.value.details(), caught.value.details()


def answer(pod: subprocess.Popen[str]) -> str:
    """Let a pod that waits in `read` continue; return its next line."""
    assert pod.stdin is not None and pod.stdout is not None
    pod.stdin.write("\n")
    pod.stdin.flush()
    return pod.stdout.readline().strip()


def test_a_pod_outlives_restarts_of_the_driver_and_of_the_mounter(site: Site) -> None:
    """Every upgrade restarts the driver, and a training job must not notice. `direct_io` rules out the page cache."""
    node, digest = site.node, hashlib.sha256(MODEL).hexdigest()

    def publish() -> None:
        node.publish("a", "pv-1", path="/models", jwt=site.jwt(), flags=["direct_io"])

    publish()
    pod = node.start_pod(
        "a",
        """read; exec 3< /mnt/model 4> /mnt/written; echo first >&4; echo open
        read; sha256sum <&3
        read; echo second >&4; exec 3<&- 4>&-; echo closed
        read; cat /mnt/model 2>&1 || true
        read; sha256sum < /mnt/model""",
    )
    assert answer(pod) == "open"
    node.kill("node", "controller")
    assert answer(pod).startswith(digest)
    node.start("node", "controller")
    publish()
    assert node.host.folders() == [node.pods / "a"]
    assert answer(pod) == "closed"
    wait_until(lambda: site.root.get_status("/models/written").is_completed)
    assert site.root.read_bytes("/models/written") == b"first\nsecond\n"

    node.run_pod("a", "echo kept > /mnt/file; sync /mnt/file", sub_path="part")
    node.kill("mounter")
    assert "not connected" in answer(pod)
    with refused("UNAVAILABLE", "mounter's pod on n1"):
        publish()
    node.start("mounter")
    publish()
    assert answer(pod).startswith(digest)
    finish(pod)
    assert node.run_pod("a", "cat /mnt/file", sub_path="part") == "kept\n", "a container restarts"
    for _ in range(2):
        node.unpublish("a")
        assert node.host.folders() == [] and [*node.pods.iterdir(), *node.state.iterdir()] == []
    assert list(node.host.folder.glob("logs/fuse*")) == []


def test_a_dynamic_volume_belongs_to_the_namespace_of_its_claim(site: Site) -> None:
    """Any user id of the pod can work in it, the cluster knows the service account, and a new token takes over."""
    node, volume = site.node, site.node.create("pvc-1", OF_ML)
    assert volume == node.create("pvc-1", OF_ML) == "/volumes/pvc-1"
    with refused("ALREADY_EXISTS", "another capacity"):
        node.create("pvc-1", OF_ML, 2 << 30)
    node.publish("b", volume, jwt=(first := site.jwt()))
    script = "cd /mnt; mkdir -m 700 d; echo text > d/f; chmod 600 d/f; touch -d 2020-01-01 d/f; cp -p d/f g; cat g"
    assert node.run_pod("b", f"{script}; stat -c %u:%g g") == "text\n54321:54321\n"
    assert site.root.get_status(f"{volume}/g").owner == "serviceaccount.ml.trainer"
    stranger = FileSystem(properties=site.cluster.with_token(site.jwt("web")))
    with stranger, pytest.raises(PermissionError):
        stranger.list_status(volume)

    node.publish("b", volume, jwt=(second := site.jwt(jti="second")))
    assert [file.read_text() for file in node.state.glob("*/token")] == [second]
    with refused("ALREADY_EXISTS", "other options"):
        node.publish("b", volume, jwt=(third := site.jwt(jti="third")), readonly=True)
    assert [file.read_text() for file in node.state.glob("*/token")] == [third]
    with refused("ALREADY_EXISTS", "Unpublish it first"):
        node.publish("b", "/models", jwt=first)
    assert not any(token in node.host.log_text() for token in (first, second, third))
    node.unpublish("b")

    assert (site.cluster.cluster.ufs / "volumes/pvc-1").is_dir()
    for _ in range(2):
        node.delete(volume)
        assert not site.root.exists(volume) and not (site.cluster.cluster.ufs / "volumes/pvc-1").exists()


def test_two_accounts_share_a_volume_from_before_secure_mode(site: Site) -> None:
    """It is open to all users, and its files are the superuser's. The manual's commands make it like a new one."""
    node, root, volume = site.node, site.root, "/older"
    root.create_directory(volume, mode=0o777, write_type="CACHE_THROUGH")
    root.create_directory(f"{volume}/d", mode=0o700)
    root.write_bytes(f"{volume}/d/private", b"old\n", mode=0o600)
    root.set_attribute(volume, mode=0o700)
    entries = ["group:serviceaccounts.ml:rwx", "default:group:serviceaccounts.ml:rwx"]
    root.set_acl(volume, "MODIFY", entries, recursive=True)
    node.publish("f", volume, jwt=site.jwt(), flags=["attr_timeout=0", "entry_timeout=0"])
    node.publish("g", volume, jwt=site.jwt(account="reviewer"))

    assert node.run_pod("f", "cd /mnt/d; cat private; echo new > private; sync private") == "old\n"
    node.run_pod(
        "f", "cd /mnt; mkdir e; echo 1 > e/a; echo 2 > e/a; echo 1 > e/b; touch e/c; sync e/*", sub_path="d/run"
    )
    script = "cd /mnt/e; cat a; echo 3 > a; echo 2 >> b; touch c; mv c d; rm d; mkdir f; echo 4 > f/g; sync * f/g"
    assert node.run_pod("g", script, sub_path="d/run") == "2\n"
    assert node.run_pod("f", "cd /mnt; cat e/a e/b e/f/g; rm -r e", sub_path="d/run").split() == ["3", "1", "2", "4"]
    assert node.run_pod("g", "cat /mnt/d/private") == "new\n"
    with FileSystem(properties=site.cluster.with_token(site.jwt("web"))) as stranger, pytest.raises(PermissionError):
        stranger.list_status(volume)
    node.unpublish("f")
    node.unpublish("g")


def test_a_read_only_volume_with_the_token_of_a_secret(site: Site) -> None:
    """Calls that arrive together make one mount, `rw` does not undo the pod's `readOnly`, and Ann is not root."""
    node, secrets = site.node, {"token": f"{site.cluster.token('ann').secret}\r\n"}

    def publish(_: int) -> str:
        try:
            node.publish("c", "/models", jwt=site.jwt(), secrets=secrets, flags=["rw", "processes=2"], readonly=True)
        except grpc.RpcError as error:
            return str(error.code().name)
        return "OK"

    with ThreadPoolExecutor(4) as threads:
        assert {"OK"} <= set(threads.map(publish, range(4))) <= {"OK", "ABORTED"}
    assert node.host.folders() == [node.pods / "c"]
    site.root.write_bytes("/models/of-ann", b"hers", mode=0o600, write_type="MUST_CACHE")
    site.root.set_attribute("/models/of-ann", owner="ann")
    output = node.run_pod("c", "cat /mnt/of-ann; ! cat /mnt/private; touch /mnt/new", code=1)
    assert output.startswith("hers") and "Permission denied" in output and "Read-only file system" in output
    (request,) = (file for file in node.state.glob("*/request") if "processes=2" in file.read_text())
    family = psutil.Process().children(recursive=True)  # the mount knows only its ids in the mounter's container
    of_mount = [
        each for each in family if str(request.with_name("mount")) in (each.as_dict(["cmdline"])["cmdline"] or ())
    ]
    assert len(of_mount) == 3
    of_mount[-1].kill()
    assert node.run_pod("c", "sha256sum < /mnt/model").startswith(hashlib.sha256(MODEL).hexdigest())
    node.unpublish("c")


def test_refused_volumes_leave_nothing(site: Site) -> None:
    """Above all, a pod without a token does not get the rights of the node's certificate."""
    node = site.node
    with refused("UNAUTHENTICATED", "tokenRequests"):
        node.publish("d", "/models")
    with refused("UNAUTHENTICATED"):
        node.publish("d", "/models", jwt=site.jwt(aud="another"))
    with refused("NOT_FOUND"):
        node.publish("d", "/missing", jwt=site.jwt())
    with refused("INVALID_ARGUMENT", "is a file"):
        node.publish("d", "/models/model", jwt=site.jwt())
    with refused("INVALID_ARGUMENT", "'conf'"):
        node.publish("d", "/models", jwt=site.jwt(), flags=["ro,conf=/etc"])
    request = pb.MountRequest(target=str(node.pods / "d"), path="/models")
    with grpc.insecure_channel(f"unix:{node.socket_of('mounter')}", options=[]) as channel:
        mount = channel.unary_unary("/pyalluxio.csi.Mounter/Mount")
        with refused("UNAUTHENTICATED", "has no token"):
            mount(request.SerializeToString(), timeout=60)
    assert [*node.pods.iterdir(), *node.state.iterdir()] == []
    assert not any(node.socket_of(part).stat().st_mode & 0o077 for part in ("controller", "node", "mounter"))


def test_only_folders_of_the_driver_are_deleted(site: Site) -> None:
    """A volume's id or name may be that of a folder with the only copy of a data set."""
    node, ufs = site.node, site.cluster.cluster.ufs
    moved, outer = node.create("moved", {"parent": "/team"}), node.create("outer", {"parent": "/team"})
    assert not site.root.exists("/team/older")
    for folder in (ufs / "team/older", ufs.parent / "bucket"):
        folder.mkdir()
        (folder / "data").write_text("kept")
    with refused("ALREADY_EXISTS", "has not created it"):
        node.create("older", {"parent": "/team"})
    site.root.rename(moved, "/team/archive")
    for volume_id in ("/team/older", "/team/archive", "/team", "/", "/models/model", "pv-1", f"{outer}/.."):
        node.delete(volume_id)
    site.root.mount(f"{outer}/bucket", str(ufs.parent / "bucket"))
    with refused("FAILED_PRECONDITION", "Unmount that first"):
        node.delete(outer)
    assert sorted(each.name for each in site.root.list_status("/team")) == ["archive", "older", "outer"]
    assert (ufs / "team/older/data").exists() and (ufs.parent / "bucket/data").exists()


def test_a_close_waits_for_a_late_token(site: Site) -> None:
    """A Secret's new token reaches the node after the old one has ended. A refused close would drop a checkpoint."""
    node, first = site.node, site.cluster.token("ann")
    node.publish("h", "/models", secrets={"token": first.secret}, flags=["entry_timeout=0", "attr_timeout=0"])
    pod = node.start_pod(
        "h",
        """read; cd /mnt; exec 3> small 4> large; echo text >&3; for i in {1..6}; do cat model; done >&4; echo open
        read; echo closing; exec 4>&- 3>&-
        read; sync small large; echo closed""",
    )
    assert answer(pod) == "open"
    site.root.auth.revoke_token(first.info.id)
    node.run_pod("h", "while ls /mnt; do sleep 0.2; done")
    assert answer(pod) == "closing"
    wait_until(lambda: "wait for a valid token" in node.host.log_text(), 30, "a close that waits")
    second = site.cluster.token("ann")
    node.publish("h", "/models", secrets={"token": second.secret}, flags=["entry_timeout=0", "attr_timeout=0"])
    assert answer(pod) == "closed"
    finish(pod)
    node.unpublish("h")
    assert site.root.read_bytes("/models/small") == b"text\n"
    assert hashlib.sha256(site.root.read_bytes("/models/large")).digest() == hashlib.sha256(MODEL * 6).digest()


@pytest.mark.full
@pytest.mark.parametrize("is_late", [False, True], ids=["renewed in time", "renewed late"])
def test_open_files_outlive_the_first_token(site: Site, is_late: bool) -> None:
    """The tokens of service accounts last an hour, and jobs last days. The large file is being streamed meanwhile."""
    node, expires_s, volume = site.node, int(time.time()) + 40, site.node.create(f"late-{is_late}", OF_ML)
    site.root.write_bytes(f"{volume}/model", MODEL)
    node.publish("e", volume, jwt=site.jwt(exp=expires_s), flags=["direct_io"])
    pod = node.start_pod(
        "e",
        """read; cd /mnt; exec 5> >(cat >> log); exec 3< model 4> large
        for i in {1..30}; do cat model; done >&4; echo a >&5; echo open
        read; echo b >&5; echo logged
        read; cat <&3 >&4; echo c >&5; exec 4>&- 5>&-; wait $!; sync large log; echo closed""",
    )
    assert answer(pod) == "open"
    if not is_late:
        node.publish("e", volume, jwt=site.jwt(), flags=["direct_io"])
    wait_until(lambda: time.time() > expires_s + 12, 60, "the end of the first token's connections")
    assert answer(pod) == "logged"
    if is_late:
        with pytest.raises(AssertionError, match="Permission denied"):
            node.run_pod("e", "sha256sum /mnt/model")
        wait_until(lambda: '"log" are not stored yet' in node.host.log_text(), 30, "a refused append")
        node.publish("e", volume, jwt=site.jwt(), flags=["direct_io"])
    assert node.run_pod("e", "sha256sum < /mnt/model").startswith(hashlib.sha256(MODEL).hexdigest())
    assert answer(pod) == "closed"
    finish(pod)
    node.unpublish("e")
    assert site.root.read_bytes(f"{volume}/log") == b"a\nb\nc\n"
    assert hashlib.sha256(site.root.read_bytes(f"{volume}/large")).digest() == hashlib.sha256(MODEL * 31).digest()
