"""`JoinService`: the leader of a shared cache creates tokens, and gives certificates to the hosts that show one.

In other secure clusters a node may do everything. Here a worker's token must not lead to more than a worker:

Rule 1: a worker's certificate is marked, and its logins are limited (`identity_of_certificate`). It reaches all files,
        but cannot administer the cluster or enter the quorum.
Rule 2: only tokens from `Invite` let a host join, and only masters may call that.
Rule 3: a host gets a certificate only for an address at which it answers, and a worker never for that of a master.
Rule 4: a client's token has the supergroup and is limited to paths. Objects have no owners, so these limits decide
        what it may use. A limited token cannot administer the cluster either.
"""

from __future__ import annotations

import asyncio
import ipaddress
import logging
import re
from collections.abc import Callable
from pathlib import Path
from typing import Final

from pyalluxio import __version__
from pyalluxio import path as paths
from pyalluxio.conf.addresses import JOURNAL_PORT, split
from pyalluxio.errors import AccessDenied, ConfigurationError, FailedPrecondition, InvalidArgument, PermissionDenied
from pyalluxio.journal.entries import TokenEntry
from pyalluxio.master.blocks.workers import WorkerState
from pyalluxio.master.master import Master
from pyalluxio.master.ops import cache_settings, credentials
from pyalluxio.master.ops.context import OpContext
from pyalluxio.master.rpc.security.auth_service import write_credentials
from pyalluxio.master.state.tx import TOKENS
from pyalluxio.processes import local_cluster
from pyalluxio.processes.local.worker_shares import WORKERS_MAX
from pyalluxio.processes.setup import authority
from pyalluxio.processes.setup.authority import Authority
from pyalluxio.processes.setup.secure_files import AUTHORITY
from pyalluxio.processes.share import host_certificate, settings
from pyalluxio.processes.share.join_token import stored_hash
from pyalluxio.processes.share.settings import CLIENT, MASTER, WORKER, Share
from pyalluxio.wire.auth.credentials import id_of, utc
from pyalluxio.wire.gen import join_pb2 as pb
from pyalluxio.wire.key_folders import BOOKKEEPING
from pyalluxio.wire.server.handlers import Call

log = logging.getLogger(__name__)

PARENT: Final = credentials.INVITATION
PORTS_MAX: Final = 2 + WORKERS_MAX
KEY_LENGTH_MAX: Final = 1024
CALL_BACK_TIMEOUT_S: Final = 5.0


class JoinService:
    """The handlers; only the leader serves them.

    members     returns the RPC addresses of the quorum's members
    is_revoked  judges the serial number of a certificate
    """

    def __init__(self, master: Master, members: Callable[[], list[str]], is_revoked: Callable[[str], bool]) -> None:
        self._master = master
        self._members = members
        self._is_revoked = is_revoked
        self._folder = Path(master.conf.text(settings.FOLDER))
        signer = Authority.read(self._folder / settings.TLS_FOLDER / AUTHORITY)
        if signer is None:
            raise ConfigurationError(
                f"{self._folder / settings.TLS_FOLDER / AUTHORITY} has no key: copy that folder from another master."
            )
        self._signer = signer

    # --- tokens

    async def invite(self, request: pb.InviteRequest, call: Call) -> pb.InviteResponse:
        files = self._master.file_system
        files.check_superuser(call.user)
        if request.role not in settings.ROLES:
            raise InvalidArgument(f"The role must be one of {', '.join(settings.ROLES)}.")
        new = credentials.TokenRequest(
            request.secret_hash, f"new {request.role}s", request.lifetime_ms, comment=f"joins as a {request.role}"
        )
        if request.role == CLIENT:
            new = self._for_client(new, request, call.user)
        new, lifetime_max_ms = new._replace(parent=PARENT), self._master.conf.duration_ms(credentials.LIFETIME_MAX)
        token = await write_credentials(
            files, call, lambda context: credentials.create(context, call.identity, new, lifetime_max_ms)
        )
        log.info("Token %s lets %s join until %s.", id_of(token.secret_hash), token.user, utc(token.expires_ms))
        return pb.InviteResponse(id=id_of(token.secret_hash), expires_ms=token.expires_ms, masters=self._members())

    def _for_client(
        self, new: credentials.TokenRequest, request: pb.InviteRequest, owner: str
    ) -> credentials.TokenRequest:
        if request.user == owner or not re.fullmatch(r"\w[\w.@-]{0,63}", request.user):
            raise InvalidArgument(f"A colleague needs a name other than {owner}, of up to 64 letters, digits and .@-")
        if not request.paths:
            raise InvalidArgument("A colleague's token needs at least one path: name it with --path.")
        uploads = () if request.is_read_only else (settings.uploads_of(request.user),)
        supergroup = self._master.file_system.settings.supergroup.split(",")[0].strip()
        return new._replace(
            user=request.user, is_read_only=request.is_read_only, paths=(*request.paths, *uploads), groups=(supergroup,)
        )

    def _token_of(self, invitation: pb.Invitation) -> TokenEntry:
        """Return the valid token with this secret and role. Raises PermissionDenied."""
        secret_hash = stored_hash(str(invitation.role), str(invitation.secret))
        with self._master.file_system.view() as context:
            token = context.tx.get(TOKENS, secret_hash)
        if token is None or token.parent != PARENT or token.comment != f"joins as a {invitation.role}":
            why = "was revoked, has expired, or was never valid"
        elif token.expires_ms <= self._master.clock.now_ms():
            why = f"expired at {utc(token.expires_ms)}"
        else:
            return token
        raise PermissionDenied(f"Token {id_of(secret_hash)} {why}: get a new one with `alluxio invite` on a master.")

    # --- joining

    async def describe_cluster(self, request: pb.Invitation, call: Call) -> pb.ClusterDescription:
        token, is_client = self._token_of(request), request.role == CLIENT
        share, overrides = await asyncio.to_thread(self._own_settings)
        with self._master.file_system.view() as context:
            mounts = [] if is_client else list(context.mounts.mounts.values())
        return pb.ClusterDescription(
            version=__version__,
            now_ms=self._master.clock.now_ms(),
            user=token.user if is_client else share.user,
            masters=self._members(),
            journal_port=self._master.conf.integer(JOURNAL_PORT),
            properties=settings.passed_on(overrides, request.role),
            storages=[
                pb.SharedStorage(
                    uri=each.ufs_uri, path=each.path, options=dict(each.properties), is_read_only=each.read_only
                )
                for each in mounts
                if each.path not in (paths.ROOT, f"/{BOOKKEEPING}")
            ],
            shares_keys=share.shares_keys,
        )

    def _own_settings(self) -> tuple[Share, dict[str, str]]:
        own = local_cluster.open_existing(self._folder)
        if own is None or own.share is None:
            raise FailedPrecondition(f"The leader's {self._folder} has lost its settings: stop that master.")
        return own.share, own.overrides

    async def enroll(self, request: pb.EnrollRequest, call: Call) -> pb.HostCertificate:
        token, role, host = self._token_of(request.invitation), request.invitation.role, str(request.host)
        if role == CLIENT:
            raise PermissionDenied("A client gets no certificate: it logs in with its token.")
        host_certificate.check_host(host)
        if role == WORKER and any(split(each)[0] == host for each in self._members()):
            raise PermissionDenied(f"{host} is a master. If it is lost, first run `alluxio leave {host}` on a master.")
        key = str(request.public_key)
        if not (0 < len(request.ports) <= PORTS_MAX and 0 < len(key) <= KEY_LENGTH_MAX):
            raise InvalidArgument(f"A host needs 1 to {PORTS_MAX} ports, and a key of up to {KEY_LENGTH_MAX} bytes.")
        answers = await asyncio.gather(*(_sends(host, port, key.encode()) for port in request.ports))
        if closed := [str(port) for port, is_open in zip(request.ports, answers, strict=True) if not is_open]:
            raise FailedPrecondition(
                f"The leading master cannot reach this host at {host}, port {', '.join(closed)}: open that in the "
                "firewall, or give another address with --host."
            )
        serial = host_certificate.serial_of(role, host, self._is_revoked)
        certificate = host_certificate.issue(self._signer, key, role, host, serial)
        log.info("%s got the certificate %s of a %s, with token %s.", host, serial, role, id_of(token.secret_hash))
        return pb.HostCertificate(certificate=certificate, authority_key=self._signer.key_pem if role == MASTER else "")

    def renew_certificate(self, request: pb.HostCertificate, call: Call) -> pb.HostCertificate:
        try:
            old = authority.parse_certificate(str(request.certificate))
        except ValueError:
            raise InvalidArgument("The certificate to renew is not in PEM format.") from None
        if f"{old.serial_number:X}" != call.identity.credential or not authority.is_signed_by(old, self._signer.pem):
            raise AccessDenied("a host may renew only the certificate with which it has logged in.")
        return pb.HostCertificate(certificate=host_certificate.renewed(self._signer, old))

    # --- settings

    def get_settings(self, request: pb.Done, call: Call) -> pb.Settings:
        with self._master.file_system.view() as context:
            properties = cache_settings.read(context.tx)
        return pb.Settings(properties=settings.passed_on(properties, WORKER if call.identity.is_node else CLIENT))

    async def change_settings(self, request: pb.Settings, call: Call) -> pb.Done:
        changed = settings.passed_on(request.properties, MASTER)
        await self._master.file_system.write(call.user, lambda context: cache_settings.change(context, changed))
        return pb.Done()

    # --- leaving

    async def drain_host(self, request: pb.DrainHostRequest, call: Call) -> pb.Done:
        self._roles_in_reach(request.host, call)
        if request.only_checks:
            blocks = self._master.block_master  # only the leader knows the interval of heartbeats
            if any(each.address.host == request.host for each in blocks.heard_until(blocks.clock.now_ms())):
                raise FailedPrecondition(settings.STILL_RUNS.format(host=request.host))
            if path := await self._master.lost_files.lost_without(request.host):
                raise FailedPrecondition(
                    f"{request.host} may have the only copy of {path}, and of other files. Start that host, and run "
                    "`alluxio leave` there; or give those files up with --force."
                )
        elif request.is_cancelled:
            await self._master.block_master.return_worker(request.host, None)
        else:
            blocks = self._master.block_master
            addresses = (each.address for each in blocks.registry.in_state(*WorkerState))
            web_ports: list[int | None] = [each.web_port for each in addresses if each.host == request.host]
            for web_port in web_ports or [None]:  # which reports that there is none
                await blocks.remove_worker(request.host, web_port, is_disabled=False)
        return pb.Done()

    async def revoke_host(self, request: pb.RevokeHostRequest, call: Call) -> pb.Done:
        roles = self._roles_in_reach(request.host, call)
        if MASTER in roles and any(split(each)[0] == request.host for each in self._members()):
            raise FailedPrecondition(f"{request.host} is still a member of the quorum: remove it first.")
        serials = [host_certificate.serial_of(role, request.host, self._is_revoked) for role in roles]

        def revoke(context: OpContext) -> None:
            for serial in serials:
                credentials.add_revoked(context, serial)

        await write_credentials(self._master.file_system, call, revoke)
        log.info("The certificates of %s are revoked: %s.", request.host, ", ".join(serials))
        return pb.Done()

    def _roles_in_reach(self, host: str, call: Call) -> tuple[str, ...]:
        """Return the roles of a host that the caller may end: a worker its own, a master all. Raises AccessDenied."""
        host_certificate.check_host(str(host))
        if call.identity.credential == host_certificate.serial_of(WORKER, host, self._is_revoked):
            return (WORKER,)
        self._master.file_system.check_superuser(call.user)
        return MASTER, WORKER


async def _sends(host: str, port: int, expected: bytes) -> bool:
    """Return whether another host answers a connection with these bytes. Nothing is sent to it."""
    try:
        async with asyncio.timeout(CALL_BACK_TIMEOUT_S):
            reader, writer = await asyncio.open_connection(host, port)
            try:
                peer = writer.get_extra_info("peername")
                is_remote = peer is not None and not ipaddress.ip_address(peer[0]).is_loopback
                return is_remote and await reader.readexactly(len(expected)) == expected
            finally:
                writer.close()
    except (OSError, EOFError, OverflowError):
        return False
