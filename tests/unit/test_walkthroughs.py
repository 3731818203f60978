"""How the scripts and pages are read whose commands tests type on hosts: a line read wrongly would prove nothing."""

from __future__ import annotations

import pytest

from tests.support.hosts import pages, story

SCRIPT = """
# a comment
row 8 formats
in ~/alluxio
h1,h2$ ./bin/alluxio init format
    Format successful
    not: Go on
    [2]
h3: power off

row 9 has only a command
h1$ true
"""


def test_script_is_read() -> None:
    formats, bare = story.parse(SCRIPT)
    typed, event = formats.steps
    assert (typed.hosts, typed.kind, typed.folder, typed.exit_code) == (["h1", "h2"], "$", "~/alluxio", 2)
    assert (typed.seen, typed.unseen) == (["Format successful"], ["Go on"])
    assert (event.hosts, event.kind, event.text) == (["h3"], ":", "power off")
    assert formats.has_check() and not bare.has_check()


def test_line_that_is_nothing_is_an_error() -> None:
    with pytest.raises(ValueError, match="line 1 cannot be read"):
        story.parse("h1 ./bin/alluxio process start all")


PAGE = """
# Page
```
a picture
```
## Start
```console
h1$ echo one \\
  two
one two
h2$ true
```
"""


def test_page_is_read() -> None:
    picture, console = pages.blocks(PAGE)
    assert (picture.mark, console.mark, console.heading, console.line) == ("", "console", "Start", 7)
    first, second = pages.typed(console)
    assert (first.host, first.command, first.printed) == ("h1", "echo one \\\n  two", "one two\n")
    assert (second.host, second.command, second.printed) == ("h2", "true", "")


@pytest.mark.parametrize(
    ("expected", "output", "is_same"),
    [
        pytest.param("one\n", "one\n", True, id="the same"),
        pytest.param("one\n", "one\ntwo\n", False, id="more than expected"),
        pytest.param("", "surprise\n", False, id="something for nothing"),
        pytest.param("h1 master …\n", "h1     master   77 healthy  \n", True, id="columns"),
        pytest.param("…\nlast\n", "a\nb\nlast\n", True, id="lines left out"),
        pytest.param("…\nlast\n", "last\n", True, id="no line left out"),
        pytest.param("…\nlast\n", "a\nlast\nb\n", False, id="a line after the last"),
        pytest.param("done (… s).\n", "done (3 s).\n", True, id="within a line"),
    ],
)
def test_output_is_what_a_page_shows(expected: str, output: str, is_same: bool) -> None:
    assert pages.is_as_printed(expected, output) is is_same
