"""A mount of a secure cluster that several local users share. Their names are their numbers, which have no accounts."""

from __future__ import annotations

import shlex
import signal
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from pyalluxio import FileSystem
from pyalluxio.client.masters.connection import IMPERSONATED
from pyalluxio.errors import PermissionDenied, Unauthenticated
from tests.support.e2e import mounted, secure
from tests.support.e2e.mounted import Host, finish, needs, needs_fuse
from tests.support.e2e.secure import SecureCluster

pytestmark = [pytest.mark.e2e, needs_fuse, needs("setpriv")]

ANN, BOB, EVE = "54321", "54322", "54323"
RULE = "alluxio.master.security.impersonation.mounter.users"


class Shared(NamedTuple):
    site: SecureCluster
    root: FileSystem
    host: Host
    folder: Path

    def script(self, user: str, script: str) -> str:
        return f"cd {self.folder}; setpriv --reuid {user} --regid {user} --clear-groups bash -ec '{script}'"

    def run(self, user: str, script: str, code: int = 0) -> str:
        return self.host.run(self.script(user, script), code=code)


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shared]:
    """The kernel allows everything (`umask=000`), so each refusal is that of the cluster or of the mount."""
    folder, rule = tmp_path_factory.mktemp("shared"), {RULE: f"{ANN},{BOB}"}
    with secure.running(folder, master=rule, worker=rule) as site, site.file_system("root") as root:
        root.create_directory("/all", mode=0o777)
        with mounted.host(folder / "host", site.certified("mounter")) as host:
            yield Shared(site, root, host, host.mount("impersonate,umask=000,write_type=MUST_CACHE", "/all").folder)


def test_allow_other_alone_is_refused(shared: Shared) -> None:
    """Every local user would have the rights of the mount's certificate."""
    output = shared.host.run(f"alluxio fuse mount -o allow_other /all {shared.host.new_folder()}", code=1)
    assert "would act as mounter" in output and "-o impersonate" in output


def test_all_squash_shares_the_rights_of_the_mount(shared: Shared) -> None:
    with shared.site.file_system("mounter") as fs:
        fs.write_bytes("/all/of-mounter", b"lent", mode=0o600)
    other = shared._replace(folder=shared.host.mount("all_squash,umask=000", "/all").folder)
    assert other.run(EVE, "cat of-mounter") == "lent"


def test_what_one_user_has_cached_stays_private(shared: Shared) -> None:
    """The kernel has the names, attributes and pages that Ann has just used."""
    shared.run(
        ANN, "mkdir -m 700 anns; echo secret > anns/f; (umask 077; echo secret > own); cat anns/f own; ls -l anns"
    )
    assert {shared.root.get_status(f"/all/{name}").owner for name in ("anns", "anns/f", "own")} == {ANN}
    for script in ("cat own", "cat anns/f", "stat anns/f", "echo x | tee own", "truncate -s 0 own", "rm anns/f"):
        assert "Permission denied" in shared.run(BOB, script, code=1), script
    assert "Permission denied" in shared.run(BOB, "ls anns", code=2)
    assert "not permitted" in shared.run(BOB, "chmod 666 own", code=1)
    shared.root.set_attribute("/all/own", mode=0o644)
    assert shared.run(BOB, "cat own") == "secret\n"


def test_each_process_of_a_read_only_mount_keeps_users_apart(shared: Shared) -> None:
    """A listing gives nodes to other processes than its own, and these borrow the folder without asking the cluster."""
    names = [f"spread/{number}" for number in range(8)]
    shared.run(ANN, f"mkdir -m 700 spread; echo secret | tee {' '.join(names)}")
    other = shared._replace(folder=shared.host.mount("ro,processes=2,impersonate,umask=000", "/all").folder)
    assert other.run(ANN, "cat spread/*") == "secret\n" * len(names)
    for program in ("cat", "stat"):
        assert other.run(BOB, f"{program} {' '.join(names)}", code=1).count("Permission denied") == len(names)


def test_extended_attributes_need_read_permission(shared: Shared) -> None:
    """The mount keeps one status for all users. One who only writes cannot copy them to the next version."""
    shared.root.write_bytes("/all/box", b"first", mode=0o622, write_type="MUST_CACHE")
    shared.root.set_attribute("/all/box", owner=ANN, xattr={"user.patient": b"Jane"})
    writer = shared.host.start(shared.script(ANN, "exec 3<> box; echo second >&3; echo open; read"))
    assert writer.stdout is not None and writer.stdin is not None and writer.stdout.readline() == "open\n"
    script = "import os; os.chdir({!r}); os.setuid({}); print(os.getxattr('box', 'user.patient'))".format
    ask = {user: shlex.join([sys.executable, "-c", script(str(shared.folder), user)]) for user in (ANN, BOB)}
    assert "Permission denied" in shared.host.run(ask[BOB], code=1)
    writer.stdin.write("\n")
    finish(writer)
    shared.run(BOB, "echo third > box")
    assert "Permission denied" in shared.host.run(ask[BOB], code=1)
    assert (shared.host.run(ask[ANN]), shared.run(ANN, "cat box")) == ("b'Jane'\n", "third\n")


@needs("flock")
def test_a_lock_excludes_other_users_and_mounts(shared: Shared) -> None:
    """Each user has a session of their own, which has to outlive the mount's process."""
    mount = shared.host.mount("impersonate,umask=000,write_type=MUST_CACHE", "/all")
    other = shared._replace(folder=mount.folder)
    shared.run(ANN, "umask 0; touch turn")
    holder = shared.host.start(other.script(ANN, 'flock turn -c "echo held; cat; echo built > guarded"'))
    assert holder.stdout.readline() == "held\n"
    mount.process.signal(signal.SIGKILL)
    for place in (other, shared):
        for user in (ANN, BOB):
            place.run(user, "flock -n -E 9 turn true", code=9)
    finish(holder)
    assert shared.run(BOB, "flock -w 20 turn cat guarded") == "built\n"


def _acl(shared: Shared, name: str) -> set[str]:
    return set(map(str, shared.root.get_status(f"/all/{name}").acl))


def test_two_accounts_share_a_volume_by_a_default_acl(shared: Shared) -> None:
    """The folder is made like a volume of the CSI driver. As on Linux, its default ACL takes the place of the umask."""
    shared.root.create_directory("/all/volume", mode=0o700)
    entries = [f"{kind}user:{user}:rwx" for kind in ("", "default:") for user in (ANN, BOB)]
    shared.root.set_acl("/all/volume", "MODIFY", entries)
    shared.run(ANN, "umask 022; cd volume; mkdir d; echo 1 > d/f; echo 2 > d/f; echo 3 >> d/f")
    shared.run(BOB, "umask 077; cd volume; echo 4 >> d/f; mkdir d/e; echo 5 > d/e/g")
    assert shared.run(ANN, "cd volume; cat d/f d/e/g").split() == ["2", "3", "4", "5"]
    common = {"group::---", "other::---", f"user:{ANN}:rwx", f"user:{BOB}:rwx"}
    assert _acl(shared, "volume/d") == {*common, "user::rwx", "mask::rwx"}
    shared.run(ANN, "ln volume/d/f volume/d/link")
    assert _acl(shared, "volume/d/f") == _acl(shared, "volume/d/link") == {*common, "user::rw-", "mask::rw-"}
    shared.run(ANN, "rm volume/d/link")
    assert shared.root.get_status("/all/volume/d/f").owner == ANN
    shared.run(ANN, "chmod 600 volume/d/f; echo secret > volume/d/f")
    assert "Permission denied" in shared.run(BOB, "cat volume/d/f", code=1)
    shared.run(ANN, "chmod 640 volume/d/f")
    assert _acl(shared, "volume/d/f") == {*common, "user::rw-", "mask::r--"}


def test_the_umask_applies_without_a_default_acl(shared: Shared) -> None:
    """The kernel leaves that to the mount."""
    shared.run(ANN, "umask 027; mkdir masked; echo 1 > masked/f")
    assert [shared.root.get_status(path).mode for path in ("/all/masked", "/all/masked/f")] == [0o750, 0o640]


def test_a_sticky_bit_of_a_mount_binds_other_clients(shared: Shared) -> None:
    shared.run(ANN, "umask 0; mkdir tmp; chmod 1777 tmp; echo 1 > tmp/f")
    with shared.site.file_system(BOB) as fs:
        with pytest.raises(PermissionDenied, match="sticky bit"):
            fs.delete("/all/tmp/f")
        shared.run(ANN, "chmod 777 tmp")
        fs.delete("/all/tmp/f")


@pytest.mark.parametrize("write_type", ["MUST_CACHE", "ASYNC_THROUGH", "CACHE_THROUGH", "THROUGH"])
def test_an_overwrite_by_another_user_keeps_owner_and_acl(shared: Shared, write_type: str) -> None:
    """The worker, too, has to accept a writer who does not own the new version."""
    path = f"/all/kept-{write_type}"
    with shared.site.file_system(ANN) as ann, shared.site.file_system(BOB) as bob:
        ann.write_bytes(path, b"first", mode=0o600, write_type=write_type)
        ann.set_acl(path, "MODIFY", [f"user:{BOB}:rw-"])
        before = ann.get_status(path)
        bob.write_bytes(path, b"second", overwrite=True, write_type=write_type)
        with bob.open(path, "wb", write_type=write_type) as file:
            file.write(bytes(1 << 20))
        after = ann.get_status(path, sync_interval_ms=0)
        assert (after.owner, after.acl, ann.read_bytes(path)) == (ANN, before.acl, bytes(1 << 20))


def test_a_user_without_a_rule_gets_nothing(shared: Shared) -> None:
    assert "Permission denied" in shared.run(EVE, "ls .", code=2)
    assert RULE in shared.host.log_text()


def test_an_unfinished_file_is_not_shown_to_others_nor_lost_through_them(shared: Shared) -> None:
    """Only the mount has its content. A rename stores the files below it first, which Bob could not do."""
    writer = shared.host.start(
        shared.script(ANN, "mkdir d; umask 077; exec 3> d/f; echo first >&3; echo open; read; echo second >&3")
    )
    assert writer.stdout is not None and writer.stdin is not None and writer.stdout.readline() == "open\n"
    for script in ("cat d/f", "echo x | tee -a d/f", "touch -c d/f"):
        assert "busy" in shared.run(BOB, script, code=1), script
    shared.run(BOB, "mv d moved")
    writer.stdin.write("\n")
    finish(writer)
    status = shared.root.get_status("/all/moved/f")
    assert (status.owner, status.mode, shared.root.read_bytes(status.path)) == (ANN, 0o600, b"first\nsecond\n")


def test_open_files_stay_with_their_users_after_a_crash(shared: Shared) -> None:
    """The mount's own user could neither read nor replace this file."""
    script = "umask 077; echo first > kept; exec 3< kept 4>> kept; echo open; read; echo second >&4; exec 4>&-; cat <&3"
    program = shared.host.start(shared.script(ANN, script))
    assert program.stdout is not None and program.stdin is not None and program.stdout.readline() == "open\n"
    process = shared.host.at(shared.folder).process
    assert process.signal(signal.SIGKILL) and process.wait(30)
    program.stdin.write("\n")
    assert (finish(program), shared.root.get_status("/all/kept").owner) == ("first\nsecond\n", ANN)
    assert "Permission denied" in shared.run(BOB, "cat kept", code=1)


def test_a_client_acts_for_another_user_only_by_a_rule(shared: Shared) -> None:
    properties = shared.site.certified("mounter")
    with FileSystem(properties=properties | {IMPERSONATED: ANN}) as fs:
        fs.write_bytes("/all/for-ann", b"data", mode=0o600)
        assert (fs.get_status("/all/for-ann").owner, fs.read_bytes("/all/for-ann")) == (ANN, b"data")
    with FileSystem(properties=properties) as fs, pytest.raises(PermissionDenied):
        fs.read_bytes("/all/for-ann")
    with pytest.raises(Unauthenticated, match=RULE), FileSystem(properties=properties | {IMPERSONATED: "root"}) as fs:
        fs.get_status("/")


@pytest.mark.parametrize(("name", "redirection"), [("appended", ">>"), ("emptied", ">")])
def test_a_descriptor_does_not_move_to_a_file_of_another_user(shared: Shared, name: str, redirection: str) -> None:
    """Bob may replace files in this folder, but not write this one."""
    shared.root.write_bytes(f"/all/{name}.next", b"of root", mode=0o644, write_type="MUST_CACHE")
    other = f"../{shared.host.mount('impersonate,umask=000', '/all').folder.name}/{name}"
    script = f"echo old > {name}; exec 3{redirection} {name}; mv -f {other}.next {other}; echo x | dd conv=fsync >&3"
    assert "Stale file handle" in shared.run(BOB, script, code=1)
    assert shared.root.read_bytes(f"/all/{name}") == b"of root"
