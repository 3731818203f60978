"""A cluster after the installation guide, which names no storage: its worker's host lacks the root folder."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.hosts.network import USER
from tests.support.hosts.users import site_and_listener

pytestmark = [pytest.mark.e2e, pytest.mark.hosts]

PORTS = (19998, 29999)
INSTALL = """mkdir -p .alluxio work && printf '%s\\n' alluxio.master.hostname=h1 alluxio.work.dir=$PWD/work \
alluxio.worker.ramdisk.size=64MB alluxio.worker.tieredstore.level0.dirs.path=$PWD/work/tier \
> .alluxio/alluxio-site.properties"""
JOB = """
import ctypes, errno, os, time, pyalluxio, pytest
from pyalluxio.errors import Aborted, AlreadyExists

fs = pyalluxio.FileSystem()
fs.write_bytes("/t/_delta_log/new", b"1", overwrite=False, recursive=True)
with pytest.raises(AlreadyExists):
    fs.write_bytes("/t/_delta_log/new", b"2", overwrite=False)
fs.rename("/t/_delta_log/new", "/t/_delta_log/0.json")
fs.write_bytes("/t/_delta_log/late", b"2")
with pytest.raises(AlreadyExists):
    fs.rename("/t/_delta_log/late", "/t/_delta_log/0.json")

fs.write_bytes("/t/log", b"1")
first = fs.get_status("/t/log").file_id
fs.append("/t/log", b"2", if_file_id=first)
with pytest.raises(Aborted):
    fs.write_bytes("/t/log", b"3", if_file_id=first)
assert fs.read_bytes("/t/log") == b"12"

with open("m/t/x", "x") as file:
    file.write("x")
os.link("m/t/x", "m/t/linked")
libc = ctypes.CDLL(None, use_errno=True)
assert libc.renameat2(-100, b"m/t/x", -100, b"m/t/moved", 1) == 0, errno.errorcode[ctypes.get_errno()]
assert fs.read_bytes("/t/linked") == fs.read_bytes("/t/moved") == b"x"

fs.write_bytes("/t/done", b"")
while not fs.exists("/shared"):
    time.sleep(0.1)
fs.write_bytes("/shared/commit", b"1", overwrite=False)
print(open("/mnt/ufs/data/commit").read())
"""
ATTACH = """
import time, pyalluxio

fs = pyalluxio.FileSystem()
while not fs.exists("/t/done"):
    time.sleep(0.1)
fs.mount("/shared", "/mnt/ufs/data")
"""


def test_the_master_decides_conditions_until_a_storage_is_mounted() -> None:
    """They waited for a folder that no worker has, and failed. A storage with other writers has to decide again."""
    with site_and_listener(PORTS, {}) as (site, _):
        for host in ("h1", "w1"):
            site.run(host, INSTALL)
        site.run("h1", "mkdir /mnt/ufs/data && alluxio init format --yes && alluxio process start master")
        site.run("w1", "alluxio process start worker && mkdir m && alluxio fuse mount / m")
        with ThreadPoolExecutor(1) as thread:
            attached = thread.submit(site.python, "h1", ATTACH, 120)
            assert site.python("w1", JOB, 120).split() == ["1"]
            attached.result()


def test_a_worker_refuses_its_own_disk_although_that_has_the_masters_inode() -> None:
    """The top of each ext4 disk is inode 2. Writes went to the worker's disk, and then could not be completed."""
    disk = "truncate -s 16M disk && mkfs.ext4 -q disk && mount -m -o loop disk work/underFSStorage"
    with site_and_listener(PORTS, {}) as (site, _):
        for host in ("h1", "w1"):
            site.run(host, INSTALL)
            site.host(host).run_as_root(f"cd /home/{USER} && {disk} && chown -R {USER}: work")
        site.run("h1", "alluxio init format --yes && alluxio process start master && alluxio process start worker")
        site.run("w1", "alluxio process start worker")
        site.python("w1", "import pyalluxio; pyalluxio.FileSystem().write_bytes('/f', b'new')")
        assert site.run("h1", "cat work/underFSStorage/f") == "new"
        assert site.run("w1", "find work/underFSStorage -type f") == ""
