"""The frames of the private links: their bytes, and reading them however they arrive."""

from __future__ import annotations

import asyncio
import tracemalloc

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pyalluxio.client import copy_process
from pyalluxio.errors import RemoteProtocolError
from pyalluxio.wire.links import call_frames
from pyalluxio.wire.links.link_frames import Frame, FrameReader, Framing
from pyalluxio.worker.serving import link
from tests.support.wire.framings import FRAMINGS

FRAMES = st.tuples(st.integers(0, call_frames.NUMBER_MAX), st.integers(0, 255), st.binary(), st.binary())


@pytest.mark.parametrize(
    ("framing", "frame", "released"),
    [
        pytest.param(call_frames.FRAMING, (258, 0x81, b"/p", b"abc"), b"\3\0\0\0\2\1\0\0\x81\2\0/pabc", id="calls"),
        pytest.param(link.FRAMING, (258, 2, b"", b"abc"), b"\3\0\0\0\2\1\0\0\0\0\0\0\2abc", id="serving process"),
        pytest.param(copy_process._FRAMING, (0, 0, b"", b"abc"), b"\3\0\0\0abc", id="copy process"),
    ],
)
async def test_frames_have_the_bytes_of_released_versions(framing: Framing, frame: Frame, released: bytes) -> None:
    """During an upgrade the two ends of a link have different versions."""
    number, code, head, body = frame
    assert framing.frame(number, code, body, head) == released
    assert FrameReader(framing, 3).feed(released) == [frame]
    stream = asyncio.StreamReader()
    stream.feed_data(released)
    assert await framing.read(stream.readexactly, 3) == frame


@given(st.lists(FRAMES), st.lists(st.integers(0, 40)))
def test_frames_survive_any_cuts(frames: list[Frame], lengths: list[int]) -> None:
    """A socket that is full cuts its stream anywhere, also within a prefix."""
    data = b"".join(call_frames.frame(number, code, body, head) for number, code, head, body in frames)
    reader, received = FrameReader(call_frames.FRAMING, 1 << 20), []
    for length in [*lengths, len(data)]:
        received += reader.feed(data[:length])
        data = data[length:]
    assert received == frames


@pytest.mark.parametrize("framing", FRAMINGS.values(), ids=FRAMINGS.keys())
def test_a_long_frame_is_refused_before_it_has_arrived(framing: Framing) -> None:
    with pytest.raises(RemoteProtocolError, match=r"11 bytes is larger than 10 \(the.limit\)"):
        FrameReader(framing, 10, "the.limit").feed(framing.prefix(11))


def test_a_body_in_tiny_pieces_takes_little_more_than_its_bytes() -> None:
    """The limit of a frame would not bound the memory of its link."""
    reader = FrameReader(link.FRAMING, 1 << 20)
    reader.feed(link.FRAMING.prefix(1 << 20))
    tracemalloc.start()
    try:
        for _ in range(10_000):
            reader.feed(bytes(2))
        traces = tracemalloc.take_snapshot().traces
    finally:
        tracemalloc.stop()
    files = (__file__, FrameReader.feed.__code__.co_filename)  # threads of earlier tests allocate, too
    assert 20_000 <= sum(each.size for each in traces if each.traceback[0].filename in files) < 2 * 20_000
