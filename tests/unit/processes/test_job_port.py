"""The port for official users of the job service: a master never depends on it."""

from __future__ import annotations

import logging
import socket

import pytest

from pyalluxio.processes.installation import JOB_PORT, job_port_of
from pyalluxio.processes.local.starting import Port
from pyalluxio.processes.master import job_port
from pyalluxio.processes.master.job_port import JobPort
from pyalluxio.wire.server.server import Server
from tests.support.configuration import conf_of
from tests.support.ports import free_port
from tests.support.waiting import until

HOST = "127.0.0.1"


async def test_a_taken_port_is_reported_and_opened_later(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """An official job master on this host keeps its port; when it is stopped for good, ours answers there."""
    monkeypatch.setattr(job_port, "RETRY_S", 0.01)
    number = free_port()
    port = JobPort(Port(HOST, number, JOB_PORT), (), Server)
    with socket.create_server((HOST, number)):
        await port.start()
        assert not port.is_open
        [record] = caplog.records
        assert record.levelno == logging.WARNING
        text = record.getMessage()
        assert f"port {number} is in use by process" in text and "alluxio.job.master.rpc.port" in text
        caplog.clear()
    await until(lambda: port.is_open)
    assert [record.levelno for record in caplog.records if record.levelno > logging.INFO] == []
    with socket.create_connection((HOST, number)):
        pass
    await port.stop(0.1)
    assert not port.is_open


async def test_a_master_ends_while_its_port_is_taken() -> None:
    number = free_port()
    port = JobPort(Port(HOST, number, JOB_PORT), (), Server)
    with socket.create_server((HOST, number)):
        await port.start()
        await port.stop(0.1)


@pytest.mark.parametrize("where", [("192.0.2.1", 1024), (HOST, 99_999)], ids=["host", "port"])
async def test_an_impossible_address_does_not_stop_a_master(where: tuple[str, int]) -> None:
    """The checks of the configuration can be switched off."""
    port = JobPort(Port(*where, JOB_PORT), (), Server)
    await port.start()
    assert not port.is_open
    await port.stop(0.1)


def test_where_it_listens() -> None:
    """A master that is bound to an internal address must not open a port to everyone after an upgrade."""
    bound = {"alluxio.master.bind.host": "10.0.0.1"}
    assert job_port_of(conf_of(bound)) == Port("10.0.0.1", 20001, "alluxio.job.master.rpc.port")
    own = job_port_of(conf_of(bound | {"alluxio.job.master.bind.host": "10.0.0.2", "alluxio.job.master.rpc.port": "5"}))
    assert own == Port("10.0.0.2", 5, "alluxio.job.master.rpc.port")
    assert job_port_of(conf_of({"alluxio.job.master.rpc.port": "19998"})) is None
