"""The image of the Dockerfile, built with buildah on a base of Debian packages, runs the chart."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.hosts import image
from tests.support.hosts.image import Image
from tests.support.hosts.kubernetes import images
from tests.support.hosts.kubernetes.job import Job
from tests.support.hosts.kubernetes.node import eventually
from tests.support.hosts.kubernetes.release import CSI, MARKS, SMALL, prepared

_WHY_NOT = image.why_not_buildable()
pytestmark = [*MARKS, pytest.mark.skipif(_WHY_NOT is not None, reason=_WHY_NOT or "")]

SIZE_MAX_MB = 450


@pytest.fixture(scope="module")
def built(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Image]:
    with image.built(tmp_path_factory.mktemp("image")) as found:
        yield found


def test_the_image_is_small_and_needs_no_compilation(built: Image) -> None:
    """On a read-only file system, modules that were not compiled in the build are compiled at every start."""
    root = built.root
    size_mb = sum(file.lstat().st_size for file in root.rglob("*")) >> 20
    print(f"The image has {size_mb} MB.")
    assert size_mb < SIZE_MAX_MB
    (package,) = root.glob("opt/alluxio/lib/*/site-packages/pyalluxio")
    assert len(list(package.rglob("*.pyc"))) == len(list(package.rglob("*.py"))) > 300
    assert not list(root.glob("opt/alluxio/bin/pip*")) and not (root / "source").exists()


def test_the_chart_runs_on_the_image(built: Image, tmp_path: Path) -> None:
    """The other tests of the chart use the checkout, which has files that the wheel might lack."""
    with prepared(tmp_path) as release:
        node = release.node
        node.import_images(built.archive)
        release.install(SMALL, CSI, {"image": image.NAME, "imageTag": image.TAG})
        assert "Passed the test" in release.helm("test", "--logs")
        eventually(lambda: "<html" in node.page(release.leader(), 19999, "/")[1], "a status page")
        release.upgrade({"worker": {"properties": {"alluxio.worker.serving.processes": 2}}})
        assert "FailedPreStopHook" not in node.events()
        Job.start(release).finish()


def test_the_image_keeps_its_health_check(built: Image) -> None:
    """`docker compose up --wait` depends on it. test_compose.py runs it."""
    assert built.health_check == images.health_check()
