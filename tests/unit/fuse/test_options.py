"""Mount options as people and mount(8) write them, and the kernel's table of mounts."""

from __future__ import annotations

import pytest

from pyalluxio.errors import InvalidArgument
from pyalluxio.fuse.kernel import mount_table
from pyalluxio.fuse.kernel.mount_table import Mount
from pyalluxio.fuse.kernel.options import MountOptions, parse
from pyalluxio.runtime import mountinfo


@pytest.mark.parametrize(
    ("texts", "expected"),
    [
        pytest.param(["defaults,_netdev,nofail,x-systemd.automount,big_writes,"], MountOptions(), id="no effect"),
        pytest.param(["ro,noexec", "rw"], MountOptions(kernel_flags={"noexec"}), id="the last word wins"),
        pytest.param(
            ["sync,lazytime,noatime,fsname=cache,subtype=alluxio,user_id=0,owner", "async,nolazytime"],
            MountOptions(kernel_flags={"noatime"}, fsname="cache"),
            id="words of fstab",
        ),
        pytest.param(["umask=0022,fmask=133"], MountOptions(umask=0o22, fmask=0o133), id="masks are octal"),
        pytest.param(["attr_timeout=0.5, uid=0"], MountOptions(attr_timeout=0.5, uid=0), id="values"),
        pytest.param(
            ["write_type=THROUGH,alluxio.a=b=c"],
            MountOptions(properties={"alluxio.user.file.writetype.default": "THROUGH", "alluxio.a": "b=c"}),
            id="properties",
        ),
    ],
)
def test_options(texts: list[str], expected: MountOptions) -> None:
    assert parse(texts) == expected


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("allow_others", "Did you mean allow_other?"),
        ("allow_other=false", "takes no value"),
        ("attr_timeout=nan", "takes seconds"),
        ("entry_timeout=-1", "takes seconds"),
        ("ro,passthrough,rw", "Add -o ro"),
        ("uid=alice", "takes a numeric id"),
        ("umask=089", "octal number"),
        ("dmask=1000", "octal number up to 777"),
        ("fsname=", "takes a name"),
        ("staging", "absolute path"),
        ("staging_size=much", "takes a size"),
        ("staging_size=-1GB", "takes a size"),
    ],
)
def test_a_mistake_is_not_ignored(text: str, message: str) -> None:
    with pytest.raises(InvalidArgument, match=message):
        parse([text])


def test_other_users_never_get_the_rights_of_the_mounts_user() -> None:
    assert parse(["allow_other"]).kernel_checks_permissions


def test_the_table_has_only_mounts_of_clusters(tmp_path, monkeypatch) -> None:
    table = (
        b"22 1 254:0 / / rw,relatime shared:1 - ext4 /dev/vda rw\n"
        b"40 22 0:41 / /mnt/a\\040-\\040b rw,nosuid shared:2 master:3 - fuse.alluxio /my\\040data rw,user_id=0\n"
        b"41 22 0:42 / /mnt/c rw - fuse.sshfs host: rw\n"
    )
    monkeypatch.setattr(mountinfo, "FILE", tmp_path / "mountinfo")
    mountinfo.FILE.write_bytes(table)
    assert mount_table.mounts() == [Mount("/my data", "/mnt/a - b", "0:41")]


def test_impersonation_leaves_the_kernel_nothing_to_share() -> None:
    """A name that the kernel keeps for one user would reach the next without the master's check."""
    options = parse(["impersonate"])
    assert options.allow_other and options.attr_timeout == options.entry_timeout == options.negative_timeout == 0
    for words in ("impersonate,entry_timeout=60", "all_squash,impersonate"):
        with pytest.raises(InvalidArgument, match="impersonate"):
            parse([words])
