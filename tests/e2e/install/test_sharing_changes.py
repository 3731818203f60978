"""A shared cache that is made from an older or a brand-new one, and hosts that fail to join, stop, or leave."""

from __future__ import annotations

import re
import shlex
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from pyalluxio import __version__
from tests.support.e2e import older_program
from tests.support.hosts.sharing import (
    FOLDER,
    PORTS,
    START,
    UPLOAD,
    age_certificate,
    lake_server,
    token_in,
    type_lines,
)
from tests.support.hosts.users import site_before
from tests.support.storage import seaweedfs_server
from tests.support.storage.s3_server import S3Server

pytestmark = [
    pytest.mark.full,
    pytest.mark.hosts,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not seaweedfs_server.is_there(), reason=seaweedfs_server.WHY_MISSING),
]


@pytest.fixture
def s3(tmp_path: Path) -> Iterator[S3Server]:
    with lake_server(tmp_path) as server:
        yield server


@pytest.mark.parametrize("release", ["100f9ef8", "6d7f78d7"])
def test_the_cache_of_a_release_is_shared_with_its_content(s3: S3Server, release: str, tmp_path: Path) -> None:
    """Its only copy of a file must survive, and neither its keys nor its local folders may reach others unasked."""
    source = older_program.source_of(release, tmp_path / "old")
    with site_before(s3.endpoint, PORTS) as site:
        shutil.copytree(source, site.host("h1").root / "opt/old")
        site.run(
            "h1",
            """set -e; export PYTHONPATH=/opt/old; mkdir diary; echo mine > diary/today; alluxio up diary
            alluxio up s3://lake/images --mount images --option s3a.accessKeyId=$AWS_ACCESS_KEY_ID \\
                --option s3a.secretKey=$AWS_SECRET_ACCESS_KEY
            cat images/* > /dev/null
            alluxio fs copyFromLocal diary/today /lake/images/only -Dalluxio.user.file.writetype.default=MUST_CACHE""",
        )
        assert "never opens local files" in site.run("h1", "! alluxio up --share")
        assert "--share-keys" in site.run("h1", "alluxio fs unmount /diary && ! alluxio up --share")
        assert not re.search(r"(0\.0\.0\.0|\*|\]):\d{3}", site.run("h1", "ss -Hltn"))
        printed = site.run("h1", "alluxio up --share --share-keys")
        joined = site.run("g1", f"AWS_SECRET_ACCESS_KEY=none alluxio join {token_in(printed, 'worker')} --mount images")
        assert "s3a.secretKey" in joined
        site.gets.clear()
        for name in ("h1", "g1"):
            assert site.run(name, "cat images/* > /dev/null && cat images/only") == "mine\n"
        assert site.gets == []
        site.run("h1", "alluxio auth certificate create bob && ALLUXIO_CONF_DIR=$PWD/alluxio-bob alluxio auth whoami")
        site.run("h1", "alluxio fsadmin backup $PWD/backups && alluxio info report && alluxio quota list")
        site.run("g1", "alluxio fs distributedCp /lake/images/1 /lake/images/copy && cmp images/1 images/copy")
        assert "cannot be read" in site.run("h1", "! PYTHONPATH=/opt/old alluxio up")


def test_a_failed_join_leaves_the_cluster_as_it_was(s3: S3Server) -> None:
    """A second master that has half joined would take the first one's majority."""
    with site_before(s3.endpoint, PORTS) as site:
        token = token_in(site.run("h1", START[0].command), "master")
        join = f"alluxio join {token} --master"

        def refusal(line: str = join) -> str:
            return site.run("h2", f"! {line} && ! test -e {FOLDER}")

        assert "needs its own access to s3://lake" in refusal(f"AWS_SECRET_ACCESS_KEY=wrong {join}")
        for fake, reason in (
            ("time.time = lambda now=time.time: now() + 150", r"clock differs from the leader's by \+1\d\d s"),
            ("time.time = lambda now=time.time: now() - 150", r"clock differs from the leader's by -1\d\d s"),
            ("time.time = lambda: 0.0", "is not valid: correct the clock"),
            ("pyalluxio.__version__ = '99.0.0'", f"runs pyalluxio {__version__}, and this host 99.0.0"),
        ):
            program = f"import pyalluxio, runpy, time; {fake}; runpy.run_module('pyalluxio', run_name='__main__')"
            assert re.search(reason, refusal(f"python -c {shlex.quote(program)} join {token} --master"))
        for name, reason in (
            ("h2", "cannot reach this host at 10.77.0.2, port 19200"),
            ("h1", "cannot reach h1:19200"),
        ):
            site.open_only(name, set(PORTS) - {19200})
            assert reason in refusal()
            site.open_only(name, PORTS)
        site.run("other", START[0].command)
        assert "belongs to another cluster" in refusal(f"{join} --via other")
        site.host("other").power_off()
        assert "has not joined" in refusal(f"{join} --mount /etc/closed")  # it fails after the master has its vote

        def signalled(name: str) -> str:
            started = f"until test -e {FOLDER}/run/worker1.pid || ! kill -0 $!; do sleep 0.05; done"
            return f"{{ {join} & {started}; kill -{name} $!; wait $!; }}"

        assert "has not joined" in refusal(signalled("TERM"))
        assert "10.77.0.2" not in site.run("h1", "alluxio quorum info && alluxio fs mkdir /lake/new")
        site.run("h2", f"! {signalled('KILL')}")
        assert "has joined as a master" in site.run("h2", f"ALLUXIO_JOIN_TOKEN={token} alluxio join --master")


def test_hosts_stop_renew_and_leave_without_a_loss(s3: S3Server) -> None:
    """`g1` joins while there is one master, and has to outlive it."""
    with site_before(s3.endpoint, PORTS) as site:
        printed = site.run("h1", "alluxio up s3://lake/images --share")
        # With the short wait of a single host, the leader could not slow the heartbeats of many workers down.
        assert site.run("h1", "alluxio conf get --master alluxio.master.worker.connect.wait.time") == "5sec\n"
        type_lines(site, [START[3], *START[1:3]], printed)
        site.run("h2", "alluxio up s3://lake/private")
        assert "run this on a master" in site.run("g1", "! alluxio up s3://lake")
        for name in ("g1", "h3"):
            file = f"{FOLDER}/conf/tls/node.pem"
            age_certificate(site, name, "h2", days=5)
            site.run(name, f"until openssl x509 -checkend 30000000 -in {file}; do sleep 0.5; done")

        site.run("h1", "alluxio quorum elect --address h1:19200 && alluxio down")
        site.run("g1", "echo early > lake/early && alluxio fs cat /lake/private/plan")
        assert "would have no majority" in site.run("h2", "! alluxio leave")
        for name in ("h2", "h3", "g1"):
            site.run(name, "alluxio down")
        assert "waits for a majority" in site.run("g1", "! alluxio up")
        assert "waits for a majority" in site.run("h3", "alluxio up")
        for name in ("h1", "g1", "h2"):
            assert "is cached by the shared cache" in site.run(name, "alluxio up")
        site.python("g1", UPLOAD.format(key="images/parts"))

        only = "-Dalluxio.user.file.writetype.default=MUST_CACHE"
        site.run("g1", f"alluxio fs copyFromLocal lake/early /lake/images/only {only} && cp -r {FOLDER}/conf stolen")
        assert "10.77.0.2" in site.run("g1", "alluxio fs location /lake/images/only")
        assert "still runs" in site.run("h2", "! alluxio leave 10.77.0.2")
        site.run("g1", "alluxio down")
        assert "only copy of /lake/images/only" in site.run(
            "h2", "while alluxio leave 10.77.0.2 2>&1 | grep 'still runs'; do :; done; ! alluxio leave 10.77.0.2"
        )
        site.run("g1", "alluxio up")
        for name in ("g1", "h1", "h3"):
            site.run(name, f"alluxio leave && ! test -e {FOLDER}")
        assert site.run("h2", "alluxio fs cat /lake/images/only") == "early\n"
        assert "only master" in site.run("h2", "! alluxio leave")
        site.run("g1", f"mkdir {FOLDER} && mv stolen {FOLDER}/conf")
        assert "was revoked" in site.run("g1", f"! ALLUXIO_CONF_DIR=$PWD/{FOLDER}/conf alluxio fs ls /")
        site.run("g1", f"rm -r {FOLDER} && alluxio join {token_in(printed, 'worker')} --via h2 --mount all")
        assert site.run("g1", "cat all/lake/private/plan") == "secret"


def test_a_cache_that_was_stopped_in_its_first_second_is_shared(s3: S3Server) -> None:
    """Restarted before its first feature level, it would count as upgraded, and have no tokens for ten minutes."""
    slower = "from pyalluxio.master.cluster import level_rise; level_rise.LOOK_S = 600"
    with site_before(s3.endpoint, PORTS) as site:
        site.run("h1", f"mkdir slow; echo '{slower}' > slow/sitecustomize.py")
        site.run("h1", "PYTHONPATH=$PWD/slow alluxio up s3://lake && alluxio down")
        assert token_in(site.run("h1", "alluxio up --share"), "worker")
