"""Where clients find their tokens, and that they show them to no one else."""

from __future__ import annotations

import pytest

from pyalluxio import conf
from pyalluxio.client.admin.auth import NewToken
from pyalluxio.client.masters.connection import channel_options
from pyalluxio.client.masters.tokens import FILE, VARIABLE, token_source
from pyalluxio.errors import AlluxioError, ConfigurationError
from pyalluxio.processes import troubleshooting_data
from pyalluxio.wire.auth.credentials import TOKEN_PREFIX
from pyalluxio.wire.auth.tls import ENABLED
from tests.support.certificates import Authority

FIRST, SECOND = (TOKEN_PREFIX + letter * 43 for letter in "ab")
JWT = "eyJhbGciOiJFUzI1NiJ9.eyJzdWIiOiJhIn0.c2ln"


@pytest.fixture
def load(tmp_path, monkeypatch):
    monkeypatch.delenv(VARIABLE, raising=False)
    environ = {"ALLUXIO_HOME": str(tmp_path), "ALLUXIO_CONF_DIR": str(tmp_path)}
    return lambda properties=(), role="client": conf.load(role, {ENABLED: "true", **dict(properties)}, environ)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_file_is_read_as_editors_save_it(load, tmp_path, encoding):
    (file := tmp_path / "token").write_bytes(f"{JWT}\r\n".encode(encoding))
    assert token_source(load({FILE: str(file)}))() == JWT


def test_a_file_is_read_again_and_may_be_half_written(load, tmp_path):
    """`command > file` empties it first, and a login in that moment must not fail."""
    (file := tmp_path / "token").write_text(FIRST)
    read = token_source(load({FILE: str(file)}))
    for content, token in ((SECOND, SECOND), ("", SECOND), (FIRST[:20], SECOND), (FIRST, FIRST)):
        file.write_text(content)
        assert read() == token


def test_the_variable_ranks_between_the_site_file_and_options(load, tmp_path, monkeypatch):
    (file := tmp_path / "token").write_text(FIRST)
    (tmp_path / "alluxio-site.properties").write_text(f"{FILE}={file}\n")
    assert token_source(load())() == FIRST
    monkeypatch.setenv(VARIABLE, SECOND)
    assert token_source(load())() == SECOND
    assert token_source(load({FILE: str(file)}))() == FIRST
    assert token_source(load(role="worker")) is None


@pytest.mark.parametrize(
    ("variable", "properties", "text"),
    [
        (FIRST, {ENABLED: "false"}, "only over TLS"),
        (FIRST[:-1], {}, "copied completely"),
        ("", {FILE: FIRST}, "instead of the name of a file"),
        ("", {FILE: "/missing/token"}, "Cannot read /missing/token"),
        ("", {FILE: "/dev/null"}, "empty"),
    ],
)
def test_mistakes_are_named_without_the_token(load, monkeypatch, variable, properties, text):
    monkeypatch.setenv(VARIABLE, variable)
    with pytest.raises(ConfigurationError, match=text) as refusal:
        token_source(load(properties))
    assert FIRST[:-1] not in str(refusal.value)


@pytest.mark.parametrize("secret", [FIRST, JWT])
def test_reports_errors_and_reprs_hide_a_token(load, tmp_path, monkeypatch, secret):
    monkeypatch.setenv(VARIABLE, secret)
    configuration = load(Authority(tmp_path).issue("alice").properties())
    shown = (
        repr(channel_options(configuration)),
        repr(NewToken(secret, None)),
        str(AlluxioError(f"Path {secret} is invalid.")),
        troubleshooting_data.environment(configuration).decode(),
        troubleshooting_data.configuration(load({FILE: secret})).decode(),
    )
    assert [text for text in shown if secret in text] == []
