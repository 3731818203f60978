"""The files and libraries of pyalluxio-client suffice for a secure cluster, also without what only Linux has.

Nothing is installed here, see test_installed.py: links stand in for the files of the wheel and of its libraries.
"""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest

from tests.support.e2e import secure
from tests.support.e2e.cluster import HOST
from tests.support.e2e.light_client import PROJECT, lay_out
from tests.support.e2e.secure import SecureCluster
from tests.support.ports import free_port
from tests.support.scale import sample
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server

pytestmark = pytest.mark.e2e

PROGRAM = Path(__file__).parents[2] / "support/e2e/light_program.py"
FALLBACK = {"alluxio.user.ufs.fallback.enabled": "true", "alluxio.user.ufs.fallback.mounts": "/data=s3://light"}
REMEDY = (
    'Reading s3:// directly needs obstore, botocore, urllib3, defusedxml: run pip install "pyalluxio-client[storage]".'
)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return lay_out(tmp_path_factory.mktemp("site"), PROJECT["dependencies"])


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SecureCluster]:
    with secure.running(tmp_path_factory.mktemp("cluster")) as found:
        yield found


@pytest.fixture(scope="module")
def with_token(servers: SecureCluster) -> dict[str, str]:
    return servers.with_token(servers.token("root").secret)


def run(site: Path, home: Path, platform: str, step: str, properties: Mapping[str, str], *arguments: str) -> str:
    command = [sys.executable, "-S", "-P", PROGRAM, platform, step, json.dumps(properties), *arguments]
    variables = {"PYTHONPATH": str(site), "HOME": str(home), "LANG": "C.UTF-8", "AWS_EC2_METADATA_DISABLED": "true"}
    done = subprocess.run(command, env=variables, cwd=home, capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0 and "Traceback" not in done.stdout + done.stderr, done.stdout + done.stderr
    return done.stdout


@pytest.mark.parametrize("platform", sample(["linux", "darwin", "win32"], "win32"))
def test_reading_and_writing(platform: str, site: Path, with_token: dict[str, str], tmp_path: Path) -> None:
    """One import of a server's library, or one call that only Linux has, would end the first program on a laptop."""
    assert run(site, tmp_path, platform, "work", with_token) == "done\n"


@pytest.mark.full
@pytest.mark.parametrize(("platform", "words"), [("linux", "content"), ("darwin", "spawn or forkserver")])
def test_forked_children(platform: str, words: str, site: Path, with_token: dict[str, str], tmp_path: Path) -> None:
    """Without uvloop a DataLoader's workers must still work on Linux; on macOS they must not hang."""
    assert words in run(site, tmp_path, platform, "forked", with_token)


def test_a_fallback_without_the_extra_warns_and_uses_the_cluster(
    site: Path, servers: SecureCluster, with_token: dict[str, str], tmp_path: Path
) -> None:
    """The property may come from the cluster, so it must not stop the client; but an outage is too late to warn."""
    with servers.file_system("root") as fs:
        fs.write_bytes("/cached", b"content")
    printed = run(site, tmp_path, "linux", "read", with_token | FALLBACK, "/cached")
    assert printed == f"In an outage, reads of /data will wait for the cluster. {REMEDY}\ncontent\n"


@pytest.mark.full
@pytest.mark.parametrize(("platform", "has_extra"), [("linux", False), ("darwin", True), ("win32", True)])
def test_an_outage(platform: str, has_extra: bool, s3: S3Server, tmp_path: Path) -> None:
    """The extra has all that a direct read needs, on every system."""
    bucket = s3.new_bucket()
    s3.put(bucket, "key", b"from the bucket")
    extra = PROJECT["optional-dependencies"]["storage"] if has_extra else []
    properties = FALLBACK | {
        "alluxio.user.ufs.fallback.mounts": f"/data=s3://{bucket}",
        "alluxio.master.rpc.addresses": f"{HOST}:{free_port()}",
        "alluxio.user.ufs.fallback.timeout": "100ms",
        "alluxio.user.rpc.retry.max.duration": "2s",
        "alluxio.underfs.s3.endpoint": s3.endpoint,
        "alluxio.underfs.s3.region": "us-east-1",
        "s3a.accessKeyId": KEY_ID,
        "s3a.secretKey": SECRET,
    }
    site = lay_out(tmp_path / "site", [*PROJECT["dependencies"], *extra])
    printed = run(site, tmp_path, platform, "read", properties, "/data/key")
    assert ("from the bucket" in printed, REMEDY in printed) == (has_extra, not has_extra), printed
