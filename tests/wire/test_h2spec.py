"""h2spec, the conformance suite of HTTP/2, against our server. docs/internals/http2.md explains the exceptions."""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import AsyncIterator
from contextlib import suppress
from pathlib import Path
from xml.etree import ElementTree

import pytest

from pyalluxio.errors import AlluxioError
from pyalluxio.wire.auth.tls import Tls
from pyalluxio.wire.methods import method
from pyalluxio.wire.server.engine import ServerOptions
from pyalluxio.wire.server.handlers import Call, Handler
from pyalluxio.wire.server.http2 import headers
from pyalluxio.wire.server.server import Server
from tests.support.certificates import Authority
from tests.support.wire.tls import HOST, tls_of
from tests.wire.conftest import WORKER_SERVICE

H2SPEC = shutil.which("h2spec", path=Path(__file__).resolve().parents[2] / ".peer/h2spec/bin") or shutil.which("h2spec")
pytestmark = [
    pytest.mark.full,
    pytest.mark.skipif(H2SPEC is None, reason="h2spec is missing: run `sh tests/peer/fetch_h2spec.sh .peer/h2spec`"),
]

LARGE_DATA = "http2/4.2 Sends a DATA frame with 2^14 octets in length"
LARGE_HEADERS = "http2/4.2 Sends a large size HEADERS frame that exceeds the SETTINGS_MAX_FRAME_SIZE"
WRONG_LENGTH = 'http2/8.1.2.6 Sends a HEADERS frame with the "content-length" header field which does not equal the'
NEED_AN_OPEN_STREAM = {
    "generic/2 Sends a WINDOW_UPDATE frame on half-closed (remote) stream",
    "generic/2 Sends a PRIORITY frame on half-closed (remote) stream",
    "http2/5.1 closed: Sends a DATA frame after sending RST_STREAM frame",
    "http2/5.1 closed: Sends a HEADERS frame after sending RST_STREAM frame",
    "http2/5.1.2 Sends HEADERS frames that causes their advertised concurrent stream limit to be exceeded",
    "http2/6.9.1 Sends multiple WINDOW_UPDATE frames increasing the flow control window to above 2^31-1 on a stream",
    "http2/8.1 Sends a second HEADERS frame without the END_STREAM flag",
    "http2/8.1.2.1 Sends a HEADERS frame that contains a pseudo-header field as trailers",
    f"{WRONG_LENGTH} DATA frame payload length",
    f"{WRONG_LENGTH} sum of the multiple DATA frames payload length",
}


async def answer_at_the_end(requests: AsyncIterator[bytes], call: Call) -> AsyncIterator[bytes]:
    with suppress(AlluxioError):  # h2spec's bodies are not messages of gRPC
        async for _ in requests:
            pass
    yield b"a response"


async def run_h2spec(folder: Path, tls: Tls | None = None) -> tuple[int, set[str]]:
    """Return how many cases have passed, and the names of those that have failed."""
    rpc = method(WORKER_SERVICE, "ReadBlock")._replace(path="/")
    options = ServerOptions(concurrent_streams_max=100, tls=tls)
    server = Server("127.0.0.1", 0, [Handler(rpc, answer_at_the_end, False, True)], options=options)
    await server.start()
    report = folder / "report.xml"
    try:
        arguments = ["--strict", "--host=127.0.0.1", f"--port={server.port}", f"--junit-report={report}"]
        arguments += [] if tls is None else ["--tls", "--insecure"]  # it has no option for an authority
        process = await asyncio.create_subprocess_exec(str(H2SPEC), *arguments)
        await process.wait()
    finally:
        await server.stop(0)
    cases = list(ElementTree.parse(report).iter("testcase"))
    failed = {
        f"{case.get('package')} {case.get('classname')}"
        for case in cases
        if case.find("error") is not None or case.find("failure") is not None
    }
    return sum(len(case) == 0 for case in cases), failed


@pytest.mark.parametrize("has_tls", [False, True], ids=["plain", "TLS"])
async def test_the_streams_of_calls_conform(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_tls: bool) -> None:
    """h2spec does not speak gRPC. Here its requests count as calls, so that it reaches their states and windows."""
    read = headers._request
    monkeypatch.setattr(headers, "_request", lambda pairs: read(pairs)._replace(is_grpc=True))
    passed, failed = await run_h2spec(tmp_path, tls_of(Authority(tmp_path).issue("node", HOST)) if has_tls else None)
    assert failed == {LARGE_DATA, LARGE_HEADERS}
    assert passed >= 144


async def test_the_refusal_of_other_requests_conforms(tmp_path: Path) -> None:
    passed, failed = await run_h2spec(tmp_path)
    assert failed == {LARGE_HEADERS, *NEED_AN_OPEN_STREAM}
    assert passed >= 131
