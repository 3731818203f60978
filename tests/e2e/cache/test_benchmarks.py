"""`python -m bench` runs only when a figure is needed, so without these tests it would be found broken just then."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from xml.etree import ElementTree

import pytest

from tests.support.hosts import network

pytestmark = pytest.mark.e2e

ROOT = Path(__file__).resolve().parents[3]


def bench(temporary: Path, words: str = "", **more: str) -> str:
    """Return what the command prints on a machine without peers."""
    command = [sys.executable, "-m", "bench", *words.split()]
    variables = os.environ | dict.fromkeys(("TMPDIR", "PATH", "PYALLUXIO_RCLONE"), str(temporary)) | more
    done = subprocess.run(command, cwd=ROOT, env=variables, capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_the_manual_names_exactly_the_benchmarks_that_exist(tmp_path: Path) -> None:
    """The list imports every benchmark, so this also fails if a name that one of them imports has moved."""
    pages = "".join(page.read_text() for page in (ROOT / "docs").rglob("*.md"))
    named = set(re.findall(r"python -m bench ([a-z][a-z-]*)", pages)) - {"all"}
    assert set(re.findall(r"(?m)^\S+", bench(tmp_path))) == named


@pytest.mark.full
def test_a_load_is_counted_by_the_bucket_and_leaves_nothing_behind(tmp_path: Path) -> None:
    printed = bench(tmp_path, "caches --scale 0.01 --load first_read --way direct --way rclone --way python")
    table = "| bytes sent / bytes needed | direct | Python client |\n| --- | --- | --- |\n| `first_read` | 1.00 | "
    assert table in printed
    assert float(printed.partition(table)[2].split()[0]) >= 1  # more if a pause of the machine causes a hedged read
    assert "Not measured: rclone. It needs rclone" in printed
    assert not list(tmp_path.iterdir())


def rows(printed: str) -> dict[str, list[float]]:
    """Return the figures of all tables by the names of their rows."""
    lines = (line.strip("| ").split(" | ") for line in printed.splitlines() if re.search(r"\| \d[^|]* \|$", line))
    return {name: [float(cell.split()[0].replace(",", "")) for cell in cells] for name, *cells in lines}


@pytest.mark.full
@pytest.mark.parametrize("load", ["writes", "reads"])
def test_the_cost_of_a_pass_is_split_by_process(tmp_path: Path, load: str) -> None:
    """The benchmark itself fails unless the bucket, the reader and the cache have the right bytes."""
    sizes = "--set files=4 --set large_mb=17 --set passes=1"
    figures = rows(bench(tmp_path, f"pass-costs --load {load} --way plain --way python {sizes}"))
    _, client, gateway, main, serving, leader, standbys, total, _, _ = figures["Python client: MB of 17 MB"]
    assert min(client, main, leader) > 0 == gateway == standbys
    assert total == pytest.approx(client + main + serving + leader, abs=3)
    assert figures["plain program: file of 100 kB"][-1] == 1, "requests for a file"
    assert figures["plain program"] == [1, 1]


@pytest.mark.full
def test_second_runs_on_the_standard_site_are_hits_from_the_disk() -> None:
    """After a change of `up`, the jobs might measure the page cache, or miss the CPU time of some servers."""
    if why := network.why_impossible():
        pytest.skip(why)
    with tempfile.TemporaryDirectory(dir="/var/tmp") as on_disk:
        figures = rows(bench(Path(on_disk), "jobs --scale 0.02 --rounds 1 --load medium", PATH=os.environ["PATH"]))
        assert not list(Path(on_disk).iterdir())
    for way in ("Python", "endpoint", "mount"):
        *_, workers_s, _, _, size_mb, _, _ = figures[f"medium: {way}, run 1"]
        *_, fetched_mb, read_mb, _ = figures[f"medium: {way}, run 2"]
        assert workers_s > 0
        assert fetched_mb < size_mb / 2 < read_mb  # a pause of the machine may cause a hedged read


@pytest.mark.full
def test_charts_show_the_printed_rates(tmp_path: Path) -> None:
    """The manual's pictures would show other figures than were measured, or bars that do not match them."""
    sizes = "--set files=4 --set large_mb=17 --set passes=1 --rounds 1"
    printed = bench(tmp_path, f"rates --way python --way mountpoint --way obstore {sizes} --charts {tmp_path}")
    assert "Not measured: mountpoint. It needs mount-s3" in printed
    for name in ("hit", "miss", "write"):
        picture = ElementTree.parse(tmp_path / f"{name}.svg")
        ours, direct = rows(printed.partition(f"| {picture.findtext('{*}title')} |")[2].partition("\n\n")[0]).values()
        labels = [each.text for each in picture.findall("{*}text") if each.text[0].isdigit()]
        assert labels == [f"{rate:,.0f}" for rate in ours + direct]
        _, _, our_bar, _, direct_bar = (int(each.get("width")) for each in picture.findall("{*}rect"))
        assert (our_bar - direct_bar) * (ours[1] - direct[1]) >= 0


@pytest.mark.full
def test_real_masters_accept_the_imitated_workers_and_clients(tmp_path: Path) -> None:
    """After a change of the protocol, the imitation might measure masters that ignore it."""
    counts = rows(bench(tmp_path, "many-workers --scale 0.01 --load default"))
    assert all(counts[name][0] > 0 for name in ("BlockHeartbeat", "GetWorkerInfoList", "reports with hits"))


@pytest.mark.full
def test_prepared_files_are_hits_after_a_restart_and_a_fail_over(tmp_path: Path) -> None:
    """After a change of a format, the prepared folders might measure misses."""
    counts = rows(bench(tmp_path, "many-files --scale 0.001 --load immutable"))
    for step in ("the first hit after a start", "after a fail-over"):
        *_, calls, requests = counts[f"{step}, 3,000 files"]
        assert calls < 0.1 and requests == 0


@pytest.mark.full
def test_inodes_follow_the_cache_and_not_the_bucket(tmp_path: Path) -> None:
    """The master's disk would fill up in front of a large bucket."""
    _, _, inode_count, *_ = rows(bench(tmp_path, "long-run --scale 0.005"))["100,000 / 5,000"]
    assert inode_count < 2500
