"""The lines of docs/operate/sharing.md, typed by ordinary users on hosts that open only its ports, before SeaweedFS."""

from __future__ import annotations

import json
import random
import re
import shlex
import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest

from pyalluxio import __version__
from pyalluxio.processes.share.join_token import JoinToken
from tests.support.e2e import older_program
from tests.support.hosts import pages
from tests.support.hosts.users import Site, site_before
from tests.support.storage import seaweedfs_server
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

pytestmark = [
    pytest.mark.hosts,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not seaweedfs_server.is_there(), reason=seaweedfs_server.WHY_MISSING),
]

PAGE = (Path(__file__).parents[3] / "docs/operate/sharing.md").read_text()
START, REPLACE = ([*pages.typed(block)] for block in pages.blocks(PAGE) if block.mark == "console")
PORTS = [int(port) for cell in re.findall(r"^\| ([\d, ]+) \|", PAGE, re.MULTILINE) for port in cell.split(",")]
FOLDER = ".local/state/pyalluxio/up"
FILES = {f"images/{number}": bytes([number]) * (3_000_000 if number == 0 else 50_000) for number in range(12)}

# Reads all files in three ways, until `stop` exists. For each epoch it notes its reads that were not by a link.
JOB = """
import os, time, urllib.request, pyalluxio
from pyalluxio.wire.client.channel import Channel
by_grpc, stream = [], Channel.stream
Channel.stream = lambda channel, rpc, *more, **named: by_grpc.append(rpc.name) or stream(channel, rpc, *more, **named)
with pyalluxio.FileSystem() as fs:
    while not os.path.exists("stop"):
        for number in range(12):
            path, content = f"lake/images/{number}", bytes([number]) * (3_000_000 if number == 0 else 50_000)
            assert fs.read_bytes(f"/{path}") == content
            assert urllib.request.urlopen(f"http://127.0.0.1:39999/{path}").read() == content
            assert open(path, "rb").read() == content
        open("epochs", "a").write(f"{by_grpc.count('ReadBlock')}\\n")
        by_grpc.clear()
        time.sleep(1)
"""
FIRST_HOSTS = ["h1", "h2", "h3", "g1"]
SAMPLE_COUNT = 40
# Prints the sums of an epoch over the samples; other files have opened its links.
HITS = f"""
import collections, json, pyalluxio
from pyalluxio.wire.client.channel import Channel
from pyalluxio.wire.links.read_link import ReadLink
counts = collections.Counter()
def count(owner, method, name):
    usual = getattr(owner, method)
    setattr(owner, method, lambda *more, **named: counts.update([name]) or usual(*more, **named))
def connections():
    return int([line.split() for line in open("/proc/net/snmp") if line.startswith("Tcp:")][1][5])
with pyalluxio.FileSystem() as fs:
    paths = [f"/lake/samples/{{number * 7 % {2 * SAMPLE_COUNT}}}" for number in range({2 * SAMPLE_COUNT})]
    list(map(fs.read_bytes, paths[::2]))
    count(ReadLink, "ask", "requests"), count(Channel, "unary", "calls"), count(Channel, "stream", "calls")
    before = connections()
    assert all(fs.read_bytes(path) == bytes(50_000) for path in paths[1::2])
    print(json.dumps([counts["requests"], connections() - before, counts["calls"]]))
    assert sum(len(fs.get_status(path).blocks[0].locations) for path in paths) < 1.3 * len(paths), "copies were made"
"""
OUT_OF_MEMORY = """
import os, pathlib
blocks = [path for path in pathlib.Path(".local").rglob("[0-9]*") if path.name.isdigit() and path.is_file()]
for block in map(open, blocks):
    os.fsync(block), os.posix_fadvise(block.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
print(len(blocks))
"""
GET = "exec 3<>/dev/tcp/127.0.0.1/39999; printf 'GET /lake/images/1 HTTP/1.0\\r\\n\\r\\n' >&3; head -c 12 <&3"
UPLOAD = """
import botocore.session
s3 = botocore.session.Session().create_client("s3", "us-east-1", endpoint_url="http://127.0.0.1:39999")
key = dict(Bucket="lake", Key={key!r})
key["UploadId"] = s3.create_multipart_upload(**key)["UploadId"]
parts = [dict(PartNumber=n, ETag=s3.upload_part(PartNumber=n, Body=b"p" * (5 << 20), **key)["ETag"]) for n in (1, 2)]
s3.complete_multipart_upload(MultipartUpload=dict(Parts=parts), **key)
"""
# What a worker's host might try with its certificate, without the checks of the commands.
AS_WORKER = """
import asyncio, os, pathlib
from pyalluxio import errors
from pyalluxio.cli.up import enrollment, shared_cluster as shared
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.processes.share.join_token import JoinToken
async def main():
    async with await AsyncFileSystem.connect() as fs, shared.quorum_of(fs.configuration) as quorum:
        ca = pathlib.Path(fs.configuration.text("alluxio.network.tls.ca.path"))
        for attempt in (
            shared.ask(fs, "Invite", role="master", secret_hash="0" * 64, lifetime_ms=1000),
            shared.ask(fs, "DrainHost", host="h1"),
            shared.ask(fs, "RevokeHost", host="10.77.0.99"),
            fs.mount("/etc", "/etc"),
            fs.unmount("/lake"),
            fs.set_attribute("/", owner="eve"),
            fs.auth.restore_certificate("1"),
            quorum.admit("g1:19200"),
            enrollment.enroll(JoinToken.parse({token!r}), ca, "h1", [], "key"),
        ):
            try:
                print("allowed", await attempt)
            except (errors.PermissionDenied, errors.ReadOnly):
                print("refused")
asyncio.run(main())
"""


# Prints a certificate like the one in `old.pem` that has five days left.
AGED = f"""
import pathlib
from pyalluxio.processes.setup import authority
from pyalluxio.processes.share import host_certificate
host_certificate.NODE_DAYS = 5
signer = authority.Authority.read(pathlib.Path("{FOLDER}/conf/tls/authority"))
print(host_certificate.renewed(signer, authority.read_certificates(pathlib.Path("old.pem"))[0]))
"""


@pytest.fixture
def s3(tmp_path: Path) -> Iterator[S3Server]:
    with seaweedfs_server.seaweedfs_server(tmp_path) as server:
        server.client.create_bucket(Bucket="lake")
        for key, content in (FILES | {"private/plan": b"secret"}).items():
            server.put("lake", key, content)
        yield server


def token_in(text: str, role: str) -> str:
    return str(re.findall(rf"alxj_{role}_[\w-]+", text)[0])


def type_lines(site: Site, lines: list[pages.Typed], printed: str) -> list[str]:
    def filled(line: str) -> str:
        return re.sub(r"(\w+)_TOKEN", lambda match: token_in(printed, match[1].lower()), line)

    return [site.run(line.host, filled(line.command)) for line in lines]


def stored(s3: S3Server, key: str) -> bytes:
    return bytes(s3.client.get_object(Bucket="lake", Key=key)["Body"].read())


def check_costs_of_hits(site: Site) -> None:
    """On a joined host, a hit is one request, without a new connection or a call, from memory and from the disk."""
    site.python("g1", HITS)

    def is_cheap(hosts: list[str]) -> bool:
        assert not hosts or sum(int(site.python(host, OUT_OF_MEMORY)) for host in hosts) > SAMPLE_COUNT
        requests, connections, calls = costs = json.loads(site.python("g1", HITS))
        print("requests, connections and calls:", costs)
        # On a busy machine a few replies are late, and are hedged.
        return max(abs(requests - SAMPLE_COUNT), connections, calls) <= SAMPLE_COUNT // 5

    wait_until(lambda: is_cheap([]), 120, "cheap hits from memory")
    wait_until(lambda: is_cheap(FIRST_HOSTS), 120, "cheap hits from the disk")


def test_four_commands_make_a_cluster_that_survives_its_first_host(s3: S3Server, tmp_path: Path) -> None:
    """This is how a team gets from one user's cache to the product's purpose."""
    for number in range(2 * SAMPLE_COUNT):
        s3.put("lake", f"samples/{number}", bytes(50_000))
    (homes := tmp_path / "homes").mkdir()
    with ThreadPoolExecutor(1) as background, site_before(s3.endpoint, PORTS, {"homes": homes}) as site:
        for name in FIRST_HOSTS:
            site.boot_with_disk(name)
        printed = site.run("h1", START[0].command)
        site.run("h1", "alluxio fs cat '/lake/images/*' >/dev/null")
        assert {f"/lake/{key}" for key in FILES} <= set(site.gets)
        second, third, _ = type_lines(site, START[1:], printed)
        assert "Two masters are less available than one" in second
        assert "survives the failure of 1" in third
        check_costs_of_hits(site)

        def run_epochs(count: int) -> None:
            def done() -> int:
                assert not job.done(), job.result()
                return int(site.run("g1", "touch epochs; wc -l < epochs"))

            goal = done() + count
            wait_until(lambda: done() >= goal, 180, "the job's epochs", 0.5)

        site.gets.clear()
        job = background.submit(site.python, "g1", JOB)
        run_epochs(2)
        check_limits_of_a_worker(site, token_in(printed, "worker"))
        assert site.gets == []
        assert site.run("g1", "sed -n 2p epochs") == "0\n"
        status = site.run("g1", "alluxio status")
        assert "the failure of any 1 host" in status
        assert not re.search("cannot open (a link|links)", status)

        site.host("h1").power_off()
        run_epochs(2)
        check_refused_tokens(site, printed)
        assert "survives the failure of 1" in type_lines(site, REPLACE, printed)[1]
        site.run("g1", "echo written > lake/result; touch stop")
        job.result()
        assert stored(s3, "result") == b"written\n"
        check_a_colleague(site, s3)
        secrets = [JoinToken.parse(token_in(printed, role)).secret[5:] for role in ("master", "worker")]
        for name in ("h2", "h3", "h4", "g1"):
            assert not site.run(name, f"grep -rlI -e alxj_ -e {secrets[0]} -e {secrets[1]} .local", code=1)


def check_limits_of_a_worker(site: Site, token: str) -> None:
    assert site.python("g1", AS_WORKER.format(token=token)).split() == ["refused"] * 9
    assert site.run("g1", f"ls {FOLDER}/conf/tls").split() == ["ca.pem", "node.key", "node.pem"]
    assert "does not open its folder /etc" in site.run("h2", "! alluxio fs mount /etc /etc")
    assert "200" in site.run("g1", GET)
    assert "200" not in site.host("g1").run_as_root(f'setpriv --reuid 4712 bash -c "{GET}"; true')


def check_refused_tokens(site: Site, printed: str) -> None:
    expired = token_in(site.run("h2", "alluxio invite worker --expires 1ms"), "worker")
    revoked = site.run("h2", "alluxio invite worker")
    site.run("h2", f"alluxio auth token revoke {re.findall(r'id ([0-9a-f]+)', revoked)[0]}")
    good = replace(JoinToken.parse(token_in(printed, "worker")), masters=("h2:19998",))
    for words, reason in (
        (expired, "expired"),
        (token_in(revoked, "worker"), "was revoked"),
        (replace(good, secret="alxt_" + "A" * 43).text(), "never valid"),
        (f"{good.text()} --master", "This is a worker's token"),
        (f"{replace(good, role='master').text()} --master", "never valid"),
        (replace(good, pin=bytes(20)).text(), "belongs to another cluster"),
    ):
        assert reason in site.run("h4", f"! alluxio join {words} && ! test -e {FOLDER}")


def check_a_colleague(site: Site, s3: S3Server) -> None:
    invite, join = next(block for block in pages.blocks(PAGE) if block.mark == "sh").text.splitlines()
    printed = site.run("h3", f"{invite}\ncat ann.token")
    site.run("c1", f"printf '%s\\r\\n' {token_in(printed, 'client')} > ann.token; AWS_SECRET_ACCESS_KEY=none {join}")
    assert site.run("c1", "ls lake; wc -c < lake/images/1; echo hers > lake/images/note").split() == ["images", "50000"]
    assert "user=ann" in site.run("c1", "! alluxio fs cat /lake/private/plan")
    site.python("c1", UPLOAD.format(key="images/parts"))
    assert (stored(s3, "images/note"), stored(s3, "images/parts")) == (b"hers\n", b"p" * (10 << 20))
    site.run("h2", f"alluxio auth token revoke {re.findall(r'id ([0-9a-f]+)', printed)[0]}")
    assert "was revoked" in site.run("c1", "! alluxio fs ls /lake/images")
    wait_until(lambda: "403" in site.run("c1", GET), 180, "the endpoint's refusal, which clients do not retry", 0.5)


@pytest.mark.full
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


@pytest.mark.full
@pytest.mark.parametrize("seed", range(2))
def test_no_key_that_a_private_cache_once_had_reaches_another_host(s3: S3Server, seed: int) -> None:
    """`up --share` advises removing keys, which the journal still has then."""
    draw = random.Random(seed)
    keys = "--option s3a.accessKeyId=$AWS_ACCESS_KEY_ID --option s3a.secretKey=$AWS_SECRET_ACCESS_KEY"
    steps = [
        f"alluxio up s3://lake/images {keys}",
        f"alluxio up s3://lake/private {keys} && alluxio fs unmount /lake/private",
        "alluxio fsadmin journal checkpoint",
        "alluxio down && alluxio up",
    ]
    with site_before(s3.endpoint, PORTS) as site:
        site.run("h1", " && ".join(["alluxio up s3://lake/images", *draw.sample(steps, len(steps))]))
        printed = site.run("h1", f"alluxio up s3://lake/images {re.sub(r'[$][A-Z_]+', '', keys)} --share")
        type_lines(site, START[1:2], printed)
        assert not site.run("h2", "grep -rlF $AWS_SECRET_ACCESS_KEY .local", code=1)


@pytest.mark.full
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


@pytest.mark.full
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
            site.run("h2", f"echo '{site.run(name, f'cat {file}')}' > old.pem")
            site.run(name, f"echo '{site.python('h2', AGED)}' > aged && mv aged {file}")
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


@pytest.mark.full
def test_a_cache_is_shared_in_its_first_second(s3: S3Server) -> None:
    """Restarted before its first feature level, it would count as upgraded, and have no tokens for ten minutes."""
    slower = "from pyalluxio.master.cluster import level_rise; level_rise.LOOK_S = 7"
    with site_before(s3.endpoint, PORTS) as site:
        site.run("h1", f"mkdir slow; echo '{slower}' > slow/sitecustomize.py")
        assert token_in(site.run("h1", "PYTHONPATH=$PWD/slow alluxio up s3://lake --share"), "worker")
