"""Configuration files come from every editor; all of them must read like the clean one, or say what is wrong."""

from __future__ import annotations

import codecs
from pathlib import Path

import pytest

from pyalluxio.conf import text_file
from pyalluxio.errors import ConfigurationError

TEXT = "a=Grüße\r\nb=2\n"


@pytest.mark.parametrize(
    "raw",
    [
        pytest.param(TEXT.encode(), id="UTF-8"),
        pytest.param(TEXT.encode("utf-8-sig"), id="with a byte-order mark"),
        pytest.param(TEXT.encode("utf-16"), id="Windows' Unicode"),
        pytest.param(codecs.BOM_UTF16_BE + TEXT.encode("utf-16-be"), id="the same, the other way round"),
    ],
)
def test_encodings(raw: bytes) -> None:
    """A file in an encoding that is not understood has no settings at all, and another cluster starts."""
    assert text_file.decode(raw, "f") == (TEXT, ())


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be", "utf-32"])
def test_other_encodings_are_named(encoding: str) -> None:
    """Read as UTF-8, they would have no known key."""
    with pytest.raises(ConfigurationError, match=r"f:1: .* UTF-32, or in UTF-16 without a byte-order mark: save it as"):
        text_file.decode(TEXT.encode(encoding), "f")


def test_a_stray_byte_changes_one_line_alone() -> None:
    """A name pasted from an old mail must not garble what is around it, and its author should know."""
    raw = "a=Grüße\nb=Grüße ".encode() + "für 5 €\n".encode("cp1252") + "c=Grüße\n".encode()
    text = text_file.decode(raw, "f")
    assert text.content == "a=Grüße\nb=Grüße für 5 €\nc=Grüße\n"
    assert [str(warning) for warning in text.warnings] == [
        "f:2: This line is not UTF-8 and is read as Latin-1. Save the file as UTF-8."
    ]


def test_a_file_in_latin_1_is_one_warning() -> None:
    """A hundred warnings, one for each line, would hide the others."""
    (warning,) = text_file.decode("a=é\nb=1\nc=ü\r\nd=ß".encode("latin-1"), "f").warnings
    assert warning.where == "f:1"
    assert "So are 2 more lines." in warning.text


def test_comments_may_be_in_any_encoding() -> None:
    """The author's name in the head of a file has no effect on anything."""
    assert not text_file.decode("  # für Jürgen\na=1".encode("latin-1"), "f").warnings


def test_what_is_not_text_is_refused(tmp_path: Path) -> None:
    """A damaged file that reads as an empty one starts a cluster with defaults."""
    with pytest.raises(ConfigurationError, match="f is not a text file, or is damaged: save it as UTF-8"):
        text_file.decode(b"\xff\xfea\0=\0\x00\xd8", "f")
    with pytest.raises(ConfigurationError, match="f:2: The file contains zero bytes, so it is damaged"):
        text_file.decode(b"a=1\nb=" + b"\0" * 100, "f")
    with pytest.raises(ConfigurationError, match="Cannot read"):
        text_file.read(str(tmp_path))
