"""The installation guide, word for word: `guide.txt` on six hosts that share a network and the under storage.

The rows are one story, so a row that fails may take later ones with it: look at the first. A command that the program
does not know yet makes its row an expected failure, which is listed as such.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.peer import official
from tests.support.hosts import archive, story
from tests.support.hosts.network import HOME, UID, Network
from tests.support.hosts.story import NotThereYet, Row, Telling

pytestmark = [pytest.mark.e2e, pytest.mark.hosts, pytest.mark.java]

ROOT = Path(__file__).resolve().parents[3]
ROWS = story.read(Path(__file__).with_name("guide.txt"))
MASTERS = ["h1", "h2", "h3"]

# Hadoop's own start script does no more for a client.
HADOOP = f"""\
#!/bin/sh
shift # "fs"
exec java {" ".join(official.BRIEF)} --add-opens=java.base/java.lang=ALL-UNNAMED -Dlog4j.configurationFile=none \\
  -cp "$HOME/hadoop:/mnt/jars/*" org.apache.hadoop.fs.FsShell "$@" 2> /dev/null
"""
CORE_SITE = """\
<configuration>
  <property><name>fs.alluxio.impl</name><value>alluxio.hadoop.FileSystem</value></property>
  <property><name>alluxio.master.rpc.addresses</name><value>h1:19998,h2:19998,h3:19998</value></property>
</configuration>
"""


@pytest.fixture(scope="module")
def telling() -> Iterator[Telling]:
    jars = official.jars()
    assert jars is not None, official.why_missing()
    packed = archive.make()
    with Network([*MASTERS, "w1", "w2", "c"], {"jars": jars}) as network:
        shutil.copy(packed, network["h1"].root / HOME[1:])
        client = network["c"].root / HOME[1:]
        (client / "bin").mkdir()
        (client / "bin/hadoop").write_text(HADOOP)
        (client / "bin/hadoop").chmod(0o755)
        (client / "hadoop").mkdir()
        (client / "hadoop/core-site.xml").write_text(CORE_SITE)
        network["c"].run_as_root(f"chown -R {UID}:{UID} {HOME}")
        yield Telling(network, MASTERS, asked="c")


def test_every_row_is_there_with_a_check() -> None:
    """A row without a check is a promise that may not be kept."""
    assert {row.number for row in ROWS} == set(range(1, 29))
    checked = {row.number for row in ROWS if row.has_check()}
    assert checked == set(range(1, 29))
    missing = [name for row in ROWS for name in row.elsewhere if not (ROOT / name).exists()]
    assert not missing


@pytest.mark.full
@pytest.mark.parametrize("row", ROWS, ids=lambda row: f"row {row.number} {row.title}")
def test_row(telling: Telling, row: Row) -> None:
    try:
        telling.carry_out(row)
    except NotThereYet as missing:
        pytest.xfail(f"not there yet: {missing}")
