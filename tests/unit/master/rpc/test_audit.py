"""The audit log: 2.9's lines, none lost, none made up."""

from __future__ import annotations

import re
import threading
from collections.abc import Awaitable
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.errors import AccessDenied, AlluxioError, Unavailable
from pyalluxio.master.rpc.security.audit_log import FILE_NAME, AuditLog
from pyalluxio.processes.master.file_handlers import file_handlers
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen.common_pb2 import PMode
from pyalluxio.wire.server.handlers import Call, Handler
from tests.support.master.master_harness import OWNER, Disk, Harness
from tests.support.waiting import wait_until

# What an official 2.9.6 master wrote for the same calls, but for addresses and durations. Tabs are blanks here.
OFFICIAL = """\
succeeded=true allowed=true ugi=root,root (AUTH=SIMPLE) cmd=mkdir src=/d dst=null perm=root:root:rwxr-xr-x
succeeded=true allowed=true ugi=root,root (AUTH=SIMPLE) cmd=createFile src=/d/f dst=null perm=root:root:rw-r--r--
succeeded=true allowed=true ugi=root,root (AUTH=SIMPLE) cmd=completeFile src=/d/f dst=null perm=root:root:rw-r--r--
succeeded=true allowed=true ugi=root,root (AUTH=SIMPLE) cmd=listStatus src=/d dst=null perm=root:root:rwxr-xr-x
succeeded=false allowed=true ugi=root,root (AUTH=SIMPLE) cmd=listStatus src=/nope dst=null perm=null
succeeded=true allowed=true ugi=root,root (AUTH=SIMPLE) cmd=rename src=/d/f dst=/d/g perm=root:root:rw-r--r--
succeeded=true allowed=true ugi=root,root (AUTH=SIMPLE) cmd=chmod src=/d/g dst=null perm=root:root:rwx------
succeeded=true allowed=true ugi=root,root (AUTH=SIMPLE) cmd=getFileInfo src=/d/g dst=null perm=root:root:rwx------
succeeded=true allowed=true ugi=root,root (AUTH=SIMPLE) cmd=delete src=/d dst=null perm=null
"""


class Peer:
    def peer(self) -> str:
        return "ipv4:10.0.0.7:40118"

    def auth_context(self) -> Any:
        return {}


class Client:
    """Calls the handlers that the port of a master serves."""

    def __init__(self, harness: Harness) -> None:
        self._handlers: dict[str, Handler] = {
            handler.method.snake_name: handler for handler in file_handlers(harness.master)
        }

    async def call(self, name: str, request: Any, user: str = OWNER) -> Any:
        handler = self._handlers[name]
        call = Call(Identity(user, user), caller=Peer())
        answer = handler.function(request.SerializeToString() if handler.raw_request else request, call)
        if handler.method.server_streaming:
            return [each async for each in answer]
        return await answer if isinstance(answer, Awaitable) else answer


def audited(folder: Path, **properties: str) -> Disk:
    return Disk(alluxio__master__audit__logging__enabled="true", alluxio__logs__dir=str(folder), **properties)


def lines(folder: Path) -> list[str]:
    return (folder / FILE_NAME).read_text().splitlines()


async def test_the_lines_are_those_of_2_9(tmp_path: Path) -> None:
    """Existing programs parse these lines."""
    async with audited(tmp_path).master() as harness:
        client = Client(harness)
        harness.call = client.call  # type: ignore[method-assign]
        await harness.mkdir("/d")
        await harness.create("/d/f", mode=PMode(ownerBits="READ_WRITE", groupBits="READ", otherBits="READ"))
        await harness.complete("/d/f")
        await client.call("list_status", messages.ListStatusPRequest(path="/d"))
        with pytest.raises(AlluxioError):
            await client.call("list_status", messages.ListStatusPRequest(path="/nope"))
        await harness.rename("/d/f", "/d/g")
        await harness.set("/d/g", mode=0o700)
        await client.call("get_status", messages.GetStatusPRequest(path="/d/g"))
        await harness.delete("/d", recursive=True)
    told = []
    for line in lines(tmp_path):
        head, _, text = line.partition(" - ")
        assert re.fullmatch(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3} INFO  AUDIT_LOG", head)
        found = re.fullmatch(r"(.*)\tip=/10\.0\.0\.7:40118(.*)\texecutionTimeUs=\d+\tproto=rpc\trequest=[\w-]+", text)
        assert found is not None, text
        told.append((found[1] + found[2]).replace("\t", " "))
    assert told == OFFICIAL.splitlines()


async def test_a_small_file_is_recorded_with_its_permissions(tmp_path: Path) -> None:
    """If its creation were deferred, the record would look like that of a path that is gone."""
    async with audited(tmp_path).master() as harness:
        harness.call = Client(harness).call  # type: ignore[method-assign]
        await harness.create("/f", operation=1, lengthBytes=1, mayBeDeferred=True)
    assert "perm=root:root:rw-r--r--" in lines(tmp_path)[-1]


async def test_a_refused_call_is_reported_and_a_name_makes_up_no_line(tmp_path: Path) -> None:
    """The log has to show attempts to get access, and a name may contain a line end."""
    async with audited(tmp_path).master() as harness:
        client = Client(harness)
        name = "/closed/x\nsucceeded=true\tcmd=y"
        await harness.mkdir(name)
        await harness.set("/closed", mode=0o700)
        with pytest.raises(AccessDenied):
            await client.call("get_status", messages.GetStatusPRequest(path=name), "eve")
    [line] = lines(tmp_path)
    assert "succeeded=false\tallowed=false\tugi=eve,guests (AUTH=" in line
    assert "\tsrc=/closed/x\\x0asucceeded=true\\x09cmd=y\t" in line


async def test_nothing_is_done_that_cannot_be_recorded(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """If a disk hangs, the queue must not grow without a limit, and nothing may be done without a record."""
    disk_works = threading.Event()
    log = AuditLog(tmp_path / FILE_NAME, capacity=3, room_wait_s=0.05)
    written = log._file.emit
    monkeypatch.setattr(log._file, "emit", lambda record: (disk_works.wait(30), written(record)))
    for number in range(4):
        await log.room()
        log.record(f"record {number}")
        wait_until(lambda number=number: number > 0 or len(log) == 0)  # type: ignore[misc]  # the first is with the disk
    with pytest.raises(Unavailable, match=r"3 records wait.*audit\.logging\.enabled"):
        await log.room()
    disk_works.set()
    wait_until(lambda: len(log) == 0)
    await log.room()
    log.close()
    assert [line.rpartition(" ")[2] for line in lines(tmp_path)] == ["0", "1", "2", "3"]


async def test_without_the_property_nothing_is_written(tmp_path: Path) -> None:
    async with Disk(alluxio__logs__dir=str(tmp_path)).master() as harness:
        assert harness.master.audit is None
        await Client(harness).call("get_status", messages.GetStatusPRequest(path="/"))
    assert list(tmp_path.iterdir()) == []
