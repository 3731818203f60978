"""`alluxio auth`: the verified user, tokens, and revoked certificates of a cluster in secure mode."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import click

from pyalluxio.cli import forms
from pyalluxio.cli.forms import form_options, printable
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES, LazyGroup, Place
from pyalluxio.cli.master_calls import ask
from pyalluxio.errors import InvalidArgument
from pyalluxio.wire.auth.credentials import SECRET_LENGTH_MAX, parse_serial, utc

if TYPE_CHECKING:
    from pyalluxio.client.admin.auth import Auth, Token

Result = TypeVar("Result")

group = LazyGroup("auth", "Manage tokens and certificates.", {})
token = LazyGroup("token", "Create, list and revoke tokens.", {})
certificate = LazyGroup(
    "certificate",
    "Manage the certificates of users.",
    {"create": Place("pyalluxio.cli.auth_certificate_create:create", "Create a certificate for a user or a proxy")},
)
group.add_command(token)
group.add_command(certificate)


@group.command(context_settings=HELP_NAMES)
@form_options()
@click.pass_obj
def whoami(invocation: Invocation, form: str) -> None:
    """Show who the cluster takes you for, and why.

    \b
    Example:
      alluxio auth whoami
    """
    identity = _ask(invocation, lambda auth: auth.whoami())
    facts = {
        "User": identity.user,
        "Logged in as": identity.connection_user if identity.connection_user != identity.user else "",
        "Verified by": f"{identity.method} {identity.credential}" if identity.method else "nothing: secure mode is off",
        "Expires": utc(identity.expires_ms) if identity.expires_ms else "",
        "Groups of the token": ", ".join(identity.groups),
        "Limits": _limits(identity.is_read_only, identity.paths),
    }
    lines = [printable(f"{name}: {value}") for name, value in facts.items() if value]
    forms.show(form, _plain(identity._asdict()), lambda: lines)


# --- tokens ----------------------------------------------------------------------------------------------------------


def duration_ms(context: click.Context, parameter: click.Parameter, text: str | None) -> int | None:
    from pyalluxio.conf.values import parse_duration_ms

    if text is not None and text.isdigit():
        raise click.BadParameter(f"add a unit, such as {text}h or {text}d")
    try:
        return None if text is None else parse_duration_ms(text)
    except ValueError as error:
        raise click.BadParameter(str(error)) from None


@token.command(context_settings=HELP_NAMES)
@click.option("--expires", "lifetime_ms", metavar="TIME", callback=duration_ms, help="Such as 12h; default: 30d.")
@click.option("--read-only", is_flag=True, help="It permits no changes.")
@click.option("--path", "paths", multiple=True, metavar="PATH", help="It permits only this folder; may be repeated.")
@click.option("--user", default="", metavar="NAME", help="For another user; needs a superuser.")
@click.option("--comment", default="", help="What it is for.")
@click.option(
    "--output",
    type=click.Path(dir_okay=False, path_type=Path),
    help="Write it to this file, which only you can read, instead of printing it.",
)
@form_options()
@click.pass_obj
def create(invocation: Invocation, /, output: Path | None, form: str, **limits: Any) -> None:
    """Create a token and print it; it cannot be shown again.

    \b
    Examples:
      export ALLUXIO_TOKEN=$(alluxio auth token create --expires 12h)
      alluxio auth token create --read-only --path /datasets --output ~/.alluxio-token
    """
    with nullcontext() if output is None else _replacing(output) as write:
        new = _ask(invocation, lambda auth: auth.create_token(**limits))
        if write is not None:
            write(new.secret)
    info, printed = new.info, {"token": new.secret} if output is None else {}
    forms.show(form, _plain(info._asdict()) | printed, printed.values)
    if form == forms.TEXT:
        limits_text = _limits(info.is_read_only, info.paths)
        summary = f"Created token {info.id} for {info.user}, until {utc(info.expires_ms)}"
        click.echo(printable(f"{summary}; {limits_text}." if limits_text else f"{summary}."), err=True)


@contextmanager
def _replacing(file: Path) -> Iterator[Callable[[str], object]]:
    """Give the function that writes a token. The file is replaced in one step, since clients may be reading it.

    An unwritable folder is noticed first, so that it leaves no token behind.
    """
    import tempfile

    file = file.expanduser().resolve()
    if file.exists() and not file.is_file():
        raise InvalidArgument(f"{file} is not a regular file: name one, or leave out --output.")
    try:
        descriptor, temporary = tempfile.mkstemp(prefix=f".{file.name}.", dir=file.parent)
    except OSError as error:
        raise InvalidArgument(f"Cannot write {file}: {error.strerror}. No token was created.") from None
    try:
        with os.fdopen(descriptor, "w") as stream:
            yield lambda secret: stream.write(f"{secret}\n")
        Path(temporary).replace(file)
    finally:
        Path(temporary).unlink(missing_ok=True)


@token.command("list", context_settings=HELP_NAMES)
@click.option("--user", default="", metavar="NAME", help="Only those of this user.")
@form_options()
@click.pass_obj
def list_tokens(invocation: Invocation, user: str, form: str) -> None:
    """List your valid tokens; a superuser sees those of all users.

    \b
    Example:
      alluxio auth token list
    """
    tokens = _ask(invocation, lambda auth: auth.tokens(user))
    rows = [
        (one.id, one.user, utc(one.expires_ms), _limits(one.is_read_only, one.paths), one.comment) for one in tokens
    ]
    header = ("ID", "USER", "EXPIRES", "LIMITS", "COMMENT")
    forms.show(form, [_plain(one._asdict()) for one in tokens], lambda: _table(header, rows))


@token.command("revoke", context_settings=HELP_NAMES)
@click.argument("token_id", metavar="ID")
@click.pass_obj
def revoke_token(invocation: Invocation, token_id: str) -> None:
    """Revoke a token, and the tokens that were created with it.

    Connections that use them end within a minute. With - as ID, the token itself is read from standard input.

    \b
    Examples:
      alluxio auth token revoke 3f9c1a7e5b2d4c60
      alluxio auth token revoke - < leaked-token
    """
    if token_id == "-":
        from pyalluxio.conf import text_file

        token_id = text_file.decode(sys.stdin.buffer.read(SECRET_LENGTH_MAX), "Standard input").content
    _report_revoked(_ask(invocation, lambda auth: auth.revoke_token(token_id)))


# --- certificates ----------------------------------------------------------------------------------------------------


@certificate.command("revoke", context_settings=HELP_NAMES)
@click.argument("serial")
@click.pass_obj
def revoke_certificate(invocation: Invocation, serial: str) -> None:
    """Revoke a certificate by its serial number, and the tokens that were created with it.

    It needs a superuser. Connections that use them end within a minute.

    \b
    Example:
      alluxio auth certificate revoke $(openssl x509 -noout -serial -in alice.pem)
    """
    serial = parse_serial(serial)
    tokens = _ask(invocation, lambda auth: auth.revoke_certificate(serial))
    click.echo(f"Revoked certificate {serial}.")
    _report_revoked(tokens)


@certificate.command(context_settings=HELP_NAMES)
@form_options()
@click.pass_obj
def revoked(invocation: Invocation, form: str) -> None:
    """List the revoked certificates.

    \b
    Example:
      alluxio auth certificate revoked
    """
    serials = _ask(invocation, lambda auth: auth.revoked_certificates()).items()
    content = [{"serial": serial, "revoked_ms": revoked_ms} for serial, revoked_ms in serials]
    forms.show(form, content, lambda: _table(("SERIAL", "REVOKED"), [(serial, utc(ms)) for serial, ms in serials]))


@certificate.command(context_settings=HELP_NAMES)
@click.argument("serial")
@click.pass_obj
def restore(invocation: Invocation, serial: str) -> None:
    """Remove a certificate from the revoked ones; its tokens stay revoked.

    \b
    Example:
      alluxio auth certificate restore 5A0C93E1
    """
    serial = parse_serial(serial)
    was_revoked = _ask(invocation, lambda auth: auth.restore_certificate(serial))
    click.echo(f"Restored certificate {serial}." if was_revoked else f"Certificate {serial} was not revoked.")


# --- shared by the commands ------------------------------------------------------------------------------------------


def _ask(invocation: Invocation, question: Callable[[Auth], Coroutine[Any, Any, Result]]) -> Result:
    from pyalluxio.client.admin.auth import Auth

    return ask(invocation, lambda client: question(Auth(client)))


def _report_revoked(tokens: Sequence[Token]) -> None:
    for one in tokens:
        click.echo(printable(f"Revoked token {one.id} of {one.user}."))


def _limits(is_read_only: bool, paths: Sequence[str]) -> str:
    return ", ".join([*(["read-only"] if is_read_only else []), *([f"only {' '.join(paths)}"] if paths else [])])


def _plain(fields: dict[str, Any]) -> dict[str, Any]:
    return {name: list(value) if isinstance(value, tuple) else value for name, value in fields.items()}


def _table(header: Sequence[str], rows: Sequence[Sequence[str]]) -> list[str]:
    cells = [header, *([printable(cell) for cell in row] for row in rows)]
    widths = [max(map(len, column)) for column in zip(*cells, strict=True)]
    return ["  ".join(map(str.ljust, row, widths)).rstrip() for row in cells]
