"""The connections to one peer: two streams of appends, and single calls.

Data and heartbeats use separate connections, as in Ratis, so that a heartbeat never waits behind megabytes. A stream is
opened when the peer becomes known, not when there is something to send: so it is ready for a new leader's first append,
and its end shows the peer that this process has stopped.

    sender ──offer──> Requests (bounded) ──> gRPC's thread takes and writes        the stream's own thread reads replies
                                                                                   and opens the next stream

When a stream breaks, all requests queued for it are lost; the receiver is notified once (`unreachable`). Each attempt
uses a new channel: the host name is resolved again, and gRPC's backoff does not delay it.

In secure mode each attempt first looks at the peer's certificate. Once that is revoked the stream takes no requests and
ends, and the next one opens only when the peer has another certificate.
"""

from __future__ import annotations

import logging
import queue
import ssl
import threading
import time
from collections.abc import Callable

import grpc

from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.errors import (
    AlluxioError,
    ConfigurationError,
    PermissionDenied,
    RemoteProtocolError,
    TlsRefused,
    Unavailable,
)
from pyalluxio.ids import Index
from pyalluxio.journal.transport.admission import Admission
from pyalluxio.journal.transport.interface import Receiver
from pyalluxio.journal.transport.options import GROUP_KEY, PEER_KEY, TransportOptions, path
from pyalluxio.journal.transport.raft_wire import RaftWire
from pyalluxio.raft.messages import (
    NO_INDEX,
    InstallSnapshotRequest,
    Message,
    Peer,
    StartLeaderElectionRequest,
    VoteRequest,
)
from pyalluxio.wire.client.tls_trouble import may_be_tls, why_refused

log = logging.getLogger(__name__)

# After a stream that lasted this long, or a twentieth of it with a reply, the next attempt is made at once.
STEADY_S = 1.0
ANSWERED_STEADY_S = 0.05

Encode = Callable[[], bytes]


class Requests:
    """The requests of one stream: one thread adds them, gRPC's takes them. Counted without locks, one writer each."""

    def __init__(self) -> None:
        self._queue: queue.SimpleQueue[tuple[Encode, int] | None] = queue.SimpleQueue()
        self._offered_bytes = self._taken_bytes = 0
        self.offered_count = self.taken_count = 0
        self.is_closed = False

    @property
    def queued_bytes(self) -> int:
        return self._offered_bytes - self._taken_bytes

    @property
    def queued_count(self) -> int:
        return self.offered_count - self.taken_count

    def offer(self, encode: Encode, size_bytes: int) -> None:
        self._offered_bytes += size_bytes
        self.offered_count += 1
        self._queue.put((encode, size_bytes))

    def close(self) -> None:
        """End the iteration at any point."""
        self.is_closed = True
        self._queue.put(None)

    def __iter__(self) -> Requests:
        return self

    def __next__(self) -> bytes:
        item = self._queue.get()
        if item is None or self.is_closed:
            raise StopIteration
        encode, size_bytes = item
        data = encode()
        self._taken_bytes += size_bytes
        self.taken_count += 1
        return data


class AppendStream:
    """One appendEntries stream to a peer, reopened whenever it ends, until it is closed."""

    def __init__(
        self,
        kind: str,
        peer: Peer,
        wire: RaftWire,
        options: TransportOptions,
        receiver: Receiver,
        admission: Admission | None = None,
        *,
        length_max: int,
        silence_ms: int,
    ) -> None:
        self.peer = peer
        self.commit_index = NO_INDEX  # the peer's, from its last reply
        self._kind = kind
        self._wire = wire
        self._options = options
        self._receiver = receiver
        self._admission = admission
        self._serial = ""  # of the certificate that the peer showed last
        self._logged_serial = ""
        self._length_max = length_max
        self._silence_s = silence_ms / 1000
        self._requests = Requests()
        self._call: grpc.Call | None = None
        self._answered_count = 0
        self._silent_since: float | None = None  # when `give_up_if_silent` first saw the unanswered requests
        self._seen: tuple[grpc.Call | None, int] = (None, 0)  # the call, and its number of replies, at that time
        self._wake = threading.Event()
        self._is_closed = False
        self._is_down = False
        self.thread = threading.Thread(target=self._run, name=f"raft-{kind}-{peer.id}", daemon=True)

    @property
    def is_revoked(self) -> bool:
        return self._admission is not None and self._serial in self._admission.revoked

    def offer(self, encode: Encode, size_bytes: int) -> bool:
        """Queue a request; return False if the queue is full or the peer is revoked. One thread calls this."""
        requests = self._requests
        is_full = requests.queued_count >= self._length_max or (
            requests.queued_bytes > 0 and requests.queued_bytes + size_bytes > self._options.queue_size_max_bytes
        )
        if is_full or self.is_revoked:
            return False
        requests.offer(encode, size_bytes)
        # If it was closed in between, this request will not be sent.
        return not requests.is_closed

    def give_up_if_silent(self, now: float) -> None:
        """Break a stream whose peer is revoked or has not answered for too long; the next one has a new connection.

        One thread calls this repeatedly. It only compares counts, so a reply that arrives while a request is added
        cannot hide that the newest request has none.
        """
        call, answered_count = seen = self._call, self._answered_count
        if call is not None and self.is_revoked:
            call.cancel()
        elif call is None or answered_count >= self._requests.offered_count:
            self._silent_since = None
        elif self._silent_since is None or seen != self._seen:
            self._silent_since, self._seen = now, seen
        elif now - self._silent_since > self._silence_s:
            log.warning("%s does not answer; its %s stream is reopened.", self.peer.id, self._kind)
            self._silent_since = None
            call.cancel()

    def hurry(self) -> None:
        """Open the stream now if it is waiting: the peer has just connected."""
        self._wake.set()

    def close(self) -> None:
        """Begin to end; `thread` ends soon after. Never blocks."""
        self._is_closed = True
        self._requests.close()
        self._wake.set()
        call = self._call
        if call is not None:
            call.cancel()

    # --- the stream's own thread -----------------------------------------------------------------------------------

    def _run(self) -> None:
        attempt = 0
        while not self._is_closed:
            opened_at = time.monotonic()
            requests = self._requests
            why = self._converse(requests)
            self._requests = Requests()
            requests.close()
            if self._is_closed:
                self._requests.close()
                return
            lasted_s = time.monotonic() - opened_at
            was_steady = lasted_s > (ANSWERED_STEADY_S if self._answered_count else STEADY_S)
            attempt = 0 if was_steady else attempt + 1
            if requests.offered_count or was_steady:
                self._receiver.unreachable(self.peer.id)
            if not self._is_down:
                self._is_down = True
                log.info("The %s stream to %s at %s ended: %s", self._kind, self.peer.id, self.peer.address, why)
                self._log_refusal(why)
            if attempt:
                self._wake.wait(self._pause_s(attempt))
            self._wake.clear()

    def _log_refusal(self, why: AlluxioError) -> None:
        """Log problems between two members that only a person can solve: they are not reported elsewhere."""
        if isinstance(why, PermissionDenied):
            log.warning("%s refuses this master: %s", self.peer.address, why)
        if isinstance(why, TlsRefused):
            sentence = why_refused(self.peer.address, self._options.tls)
            if sentence is not None:
                log.warning("%s", sentence)

    def _pause_s(self, attempt: int) -> float:
        options = self._options
        return RetryPolicy.endless(options.backoff_min_ms, options.backoff_max_ms).pause_s(attempt)

    def _why_untrusted(self) -> AlluxioError | None:
        """Look at the peer's certificate; return why no stream may be opened, None if one may."""
        if self._admission is None:
            return None
        address, options = self.peer.address, self._options
        try:
            self._serial = self._admission.serial_at(address, options.tls, options.connect_timeout_ms / 1000)
        except (ssl.SSLError, ConfigurationError) as error:
            return TlsRefused(f"failed to connect: the handshake failed: {error}")
        except OSError as error:
            return (TlsRefused if isinstance(error, ConnectionResetError) else Unavailable)(
                f"failed to connect: {error}"
            )
        if not self.is_revoked:
            return None
        why = f"its certificate {self._serial} was revoked"
        if self._logged_serial != self._serial:
            self._logged_serial = self._serial
            log.warning("%s gets no %s of the journal: %s. Give that master a new one.", address, self._kind, why)
        return Unavailable(why)

    def _converse(self, requests: Requests) -> AlluxioError:
        """Open a stream and deliver its replies until it ends; return the reason."""
        self._answered_count = 0
        if why := self._why_untrusted():
            return why
        channel = self._options.connect(self.peer.address)
        try:
            stub = channel.stream_stream(path("appendEntries"), request_serializer=None, response_deserializer=None)
            call = stub(requests, metadata=metadata_of(self._wire))
            self._call = call
            if self._is_closed:
                call.cancel()
            for data in call:
                self._answered()
                reply = self._wire.read_append_reply(data, self.peer.id)
                self.commit_index = reply.follower_commit
                self._receiver.received(reply)
            return Unavailable("the peer closed it")
        except grpc.RpcError as error:
            return _decoded(error)
        except RemoteProtocolError as error:
            log.warning("%s at %s: %s", self.peer.id, self.peer.address, error)
            return error
        finally:
            self._call = None
            channel.close()

    def _answered(self) -> None:
        self._answered_count += 1
        if self._is_down:
            self._is_down = False
            log.info("%s at %s answers on the %s stream.", self.peer.id, self.peer.address, self._kind)


class Calls:
    """Single calls to a peer, each with a deadline; later replies are dropped."""

    def __init__(self, peer: Peer, wire: RaftWire, options: TransportOptions, receiver: Receiver) -> None:
        self._peer = peer
        self._wire = wire
        self._options = options
        self._receiver = receiver
        self._lock = threading.Lock()
        self._channel: grpc.Channel | None = None
        self._is_stale = False
        self._under_way: set[grpc.Future] = set()
        self._is_closed = False

    def send(self, request: VoteRequest | StartLeaderElectionRequest | InstallSnapshotRequest) -> None:
        """Make the call for a request; never blocks."""
        wire = self._wire
        if isinstance(request, VoteRequest):
            vote = request
            self._call("requestVote", wire.vote_request(vote), lambda data: wire.read_vote_reply(data, vote))
        elif isinstance(request, StartLeaderElectionRequest):
            data = wire.start_election_request(request)
            self._call("startLeaderElection", data, lambda data: wire.read_start_election_reply(data, self._peer.id))
        else:
            # One request, closed at once, one reply: on the wire such a stream is a unary call.
            data = wire.install_snapshot_request(request)
            self._call("installSnapshot", data, lambda data: wire.read_install_snapshot_reply(data, self._peer.id))

    def renew(self) -> None:
        """Use a new connection from the next call on: the old one may lead to a stopped process."""
        self._is_stale = True

    def close(self) -> None:
        with self._lock:
            self._is_closed = True
            channel, self._channel = self._channel, None
            under_way = list(self._under_way)
        for future in under_way:
            future.cancel()
        if channel is not None:
            channel.close()

    def _call(self, method: str, data: bytes, read: Callable[[bytes], Message]) -> None:
        with self._lock:
            if self._is_closed or len(self._under_way) >= self._options.calls_max:
                return
            if self._is_stale and self._channel is not None and not self._under_way:
                self._channel.close()
                self._channel = None
            if self._channel is None:
                self._is_stale = False
                self._channel = self._options.connect(self._peer.address)
            stub = self._channel.unary_unary(path(method), request_serializer=None, response_deserializer=None)
            future = stub.future(data, timeout=self._options.call_timeout_ms / 1000, metadata=metadata_of(self._wire))
            self._under_way.add(future)
        future.add_done_callback(lambda done: self._done(method, done, read))

    def _done(self, method: str, future: grpc.Future, read: Callable[[bytes], Message]) -> None:
        with self._lock:
            self._under_way.discard(future)
        if future.cancelled():
            return
        error = future.exception()
        if error is not None:
            self._is_stale = True
            log.debug("%s to %s failed: %s", method, self._peer.id, reason_of(error))
            return
        try:
            self._receiver.received(read(future.result()))
        except RemoteProtocolError as wrong:
            log.warning("%s at %s: %s", self._peer.id, self._peer.address, wrong)


class PeerLink:
    """All connections to one peer."""

    def __init__(
        self, peer: Peer, wire: RaftWire, options: TransportOptions, receiver: Receiver, admission: Admission | None
    ) -> None:
        self.peer = peer
        self.appends = AppendStream(
            "data",
            peer,
            wire,
            options,
            receiver,
            admission,
            length_max=options.queue_length_max,
            silence_ms=options.append_silence_ms,
        )
        self.heartbeats = AppendStream(
            "heartbeat",
            peer,
            wire,
            options,
            receiver,
            admission,
            length_max=options.heartbeat_queue_length_max,
            silence_ms=options.heartbeat_silence_ms,
        )
        self.calls = Calls(peer, wire, options, receiver)

    @property
    def commit_index(self) -> Index:
        """The last commit index that the peer reported, NO_INDEX before."""
        return max(self.appends.commit_index, self.heartbeats.commit_index)

    @property
    def threads(self) -> list[threading.Thread]:
        return [self.appends.thread, self.heartbeats.thread]

    def start(self) -> None:
        for thread in self.threads:
            thread.start()

    def check(self, now: float) -> None:
        self.heartbeats.give_up_if_silent(now)
        self.appends.give_up_if_silent(now)

    def heard_of(self) -> None:
        """Handle a new stream from the peer: it is running, and may be another process than before."""
        self.calls.renew()
        self.heartbeats.hurry()
        self.appends.hurry()

    def close(self) -> None:
        """Begin to end; never blocks."""
        self.appends.close()
        self.heartbeats.close()
        self.calls.close()


def metadata_of(wire: RaftWire) -> tuple[tuple[str, bytes], ...]:
    return ((PEER_KEY, wire.self_id.encode()), (GROUP_KEY, wire.group_id.bytes))


def reason_of(error: BaseException) -> str:
    """Return gRPC's error as a short text."""
    if isinstance(error, grpc.Call):
        return f"{error.code().name}: {error.details()}"
    return str(error) or type(error).__name__


def _decoded(error: grpc.RpcError) -> AlluxioError:
    """Return why a stream has ended. TlsRefused is only a suspicion here, since gRPC has no status for it."""
    if isinstance(error, grpc.Call) and error.code() is grpc.StatusCode.PERMISSION_DENIED:
        return PermissionDenied(error.details())
    why = reason_of(error)
    return TlsRefused(why) if "failed to connect" in why and may_be_tls(why) else Unavailable(why)
