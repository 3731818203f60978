"""Converts identities and verdicts to the messages of `AuthService`, and back."""

from __future__ import annotations

from typing import Final

from pyalluxio.errors import AlluxioError, Status, Unauthenticated, Unavailable
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.gen import auth_pb2 as pb

SERVICE: Final = "pyalluxio.auth.AuthService"


def identity_message(identity: Identity) -> pb.Identity:
    return pb.Identity(**identity._asdict())


def identity_of(message: pb.Identity) -> Identity:
    return Identity(
        message.user,
        message.connection_user,
        message.method,
        tuple(message.groups),
        message.is_read_only,
        tuple(message.paths),
        message.credential,
        message.expires_ms,
        message.is_invited,
    )


def verdict_message(verdict: Identity | AlluxioError) -> pb.Verdict:
    if isinstance(verdict, AlluxioError):
        return pb.Verdict(status=verdict.status, reason=str(verdict))
    return pb.Verdict(identity=identity_message(verdict))


def verdict_of(message: pb.Verdict) -> Identity | AlluxioError:
    if message.HasField("identity"):
        return identity_of(message.identity)
    return (Unavailable if message.status == Status.UNAVAILABLE else Unauthenticated)(message.reason)
