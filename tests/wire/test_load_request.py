"""The request of official clients to load a path: a serialised Java object, recorded from 2.9.6."""

from __future__ import annotations

import struct

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pyalluxio.wire.gen.file_system_master_pb2 import LoadJobPOptions
from pyalluxio.wire.java import java_stream, load_request
from pyalluxio.wire.java.java_stream import NotReadable
from pyalluxio.wire.java.load_request import LoadRequest

RECORDED = bytes.fromhex(
    "aced00057372001a616c6c7578696f2e6a6f622e4c6f61644a6f6252657175657374c716bcd55b627e370200024c00086d4f7074696f6e73"
    "74001e4c616c6c7578696f2f677270632f4c6f61644a6f62504f7074696f6e733b4c00056d506174687400124c6a6176612f6c616e672f53"
    "7472696e673b787073720037636f6d2e676f6f676c652e70726f746f6275662e47656e6572617465644d6573736167654c69746524536572"
    "69616c697a6564466f726d00000000000000000200035b0007617342797465737400025b424c000c6d657373616765436c6173737400114c"
    "6a6176612f6c616e672f436c6173733b4c00106d657373616765436c6173734e616d6571007e00027870757200025b42acf317f8060854e0"
    "02000078700000000808808040100118007672001c616c6c7578696f2e677270632e4c6f61644a6f62504f7074696f6e7300000000000000"
    "000200054a000a62616e6477696474685f49000a6269744669656c64305f4200156d656d6f697a65644973496e697469616c697a65645a00"
    "0f7061727469616c4c697374696e675f5a00077665726966795f78720026636f6d2e676f6f676c652e70726f746f6275662e47656e657261"
    "7465644d657373616765563300000000000000010200014c000d756e6b6e6f776e4669656c64737400254c636f6d2f676f6f676c652f7072"
    "6f746f6275662f556e6b6e6f776e4669656c645365743b787074001c616c6c7578696f2e677270632e4c6f61644a6f62504f7074696f6e73"
    "7400042f642f61"
)
WANTED = LoadRequest("/d/a", LoadJobPOptions(bandwidth=1 << 20, verify=True, partialListing=False))

# `SetReplicaConfig("/a", block 16777216, 2 copies)`, an argument of the job service.
SET_REPLICA = bytes.fromhex(
    "aced00057372002b616c6c7578696f2e6a6f622e706c616e2e7265706c69636174652e5365745265706c696361436f6e6669671917107c1f"
    "177ac20200034a00086d426c6f636b49644900096d5265706c696361734c00056d506174687400124c6a6176612f6c616e672f537472696e"
    "673b78700000000001000000000000027400022f61"
)
# An array of arrays, whose only element follows.
ARRAY_OF_ONE = b"ur\0\x02[[" + bytes(8) + b"\x02\0\0xp" + struct.pack(">i", 1)


def test_a_recorded_request_is_read_and_written_alike() -> None:
    """An official master, which may lead in a mixed quorum, reads what our command sends."""
    assert load_request.read(RECORDED) == WANTED
    assert load_request.write(WANTED) == RECORDED


@given(st.text(min_size=1, max_size=20), st.integers(1, 2**62))
def test_every_path_arrives(name: str, bandwidth: int) -> None:
    """Java has an encoding of its own for emoji, which would name another folder."""
    wanted = LoadRequest(f"/{name}", LoadJobPOptions(bandwidth=bandwidth))
    assert load_request.read(load_request.write(wanted)) == wanted


def test_fields_are_read_by_name() -> None:
    name = "alluxio.job.plan.replicate.SetReplicaConfig"
    found = java_stream.read(SET_REPLICA, (name,))
    assert (found.class_name, found.fields) == (name, {"mBlockId": 16777216, "mReplicas": 2, "mPath": "/a"})


@pytest.mark.parametrize(
    ("data", "why"),
    [
        pytest.param(b"", "ends early", id="empty"),
        pytest.param(b"/d", "ends early", id="short"),
        pytest.param(b"no stream", "not a serialised Java object", id="text"),
        pytest.param(SET_REPLICA, "SetReplicaConfig', which no job has", id="another class"),
        pytest.param(RECORDED + b"p", "further bytes", id="two objects"),
        pytest.param(java_stream.HEADER + b"p", "does not contain an object", id="null"),
        pytest.param(RECORDED[:-6] + b"\0\x02\xff\xff", "invalid string", id="a path that is not text"),
        pytest.param(java_stream.HEADER + ARRAY_OF_ONE * 3000, "nested", id="endless depth"),
    ],
)
def test_everything_else_is_refused(data: bytes, why: str) -> None:
    """The official master makes an object of any class that is sent to it; that is how such servers are taken over."""
    with pytest.raises(NotReadable, match=why):
        load_request.read(data)


@given(st.integers(0, len(RECORDED) - 1), st.integers(0, 255), st.integers(0, len(RECORDED)))
def test_damaged_requests_are_refused_or_read(position: int, value: int, end: int) -> None:
    """Whatever arrives: an answer, never an error of the program, and never more memory than was sent."""
    data = bytearray(RECORDED)
    data[position] = value
    for damaged in (bytes(data), RECORDED[:end], bytes(data[:end])):
        try:
            request = load_request.read(damaged)
        except NotReadable:
            continue
        assert len(request.path) + request.options.ByteSize() < len(damaged)


def test_a_long_array_is_refused_before_it_is_made() -> None:
    data = RECORDED.replace(struct.pack(">i", 8) + b"\x08\x80", struct.pack(">i", 2**31 - 1) + b"\x08\x80")
    with pytest.raises(NotReadable, match="ends early"):
        load_request.read(data)
