"""The proxy process. With several serving processes, this one starts them, gives them connections, and replaces them.

The serving processes are forks, which is safe because this one has no thread and no connection to the cluster. They
share the memory of the imported modules.
"""

from __future__ import annotations

import ctypes
import logging
import os
import secrets
import select
import signal
import socket
import time
from pathlib import Path
from typing import NoReturn

import uvloop

from pyalluxio.conf import Configuration, up_cluster
from pyalluxio.errors import ConfigurationError, Unavailable
from pyalluxio.obs import log as logs
from pyalluxio.processes import installation, proxy_address
from pyalluxio.processes.freed_memory import giving_back, keep_freed_memory
from pyalluxio.processes.local import proc, ready
from pyalluxio.processes.proxy import proxy_service
from pyalluxio.processes.proxy.proxy_service import Place, Plan
from pyalluxio.processes.proxy_address import BIND_HOST, PORT
from pyalluxio.proxy.access_keys import KEYS_FILE
from pyalluxio.proxy.connections import STOP_GRACE_S
from pyalluxio.proxy.spreading import Spreader
from pyalluxio.wire.client import grpc_after_fork
from pyalluxio.wire.server.http2.listening import listening_socket
from pyalluxio.wire.server.listener import PAUSE_S

log = logging.getLogger(__name__)

BACKLOG = 1024
# Serving processes that end more often than this, and than twice each, end the proxy, so that its service manager
# notices.
ENDS_MAX, ENDS_WITHIN_S = 10, 60.0
END_WITHIN_S = STOP_GRACE_S + 30.0
ROTATE_EVERY_S = 10.0
SIGNALS_EVERY_MS = 200  # they stay blocked, so that no fork inherits a handler, and `poll` does not see them
_STOPS = {signal.SIGTERM, signal.SIGINT}
_SIGNALS = {*_STOPS, signal.SIGCHLD}
_PR_SET_PDEATHSIG = 1


def run(conf: Configuration) -> int:
    """Serve until SIGTERM or SIGINT; return the exit code. Raises ConfigurationError."""
    plan = Plan.of(conf)
    host = proxy_address.bind_host(conf)
    _require_unreserved(conf)
    listener = _listen(host, conf.integer(PORT))
    first = Place(0, listener, secrets.token_hex(8), time.time_ns() // 1_000_000)
    port = listener.getsockname()[1]
    keep_freed_memory()

    def announce() -> None:
        who = "all local users" if plan.keys is None else f"{len(plan.keys)} access keys"
        who = "its own user" if conf.boolean(proxy_address.PERSONAL) else who
        who = "verified users" if plan.is_secure else who
        log.info("The proxy serves %s on %s:%d, with %d processes", who, host, port, plan.process_count)
        if plan.keys is None and conf.is_set_by_user(BIND_HOST) and conf.text(BIND_HOST) != host:
            log.warning("%s is ignored until %s is set: requests are not checked without keys", BIND_HOST, KEYS_FILE)
        address = f"{installation.address_of('proxy', conf).rpartition(':')[0]}:{port}"
        ready.announce(rpc=address, web=address)

    if plan.process_count == 1:
        uvloop.run(giving_back(proxy_service.serve(plan, first, announce)))
    else:
        signal.pthread_sigmask(signal.SIG_BLOCK, _SIGNALS)
        spreader = Spreader(listener, plan.process_count)
        places = [first._replace(number=number, inbox=inbox) for number, inbox in enumerate(spreader.inboxes)]
        running = {_fork(plan, place, spreader): place for place in places}
        try:
            announce()
            _keep_running(plan, spreader, running)
        finally:
            spreader.close()
            _stop(set(running))
    log.info("The proxy has stopped")
    return 0


def _require_unreserved(conf: Configuration) -> None:
    """Refuse the default port if this user's cache of `up` has it, also after a crash. `up` always sets the port.

    S3 clients know their cache only by that port, so their writes would arrive in this cluster.
    """
    if conf.is_set_by_user(PORT):
        return
    port = conf.integer(PORT)
    cache = up_cluster.read(up_cluster.file_in(up_cluster.state_folder(os.environ, conf.machine.user_home)))
    if cache is not None and cache.properties.get(PORT) == str(port) and Path(cache.folder).is_dir():
        raise ConfigurationError(
            f"Port {port} belongs to your cache in {cache.folder}, and programs may still write to it. Set {PORT} to "
            "another port, or run `alluxio down` first."
        )


def _listen(host: str, port: int) -> socket.socket:
    try:
        if port and not proc.is_free(host, port):
            raise ConfigurationError(
                f"Port {port} ({PORT}) is in use by {proc.holder_of(port)}: stop that process, or set {PORT} to a "
                "free port."
            )
        return listening_socket(host, port, BACKLOG)
    except OSError as error:
        raise ConfigurationError(f"Cannot listen on {host}:{port}: {error.strerror}. Check {BIND_HOST}.") from error


def _fork(plan: Plan, place: Place, spreader: Spreader) -> int:
    parent = os.getpid()
    return os.fork() or _serve(plan, place, spreader, parent)


def _serve(plan: Plan, place: Place, spreader: Spreader, parent: int) -> NoReturn:
    code = 1
    try:
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, int(signal.SIGKILL), 0, 0, 0)
        if os.getppid() == parent:
            spreader.close(kept=place.inbox)
            logs.share_file()
            grpc_after_fork.adopt_unused()
            server = proxy_service.serve(plan, place, lambda: signal.pthread_sigmask(signal.SIG_SETMASK, ()))
            uvloop.run(giving_back(server))
            code = 0
    except BaseException:
        log.critical("Serving process %d ends", os.getpid(), exc_info=True)
    finally:
        os._exit(code)


def _spread_until_signal(spreader: Spreader) -> int | None:
    """Pass connections on until a signal arrives, and return that; None after `ROTATE_EVERY_S`."""
    port = select.poll()
    port.register(spreader.listening, select.POLLIN)
    until_s = time.monotonic() + ROTATE_EVERY_S
    while time.monotonic() < until_s:
        is_stuck = not spreader.spread()
        if (found := signal.sigtimedwait(_SIGNALS, PAUSE_S if is_stuck else 0)) is not None:
            return found.si_signo
        if not is_stuck:
            port.poll(SIGNALS_EVERY_MS)
    return None


def _keep_running(plan: Plan, spreader: Spreader, running: dict[int, Place]) -> None:
    """Replace serving processes until this one is to stop. Raises Unavailable: they end too often."""
    ends_s: list[float] = []
    while _spread_until_signal(spreader) not in _STOPS:
        logs.rotate_shared_file()
        for pid, code in _ended():
            if (place := running.pop(pid, None)) is None:
                continue  # an orphan, if this is the first process of a container
            ends_s = [*(at_s for at_s in ends_s if at_s > time.monotonic() - ENDS_WITHIN_S), time.monotonic()]
            if len(ends_s) > max(ENDS_MAX, 2 * plan.process_count):
                raise Unavailable(f"Serving processes ended {len(ends_s)} times within a minute: see the log for why.")
            log.warning("Serving process %d ended with %d, and is replaced", pid, code)
            running[_fork(plan, place, spreader)] = place


def _stop(pids: set[int]) -> None:
    for pid in pids:
        os.kill(pid, signal.SIGTERM)
    until_s = time.monotonic() + END_WITHIN_S
    while (pids := pids - {pid for pid, _ in _ended()}) and time.monotonic() < until_s:
        signal.sigtimedwait({signal.SIGCHLD}, 1.0)
    for pid in pids:
        os.kill(pid, signal.SIGKILL)


def _ended() -> list[tuple[int, int]]:
    """Return the ids and exit codes of the children that have ended."""
    found = []
    try:
        while (child := os.waitpid(-1, os.WNOHANG))[0]:
            found.append((child[0], os.waitstatus_to_exitcode(child[1])))
    except ChildProcessError:
        pass
    return found
