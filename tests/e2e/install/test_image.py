"""The image of the Dockerfile, built with buildah on a base of Debian packages, runs the chart and the Compose file."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.peer import helm
from tests.peer.helm import Manifest
from tests.support.hosts import image
from tests.support.hosts.image import Image
from tests.support.hosts.installed_chart import JOB, MARKS, Job, call_s3, installed, node_in
from tests.support.hosts.pods import TIMEOUT_S, Container, Launch, Node
from tests.support.waiting import wait_until

_WHY_NOT = image.why_not_buildable()
pytestmark = [
    pytest.mark.e2e,
    pytest.mark.full,
    pytest.mark.timeout(2400),
    *MARKS,
    pytest.mark.skipif(_WHY_NOT is not None, reason=_WHY_NOT or ""),
]

SIZE_MAX_MB = 450


@pytest.fixture(scope="module")
def built(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Image, Path]]:
    with image.built(tmp_path_factory.mktemp("image")) as found:
        yield found


def test_the_image_is_small_and_needs_no_compilation(built: tuple[Image, Path]) -> None:
    """On a read-only file system, modules that were not compiled in the build are compiled at every start."""
    _, root = built
    size_mb = sum(file.lstat().st_size for file in root.rglob("*")) >> 20
    print(f"The image has {size_mb} MB.")
    assert size_mb < SIZE_MAX_MB
    (package,) = root.glob("opt/alluxio/lib/*/site-packages/pyalluxio")
    assert len(list(package.rglob("*.pyc"))) == len(list(package.rglob("*.py"))) > 300
    assert not list(root.glob("opt/alluxio/bin/pip*")) and not (root / "source").exists()


def test_the_chart_runs_on_the_image(built: tuple[Image, Path], tmp_path: Path) -> None:
    """The other tests of the chart use the checkout, which has files and programs that the image might lack."""
    with node_in(tmp_path, built[0]) as node:
        release = installed(node)
        assert "Passed the test" in release.run_hooks("test", release.objects)
        job = Job.start(release)
        leader = release.leader()
        wait_until(lambda: "<html" in leader.get("/")[1], TIMEOUT_S, "a status page")
        release.upgrade({"logging": {"format": "json"}})
        assert len(release.roll("master") + release.roll("worker")) == 5
        assert '"level": "INFO"' in release["alluxio-worker-0"].output()
        job.finish()


@helm.needs("docker-compose")
def test_the_services_of_the_compose_file(built: tuple[Image, Path], tmp_path: Path) -> None:
    """`down` and `up` give every container a new address, and must keep the files."""
    services = helm.compose_services()
    with node_in(tmp_path, built[0]) as node:
        running = up(node, built[1], services)
        (proxy,) = [pod for pod in node.pods if pod.name == "proxy"]
        call_s3(proxy, "create_bucket", Bucket="bucket")
        call_s3(proxy, "put_object", Bucket="bucket", Key="kept", Body=b"content")
        for container in running.values():
            assert container.terminate(30) == 0
        for pod in node.pods:
            pod.kill()

        alone = up(node, built[1], {"master1": services.pop("master1")}, waits=False)["master1"]
        wait_until(lambda: "No leader" in alone.run(*node.image.health_check).stdout, TIMEOUT_S, "the reason")
        assert alone.run(*node.image.health_check).returncode == 1
        up(node, built[1], services)
        assert alone.run("alluxio", "fs", "cat", "/bucket/kept").stdout == "content"
        job = Job(node.add("job").start("job", Launch(JOB, services["worker1"]["environment"], node.image.user)))
        job.finish()


def up(node: Node, root: Path, services: dict[str, Manifest], *, waits: bool = True) -> dict[str, Container]:
    """Start services as Docker would; with `waits`, return when the image's health check passes in all."""
    running = {}
    for name, service in services.items():
        pod = node.add(service["hostname"])
        node.names.publish(name, pod.address)
        volumes = {}
        for volume in service["volumes"]:
            folder = node.folder / "volumes" / volume["source"]
            if not folder.exists():
                shutil.copytree(root / volume["target"][1:], folder)  # with the mode that the image has there
            volumes[volume["target"]] = folder, False
        for path, size_bytes in {"/dev/shm": service.get("shm_size", 64 << 20), "/tmp": 64 << 20}.items():
            folder = pod.folder / Path(path).name
            folder.mkdir()
            pod.in_memory(folder, int(size_bytes))
            volumes[path] = folder, False
        command = [*(service.get("entrypoint") or node.image.entrypoint), *service["command"]]
        running[name] = pod.start(name, Launch(command, service["environment"], node.image.user, volumes))
    for name, container in running.items() if waits else ():
        wait_until(lambda each=container: not each.run(*node.image.health_check).returncode, TIMEOUT_S, name)
    return running
