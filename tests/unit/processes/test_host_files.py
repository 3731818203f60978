"""`conf/masters` and `conf/workers`: what counts as a host, and how a mistake is found."""

from __future__ import annotations

import socket
from pathlib import Path

import pytest

from pyalluxio.errors import ConfigurationError
from pyalluxio.processes.hosts import host_files
from tests.support.configuration import conf_of


def read(folder: Path, text: str) -> list[tuple[str, bool]]:
    (folder / "workers").write_text(text)
    conf = conf_of(role="client").with_overrides({"alluxio.conf.dir": str(folder)})
    return [(host.name, host.is_local) for host in host_files.read(conf, "workers")]


def test_blank_lines_and_comments(tmp_path: Path) -> None:
    text = "# workers of rack 1\n\n 203.0.113.1  \n203.0.113.2 # the new one\r\n#203.0.113.3\n"
    assert read(tmp_path, text) == [("203.0.113.1", False), ("203.0.113.2", False)]


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_files_saved_by_windows_editors(tmp_path: Path, encoding: str) -> None:
    """The first host would have an invisible character in its name, and be unreachable."""
    (tmp_path / "masters").write_bytes("203.0.113.1\r\n203.0.113.2\r\n".encode(encoding))
    conf = conf_of({"alluxio.conf.dir": str(tmp_path)})
    assert [host.name for host in host_files.read(conf, "masters")] == ["203.0.113.1", "203.0.113.2"]


@pytest.mark.parametrize("name", ["localhost", "127.0.0.1", "LocalHost", socket.gethostname()])
def test_this_host_under_each_of_its_names(tmp_path: Path, name: str) -> None:
    """One machine must not need an ssh server to start its own processes."""
    assert read(tmp_path, name) == [(name, True)]


def test_another_loopback_address_is_another_host(tmp_path: Path) -> None:
    """A tunnel, or a host of a test."""
    assert read(tmp_path, "127.0.0.2") == [("127.0.0.2", False)]


def test_no_file_means_this_host(tmp_path: Path) -> None:
    conf = conf_of(role="client").with_overrides({"alluxio.conf.dir": str(tmp_path)})
    (host,) = host_files.read(conf, "masters")
    assert host.is_local


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("a1\nb1\n\nA1\n", "/workers:4: A1 is listed already in "),
        ("203.0.113.1\nlocalhost\n127.0.0.1\n", "/workers:3: 127.0.0.1 is this host, and so is localhost in "),
        ("a1 a2\n", '/workers:1: "a1 a2" is not a host name'),
        ("ebj@a1\n", '/workers:1: "ebj@a1" is not a host name'),
        ("-oProxyCommand=x\n", '/workers:1: "-oProxyCommand=x" is not a host name'),
        ("# none\n", "/workers lists no host"),
    ],
    ids=["doubled", "doubled by address", "two in a line", "a user", "an option of ssh", "empty"],
)
def test_mistakes_are_reported_with_file_and_line(tmp_path: Path, text: str, sentence: str) -> None:
    with pytest.raises(ConfigurationError) as caught:
        read(tmp_path, text)
    assert sentence in str(caught.value)


def test_union_names_each_host_once() -> None:
    here, there, same = (host_files.Host(name, is_local=name != "b") for name in ("a", "b", "localhost"))
    assert host_files.union([here, there], [same, there]) == [here, there]


def test_masters_may_be_without_workers(tmp_path: Path) -> None:
    """`process stop all` has to stop them then, too."""
    (tmp_path / "workers").write_text("# none yet\n")
    conf = conf_of(role="client").with_overrides({"alluxio.conf.dir": str(tmp_path)})
    assert host_files.read(conf, "workers", may_be_empty=True) == ()
