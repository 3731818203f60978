"""The mapping between our errors and gRPC statuses, used by every server and every client channel."""

from __future__ import annotations

import logging
import re
from typing import Any

import grpc

from pyalluxio.errors import AlluxioError, InvariantViolated, Status, from_status, unreachable
from pyalluxio.obs.request_id import current_id

log = logging.getLogger(__name__)

GRPC_CODE: dict[Status, grpc.StatusCode] = {Status(code.value[0]): code for code in grpc.StatusCode}

_ERRNO = re.compile(r"\s*\(\d+\)$")
# gRPC's own errors if no server answered; they differ between releases.
_OF_TRANSPORT = ("failed to connect", "Socket closed", "DNS", "errors resolving")

# gRPC's error for a port with other services, such as the journal's.
_OF_NO_HANDLER = "Method not found!"

# HTTP/2 carries the description in a header block; peers refuse blocks of more than 8 KiB and report
# RESOURCE_EXHAUSTED. gRPC encodes some bytes as %XX there: which ones depends on the library, but never letters, digits
# and these characters.
DESCRIPTION_BYTES_MAX = 6144
_PLAIN = frozenset("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-,:()")
_ENCODED_CHARACTER_BYTES_MAX = 12
_LEFT_OUT = " ... "


def describe(error: BaseException, where: str) -> tuple[Status, str]:
    """Return the status and the message for a failed call.

    Any other class of error is a bug: it is logged with its traceback and returned as INTERNAL, like unchecked
    exceptions of the official server.
    """
    if isinstance(error, AlluxioError):
        log.debug("%s ends with %s: %s", where, error.status.name, error)
        return error.status, clip(str(error))
    if not isinstance(error, InvariantViolated):
        log.error("Unexpected error in %s.", where, exc_info=error)
    request_id = current_id()
    trace = f" (The log has more of request {request_id}.)" if request_id else ""
    return Status.INTERNAL, clip(f"{type(error).__name__}: {error}{trace}")


def clip(text: str) -> str:
    """Return `text` if it fits into a header, else its beginning and its end: the cause follows long paths."""
    if not text.isascii():
        text = text.encode(
            errors="backslashreplace"
        ).decode()  # names that are not UTF-8 have bytes that headers cannot contain
    if len(text) * _ENCODED_CHARACTER_BYTES_MAX <= DESCRIPTION_BYTES_MAX:
        return text
    end_bytes = DESCRIPTION_BYTES_MAX // 4
    beginning = _fitting(text, DESCRIPTION_BYTES_MAX - end_bytes)
    if len(beginning) == len(text):
        return text
    end = _fitting(text[: len(beginning) - 1 : -1], end_bytes - len(_LEFT_OUT) * 3)[::-1]
    return f"{beginning}{_LEFT_OUT if len(beginning) + len(end) < len(text) else ''}{end}"


def _fitting(text: str, bytes_max: int) -> str:
    """Return the beginning of `text` that needs up to `bytes_max` bytes when encoded."""
    taken = 0
    for position, character in enumerate(text):
        taken += 1 if character in _PLAIN else 3 * len(character.encode())
        if taken > bytes_max:
            return text[:position]
    return text


def from_rpc_error(error: Any, peer: str) -> AlluxioError:
    """Return the typed error for a failed call to `peer`; a transport failure names the peer."""
    code: grpc.StatusCode = error.code()
    text = error.details() or ""
    status = Status(code.value[0])
    if status is Status.UNAVAILABLE and _is_transport_text(text):
        return unreachable(peer, _last_cause(text))
    if status is Status.UNIMPLEMENTED and text == _OF_NO_HANDLER:
        text = f"{peer} does not know this call. A master's RPC port is 19998 by default, a worker's 29999."
    elif not text:
        text = f"{peer} replied {code.name} without a message."
    return from_status(status, text)


def _last_cause(text: str) -> str:
    """Return the readable part of gRPC's nested text, such as "Connection refused"."""
    if "GOAWAY received" in text:
        return "the server has closed the connection"
    cause = text.rpartition("last error: ")[2].rpartition(": ")[2].strip(" ]")
    return _ERRNO.sub("", cause) or "the connection was closed"


def _is_transport_text(text: str) -> bool:
    return not text or any(words in text for words in _OF_TRANSPORT)
