"""What only the native engine has: events that arrive in batches."""

from __future__ import annotations

import pytest

from pyalluxio.wire.call_times import CallTimes
from pyalluxio.wire.engine import Gate, ServerOptions
from pyalluxio.wire.gen.file_system_master_pb2 import ListStatusPRequest
from pyalluxio.wire.handlers import handlers_of
from pyalluxio.wire.sasl import ChannelRegistry
from pyalluxio.wire.sasl_service import Authenticator
from tests.waiting import until
from tests.wire.conftest import FILE_SERVICE, Files


async def test_a_call_that_is_cancelled_in_its_own_batch_is_forgotten() -> None:
    """A busy master gets a call together with its expired deadline; each such call would stay in memory."""
    events = pytest.importorskip("pygrpc_native")
    from pyalluxio.wire.native_engine import NativeEngine

    handlers = [each for each in handlers_of(FILE_SERVICE, Files()) if each.method.name == "ListStatus"]
    gate = Gate(Authenticator("NOSASL"), ChannelRegistry())
    engine = NativeEngine("127.0.0.1:0", handlers, gate, ServerOptions(), None, CallTimes())
    await engine.start()
    try:
        call = (events.EVENT_CALL, 1, 0, ListStatusPRequest(path="/1").SerializeToString(), None, ((), "", None))
        engine._serve([call, (events.EVENT_CANCEL, 1, 0, None, None, None)])
        assert len(engine._tasks) == 1
        await until(lambda: not engine._tasks)
    finally:
        await engine.stop(1.0)
