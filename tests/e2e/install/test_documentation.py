"""The commands of the documentation, typed on fresh hosts by an ordinary user in the order of the page."""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.peer import official
from tests.support.hosts import archive, official_installation, pages
from tests.support.hosts.network import HOME, Host, Network
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.hosts, pytest.mark.full]

ROOT = Path(__file__).resolve().parents[3]
FOLDER = f"{HOME}/alluxio"
TIMEOUT_S = 600.0


@pytest.fixture(scope="module")
def packed() -> Path:
    return archive.make()


@pytest.fixture
def network(packed: Path, request: pytest.FixtureRequest) -> Iterator[Network]:
    with Network(request.param) as network:
        shutil.copy(packed, network["h1"].root / HOME[1:])
        yield network


@pytest.mark.parametrize("network", [["h1", "h2", "h3", "w1", "w2"]], indirect=True, ids=["five hosts"])
def test_installation_page(network: Network) -> None:
    """A reader who types the page line by line sees what it shows, to the last word."""
    page = (ROOT / "docs/operate/install.md").read_text()
    folder = HOME
    for block in pages.blocks(page):
        assert block.mark == "console", f"line {block.line}: a block that nobody can type"
        for typed in pages.typed(block):
            if match := re.fullmatch(r"cd (\S+)", typed.command):
                folder = f"{folder}/{match[1]}"
                continue
            type_as_shown(network, block, typed, folder)


def type_as_shown(network: Network, block: pages.Block, typed: pages.Typed, folder: str) -> None:
    """Type one command of a page, which has to succeed and to print what the page shows."""
    done = network[typed.host].run(typed.command, TIMEOUT_S, folder)
    told = f"line {block.line}: {typed.host}$ {typed.command}\n{done.stdout}"
    assert done.returncode == 0, told
    assert pages.is_as_printed(typed.printed, done.stdout), f"{told}\nis not what the page shows:\n{typed.printed}"


@pytest.mark.parametrize("network", [["h1"]], indirect=True, ids=["one host"])
def test_one_machine_page(network: Network) -> None:
    """A new operator's first clusters; each section is typed in its own terminal."""
    host = network["h1"]
    unpacked = host.run("tar -xzf pyalluxio-*.tar.gz && mv pyalluxio-*/ alluxio")
    assert unpacked.returncode == 0, unpacked.stdout
    typed = 0
    heading = ""
    for block in pages.blocks((ROOT / "docs/operate/one-machine.md").read_text()):
        if block.heading != heading:
            host.run("rm -f ~/exported")
            heading = block.heading
        run_block(host, block)
        typed += 1
    assert typed >= 4


def run_block(host: Host, block: pages.Block) -> None:
    """Run a block of shell, or a program, with the variables that the blocks above it exported."""
    suffix = {"sh": "sh", "python": "py"}[block.mark]
    (host.root / f"{HOME[1:]}/block.{suffix}").write_text(block.text)
    shell = f"set -e; [ ! -e ~/exported ] || . ~/exported; cd {FOLDER}\n"
    if block.mark == "sh":
        shell += ". ~/block.sh\nexport -p > ~/exported"
    else:
        # As docs/operate/python-client.md says for hosts without a network.
        shell += "PYTHONPATH=$(echo lib/*-python3.*) python3 ~/block.py"
    done = host.run(shell, TIMEOUT_S)
    assert done.returncode == 0, f"line {block.line}:\n{block.text}\n{done.stdout}"


@pytest.mark.parametrize("network", [["h1", "h2", "h3"]], indirect=True, ids=["three masters"])
def test_recovery_page(network: Network) -> None:
    """Users type these lines in an emergency, without a second namespace to try them on."""
    have_own_disk(network["h1"])
    install_masters(network)
    page = (ROOT / "docs/operate/recovery.md").read_text()
    # What happens before the first line below a heading is typed.
    events = {
        "A master's disk is full": lambda: fill_disk(network["h1"]),
        "A master's disk is lost": lambda: lose_disk(network["h3"]),
        "The majority is lost for good": lambda: [network[name].power_off() for name in ("h2", "h3")],
        "Add new masters": lambda: [network[name].power_on() for name in ("h2", "h3")],
    }
    for block in pages.blocks(page):
        if block.mark != "console" or block.heading.startswith("A shared cache"):  # see test_sharing_events.py
            continue
        events.pop(block.heading, list)()
        for typed in pages.typed(block):
            type_as_shown(network, block, typed, FOLDER)
    assert not events
    done = network["h1"].run(f"cd {FOLDER} && ./bin/alluxio quorum info && ./bin/alluxio fs ls /", TIMEOUT_S)
    assert done.returncode == 0, done.stdout
    assert all(f"{name}:19200" in done.stdout for name in ("h1", "h2", "h3"))


def have_own_disk(host: Host) -> None:
    """Give the user's home a file system of its own, which can be full while others are not."""
    host.run_as_root(
        f"mkdir /run/home && mount -t tmpfs -o size=2g tmpfs /run/home && cp -a {HOME}/. /run/home"
        f" && chown --reference={HOME} /run/home && mount --bind /run/home {HOME}"
    )


def fill_disk(host: Host) -> None:
    """Let the leader's disk be nearly full of something that is not its own."""
    host.run(f"{FOLDER}/bin/alluxio quorum elect --address {host.name}:19200")
    used_mb = int(host.run_as_root(f"df -m --output=used {HOME} | tail -1"))
    host.run_as_root(f"mount -o remount,size={used_mb + 300}m {HOME}")
    done = host.run(f"fallocate -l 270M ~/core.4711 && {FOLDER}/bin/alluxio fs mkdir /data/more", TIMEOUT_S)
    assert done.returncode == 0, done.stdout


def lose_disk(host: Host) -> None:
    host.power_off()
    host.power_on()
    host.run_as_root(f"rm -r {FOLDER}/journal {FOLDER}/metastore")


def install_masters(network: Network) -> None:
    """Install three masters as docs/operate/install.md says, start them, and make a folder."""
    for line in (
        "tar -xzf ~/pyalluxio-*.tar.gz -C ~ && mv ~/pyalluxio-*/ ~/alluxio && cd ~/alluxio && ./bin/alluxio version",
        "cp conf/alluxio-site.properties.template conf/alluxio-site.properties",
        "echo alluxio.master.embedded.journal.addresses=h1:19200,h2:19200,h3:19200 >> conf/alluxio-site.properties",
        "echo alluxio.master.mount.table.root.ufs=/mnt/ufs >> conf/alluxio-site.properties",
        r"printf '%s\n' h1 h2 h3 > conf/masters",
        "for host in h2 h3; do scp -rq ~/alluxio $host:; done",
        "for host in h1 h2 h3; do"
        ' ssh $host "echo alluxio.master.hostname=$host >> alluxio/conf/alluxio-site.properties"; done',
        "./bin/alluxio init format --skip-worker",
        "./bin/alluxio process start masters",
        "./bin/alluxio fs mkdir /data",
    ):
        done = network["h1"].run(f"cd {FOLDER} 2> /dev/null; {line}", TIMEOUT_S)
        assert done.returncode == 0, f"{line}\n{done.stdout}"


MOVED_FROM = ["h1", "h2", "h3", "w1"]
# What an operator would miss after a move. Sizes of the under storage change while it is used.
INVENTORY = """\
./bin/alluxio fs ls -R /data
for path in /data /data/*; do ./bin/alluxio fs getfacl $path; done
./bin/alluxio fs mount | sed 's/capacity=.*)//'
./bin/alluxio fsadmin pathConf show /data
./bin/alluxio fs stat /data/not-persisted | grep -o 'pinned=[a-z]*'
"""
READ_CACHED = "./bin/alluxio fs checksum /data/not-persisted"


@pytest.mark.java
def test_migration_page(packed: Path) -> None:
    """An operator moves a namespace once, and must find all of it: there, and after the way back."""
    jars = official.jars()
    assert jars is not None, official.why_missing()
    with Network(MOVED_FROM, {"jars": jars, "peer": ROOT / "tests/peer"}) as network:
        official_installation.install(network, masters=MOVED_FROM[:3], workers=MOVED_FROM[3:])
        host = network["h1"]
        shutil.copy(packed, host.root / HOME[1:])
        found: dict[str, str] = {}

        def note(when: str) -> None:
            done = host.run(INVENTORY + READ_CACHED, TIMEOUT_S, FOLDER)
            assert done.returncode == 0, done.stdout
            found[when] = done.stdout

        events = {
            "Move the masters": lambda: (furnish(host), note("before")),
            "Move back": lambda: note("there"),
        }
        folder = HOME
        for block in pages.blocks((ROOT / "docs/operate/migrate.md").read_text()):
            assert block.mark == "console", f"line {block.line}: a block that nobody can type"
            events.pop(block.heading, tuple)()
            for typed in pages.typed(block):
                if typed.command == "cd alluxio":
                    folder = FOLDER
                    continue
                type_as_shown(network, block, typed, folder)
        assert not events
        wait_until(lambda: host.run(READ_CACHED, TIMEOUT_S, FOLDER).returncode == 0, TIMEOUT_S, "the official worker")
        note("back")
        assert "default:user:ann:r-x" in found["before"]
        assert found["there"] == found["before"]
        assert found["back"] == found["before"]


def furnish(host: Host) -> None:
    """Make files on the official cluster, one of them in the cache only, with what a backup may forget."""
    for line in (
        "mkdir /data",
        "setfacl -m default:user:ann:r-x /data",
        "copyFromLocal -Dalluxio.user.file.writetype.default=MUST_CACHE README.md /data/not-persisted",
        "copyFromLocal -Dalluxio.user.file.writetype.default=CACHE_THROUGH README.md /data/persisted",
        "pin /data/not-persisted",
        "setTtl /data/persisted 864000000",
    ):
        done = host.run(f"./bin/alluxio fs {line}", TIMEOUT_S, FOLDER)
        assert done.returncode == 0, done.stdout
    add = "./bin/alluxio fsadmin pathConf add --property alluxio.user.file.writetype.default=CACHE_THROUGH /data"
    done = host.run(add, TIMEOUT_S, FOLDER)
    assert done.returncode == 0, done.stdout
