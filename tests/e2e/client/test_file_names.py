"""Names that Linux allows, from a local folder into the cluster and its under storage, and back."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.peer.shells import OfficialShells
from tests.support.e2e import cluster
from tests.support.e2e.cluster import Cluster

pytestmark = [pytest.mark.e2e, pytest.mark.full]

NAMES = [""" it's "so" 100% %41 a+b #1 a* [a] ~ a&b=c;d $HOME `id` {a,b} <a> a@b a:b """, "-rf", "...", "a*", "file:"]
NAMES += ["caf\u00e9", "cafe\u0301", "🎉", "two\nlines", "a\tb"]
# The official shell writes no local file with such a name, as its temporary ones are longer.
LONG = ["n" * 255, "ü" * 127]


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with cluster.running(tmp_path_factory.mktemp("served")) as running:
        yield running


@pytest.fixture
def named(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A local folder with a folder for each name, in which a file has that name."""
    folder = tmp_path_factory.mktemp("named")
    for name in [*NAMES, *LONG]:
        (folder / name).mkdir()
        (folder / name / name).write_text(name)
    return folder


def content(folder: Path) -> dict[str, str]:
    return {str(file.relative_to(folder)): file.read_text() for file in folder.rglob("*") if file.is_file()}


def test_names_reach_the_under_storage_and_come_back(served: Cluster, named: Path, tmp_path: Path) -> None:
    """A backup is worth what can be restored from it, under the names that programs look for."""
    done = served.alluxio("fs", "copyFromLocal", named, "/in", user_file_writetype_default="THROUGH")
    assert (done.returncode, done.stderr) == (0, "")
    assert content(served.ufs / "in") == content(named)
    done = served.alluxio("fs", "copyToLocal", "/in", tmp_path / "out")
    assert (done.returncode, done.stderr) == (0, "")
    assert content(tmp_path / "out") == content(named)
    done = served.alluxio("fs", "rm", "--literal", "/in/a*/a*")
    assert done.returncode == 0, done.stderr
    assert not (served.ufs / "in" / "a*" / "a*").exists()


@pytest.mark.java
def test_official_programs_see_the_same_names(
    served: Cluster, named: Path, tmp_path: Path, shells: OfficialShells
) -> None:
    """Spark reads what a Python program has written, and the other way round."""
    for name in LONG:
        shutil.rmtree(named / name)
    assert served.alluxio("fs", "copyFromLocal", named, "/ours").returncode == 0
    listed = shells.fs(served.client, "ls", "-R", "/ours").text
    assert [name for name in NAMES if f" /ours/{name}/{name}\n" not in listed] == []
    assert shells.fs(served.client, "copyToLocal", "/ours", str(tmp_path / "theirs")).code == 0
    assert content(tmp_path / "theirs") == content(named)
    for name in NAMES:
        if ":" in name:
            shutil.rmtree(tmp_path / "theirs" / name)  # the official shell takes what is before it for a scheme
    assert shells.fs(served.client, "copyFromLocal", str(tmp_path / "theirs"), "/theirs").code == 0
    assert served.alluxio("fs", "copyToLocal", "/theirs", tmp_path / "back").returncode == 0
    assert content(tmp_path / "back") == {f"{name}/{name}": name for name in NAMES if ":" not in name}
