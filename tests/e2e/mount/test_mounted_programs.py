"""Ordinary programs on a mounted folder of a cluster with three masters, whose leader is killed under `tar`."""

from __future__ import annotations

import asyncio
import os
import random
import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.e2e import mounted, quorum
from tests.support.e2e.cluster import Cluster
from tests.support.e2e.mounted import Host, Mounted, finish, needs, needs_fuse
from tests.support.e2e.quorum import Quorum
from tests.support.scale import IS_FULL, rounds
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.full, needs_fuse]

SEED = int(os.environ.get("SEED", random.randrange(1 << 32)))
FILES = 1000 if IS_FULL else 18
# Names, types, modes, times of files and targets of links, as `tar` and `rsync` keep them.
DESCRIBE = "describe() { (cd $1; find . -type f -printf '%p %m %Ts\\n' -o -printf '%p %y %l\\n' | sort); }"


@pytest.fixture(scope="module")
def masters(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Quorum]:
    folder = tmp_path_factory.mktemp("cluster")
    with quorum.running(folder) as running:
        worker = Cluster(folder, running.client, running.masters[0]).add_worker()
        try:
            yield running
        finally:
            worker.kill()


@pytest.fixture(scope="module")
def host(masters: Quorum, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Host]:
    """Its folder has a tree of files, `source`."""
    with mounted.host(tmp_path_factory.mktemp("host"), masters.client) as made:
        chance = random.Random(SEED)
        for number in range(FILES):
            file = made.folder / f"source/{number % 3}/{number % 2}/file {number}"
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(chance.randbytes(10 << 20 if number == 7 else chance.choice([0, 100, 5000, 300_000])))
            file.chmod(chance.choice([0o644, 0o755, 0o444]))
            os.utime(file, (0, chance.randrange(1 << 30)))
        (made.folder / "source/link").symlink_to("0/0/file 0")
        yield made


@pytest.fixture(scope="module")
def mounts(host: Host) -> tuple[Mounted, Mounted]:
    """Programs work on the first. The second has cached nothing of what they write."""
    return host.mount(), host.mount()


@pytest.fixture
def run(host: Host, mounts: tuple[Mounted, Mounted]) -> mounted.Run:
    """Runs a script in which $A and $B are the two mounts."""
    print(f"SEED={SEED}")
    host.environment |= {"A": str(mounts[0].folder), "B": str(mounts[1].folder)}
    return lambda script: host.run(f"{DESCRIBE}\n{script}", timeout_s=600)


def test_cp_and_rm(run: mounted.Run) -> None:
    assert run("cp -r source $A/cp; cp -r $B/cp back; diff -r source back; rm -r $A/cp; test ! -e $A/cp") == ""


@needs("rsync")
def test_rsync_copies_a_second_time_only_what_has_changed(run: mounted.Run) -> None:
    run("rsync -a source/0/ $A/rsync; diff -r source/0 $B/rsync; diff <(describe source/0) <(describe $B/rsync)")
    again = "rsync -a --omit-dir-times --delete --itemize-changes source/0/ $A/rsync"
    changes = run(f'echo x > "$A/rsync/0/file 0"; touch $A/rsync/extra; {again}; diff -r source/0 $A/rsync')
    assert sorted(line.split(maxsplit=1)[1] for line in changes.splitlines()) == ["0/file 0", "extra"]


@needs("git")
def test_git_clones_and_commits(run: mounted.Run) -> None:
    """Git reads a pack before it closes it; this one does not fit into the mount's memory."""
    output = run("""
        git config --global user.name Test; git config --global user.email test@example.org
        mkdir origin; cp -r source/0/0 source/link origin; git init -q origin; cd origin
        for n in 1 2 3 4; do head -c 3000000 /dev/urandom > $n; done; git add .; git commit -qm first
        for n in 1 2 3 4; do echo more >> $n; done; git commit -qam deltas; git gc -q; cd ..
        git clone -q --template= file://$PWD/origin $A/clone
        cd $A/clone; echo new > new; git add new; git commit -qm second
        cd $B/clone; git fsck --strict; git status --porcelain; git log --format=%s
    """)
    assert output == "second\ndeltas\nfirst\n"


@needs("sqlite3")
def test_sqlite_without_staging_reads_a_large_database_and_changes_a_small_one(host: Host, run: mounted.Run) -> None:
    """A refused change of the large one must not leave a journal that no one can roll back."""
    output = run(f"""
        A={host.mount("staging_size=0").folder}
        sqlite3 large.db "create table t as select value as n, randomblob(500) as b from generate_series(1, 20000)"
        cp large.db $A/
        sqlite3 $A/large.db "insert into t values (1, 2)" 2> /dev/null || echo refused
        sqlite3 -readonly $B/large.db "pragma integrity_check; select sum(n) from t"
        sqlite3 $A/small.db "create table t (n); insert into t values (1), (2); update t set n = n * 10"
        sqlite3 $B/small.db "select sum(n) from t"
    """)
    assert output.split() == ["refused", "ok", "200010000", "30"]


@needs("vim")
def test_vim_saves_and_leaves_nothing_behind(run: mounted.Run) -> None:
    output = run("""
        mkdir $A/vim; cd $A/vim; echo one > text; chmod 640 text
        vim -N -u NONE -i NONE -es -c 'set updatecount=1 backupskip=' -c s/one/two/ -c w -c 'normal othree' -c wq text
        cd $B/vim; ls -A; stat -c %a text; cat text
    """)
    assert output.split() == ["text", "640", "two", "three"]


@needs("make", "cc", "ar")
def test_a_c_program_is_built_and_run(run: mounted.Run) -> None:
    output = run(r"""
        mkdir $A/c; cd $A/c
        echo 'int answer(void) { return 42; }' > answer.c
        echo 'int answer(void); int main(void) { return answer(); }' > main.c
        printf 'main: main.o answer.a\nanswer.a: answer.o\n\tar rcs $@ $^\n' > Makefile
        make -s -j2; make -q; $B/c/main || echo $?
        sed -i s/42/43/ answer.c; make -s; ./main || echo $?
    """)
    assert output.split() == ["42", "43"]


@needs("fsx")
@pytest.mark.parametrize("size_bytes", [256 << 10, 12 << 20], ids=["in memory", "staged"])
def test_fsx(host: Host, size_bytes: int) -> None:
    """`cargo install fsx` installs it."""
    weights = "close_open = 0.3\nfsync = 0.1\nfdatasync = 0.1\nsendfile = 1\nposix_fadvise = 1\ninvalidate = 1"
    (host.folder / "fsx.toml").write_text(f"flen = {size_bytes}\n[weights]\n{weights}\n")
    mount = host.mount()
    steps = rounds("PYALLUXIO_FSX_STEPS", 10_000 if size_bytes < 1 << 20 else 1000)
    assert "A-OK" in host.run(f"fsx -f fsx.toml -N {steps} -S {SEED} -P . {mount.folder}/fsx", timeout_s=800)


def test_tar_does_not_notice_that_the_leader_is_killed(host: Host, masters: Quorum, run: mounted.Run) -> None:
    """It is killed in the middle of the large file, while `tar` waits for the rest of the archive."""
    run("tar -cf source.tar source; mkdir $A/tar")
    with tarfile.open(host.folder / "source.tar") as archive:
        large = max(archive, key=lambda member: member.size)
    cut = large.offset_data + large.size - (1 << 20)
    feed = f"head -c {cut} source.tar; read -r _ || true; tail -c +{cut + 1} source.tar"
    tar = host.start(f"({feed}) | tar -x -C $A/tar")
    partial = host.seen_here(Path(host.environment["A"], "tar", large.name))
    wait_until(lambda: partial.exists() and partial.stat().st_size > 8 << 20, 600, "most of the large file")
    asyncio.run(masters.leader()).kill()
    assert finish(tar, timeout_s=600) == ""
    assert run("tar -df source.tar -C $B/tar; diff <(describe source) <(describe $B/tar/source)") == ""
