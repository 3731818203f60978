"""What all calls of a server together may make it hold in memory. Pure: its owner calls `tick` once a second.

Each call has an account with three pools of `pool_bytes`:

    small    the call itself, its headers, and the first bytes of its requests, which a client sends without asking
    large    further bytes of requests; the client gets the window for them only when the pool has granted them
    replies  responses that the client has not taken yet

Rule 1: a call that needs large bytes waits for its turn. Reading ahead may only fill half of the pool, and the other
        half holds the largest message, so calls that wait never block each other.
Rule 2: a stream waits before it makes its next response while the pool of replies is full. Responses that were already
        being made may exceed the pool, up to `REPLIES_OVERSHOOT` times. New streams use small chunks once half of it is
        full, so that many more paused readers fit before one has to be ended.
Rule 3: small bytes cannot wait. They displace calls without a login and TLS handshakes, which count like such calls,
        and are refused if there are none.
Rule 4: while a pool is short, calls whose clients have stopped sending or reading are ended. At other times a client
        may pause for as long as it likes.
Rule 5: with fair queueing, accounts have users. While a pool is short, a user who holds less than half as much of it as
        the heaviest one is first in its queue, may exceed the pool of replies, and displaces that user's small bytes.
"""

from __future__ import annotations

from collections import Counter, OrderedDict
from collections.abc import Callable
from typing import Final

from pyalluxio.errors import ResourceExhausted, Unavailable

PROPERTY: Final = "alluxio.network.buffer.pool.size"
POOL_BYTES: Final = 128 << 20
REPLIES_OVERSHOOT: Final = 3
SMALL_CHUNK_BYTES: Final = 64 << 10
# A client has stopped if it moves less than `PROGRESS_BYTES` in `STALLED_TICKS`.
STALLED_TICKS: Final = 5
PROGRESS_BYTES: Final = 16 << 10
WAITING_TICKS_MAX: Final = 300
ANONYMOUS_TICKS_MAX: Final = 60
# Of the RPCs that need no login: the login itself, service versions, and reading the configuration.
OPEN_MESSAGE_BYTES_MAX: Final = 32 << 10
# What a call takes without its messages: its task, its objects, and its entries in tables.
CALL_BYTES: Final = 4 << 10
_USUAL_REPLY_BYTES = 1 << 20


def message_too_large(length: int, bytes_max: int) -> ResourceExhausted:
    """Return the error for a request above the limit of its RPC."""
    if bytes_max == OPEN_MESSAGE_BYTES_MAX:
        advice = "That is the limit of calls that need no login."
    else:
        advice = "Send less at a time, or raise the server's network.max.inbound.message.size."
    return ResourceExhausted(f"The message of {length} bytes is larger than {bytes_max} bytes. {advice}")


class Budget:
    """The pools of one server."""

    def __init__(self, pool_bytes: int = POOL_BYTES, message_bytes_max: int = 0) -> None:
        self.pool_bytes = pool_bytes
        self.large_bytes_max = max(pool_bytes, 2 * message_bytes_max)
        self.small_bytes = self.large_bytes = self.reply_bytes = 0
        self.accounts: set[Account] = set()
        # The values are the ticks at which the accounts were added.
        self.anonymous: OrderedDict[Account, int] = OrderedDict()
        self.receivers: OrderedDict[Account, int] = OrderedDict()
        self.repliers: OrderedDict[Account, int] = OrderedDict()
        self.ticks = 0
        self.has_refused = False  # since the last tick
        self._holdings: dict[str, _Holdings] = {}  # by pool; counted when it is short, at most once in a tick

    @property
    def wants_small_chunks(self) -> bool:
        return self.reply_bytes >= self.pool_bytes // 2

    def holdings(self, pool: str) -> _Holdings:
        """Return what the users hold of a pool, which is named like the attribute of their accounts."""
        if pool not in self._holdings:
            self._holdings[pool] = _Holdings(self.accounts, pool, self.pool_bytes // 2)
        return self._holdings[pool]

    def error(self, why: str = "This call does not fit") -> Unavailable:
        """Return the error of a call that is refused or ended for lack of memory."""
        return Unavailable(
            f"{why}, and other calls have filled this server's buffers ({self.pool_bytes} bytes for each kind). "
            f"Try again, or raise {PROPERTY}."
        )

    def tick(self) -> None:
        """End the calls that have waited or stalled for too long."""
        self.ticks += 1
        self._holdings.clear()
        for account in self._older(self.anonymous, ANONYMOUS_TICKS_MAX):
            account.evict(Unavailable(f"A call without a login must end within {ANONYMOUS_TICKS_MAX} s."))
        for queue in (self.receivers, self.repliers):
            for account in self._older(queue, WAITING_TICKS_MAX):
                account.evict(self.error(f"This call has waited for {WAITING_TICKS_MAX} s"))
        lacks_requests = self.has_refused or bool(self.receivers)
        lacks_replies = self.reply_bytes >= self.pool_bytes or bool(self.repliers)
        self.has_refused = False
        if lacks_requests or lacks_replies:
            for account in list(self.accounts):
                is_in_the_way = lacks_replies if account.reply_bytes else lacks_requests and account.is_receiving
                if account.count_stall(is_in_the_way) >= STALLED_TICKS:
                    account.evict(self.error(f"The client has stalled for {STALLED_TICKS} s within a message"))
        self.admit_repliers(1 + (self.pool_bytes - self.reply_bytes) // _USUAL_REPLY_BYTES)

    def _older(self, queue: OrderedDict[Account, int], ticks: int) -> list[Account]:
        return [account for account, since in queue.items() if self.ticks - since > ticks]

    def admit_receivers(self) -> None:
        """Grant large bytes to the accounts that wait for them, in their order."""
        while self.receivers:
            account = next(iter(self.receivers))
            more_bytes = account.asked_bytes - account.large_bytes
            if self.large_bytes + more_bytes > self.large_bytes_max:
                return
            del self.receivers[account]
            self.large_bytes += more_bytes
            account.large_bytes = account.asked_bytes
            account.wake()

    def admit_repliers(self, count: int) -> None:
        while count > 0 and self.repliers and self.reply_bytes < self.pool_bytes:
            account, _ = self.repliers.popitem(last=False)
            account.has_turn = True
            account.wake()
            count -= 1


class _Holdings:
    """The bytes of one pool by user, for rule 5.

    heaviest  None if all users together hold less than `least_bytes`: then callers without a login are to blame
    """

    def __init__(self, accounts: set[Account], pool: str, least_bytes: int) -> None:
        self._by_user: Counter[str] = Counter()
        for account in accounts:
            if account.user:
                self._by_user[account.user] += getattr(account, pool)
        self.heaviest = self._by_user.most_common(1)[0][0] if self._by_user.total() > least_bytes else None
        self._of_heaviest = [account for account in accounts if account.user == self.heaviest]

    def is_light(self, user: str) -> bool:
        return self.heaviest is not None and 2 * self._by_user[user] < self._by_user[self.heaviest]

    def victim_of(self, user: str) -> Account | None:
        """Return an account whose small bytes a user may displace."""
        while self._of_heaviest and self.is_light(user):
            account = self._of_heaviest.pop()
            if account.small_bytes:
                self._by_user[account.user] -= account.small_bytes
                self._by_user[user] += account.small_bytes
                return account
        return None


def _ignore(*arguments: object) -> None:
    """Do nothing: the account never waits, or is closed."""


class Account:
    """What one call, direct link or TLS handshake holds. Its methods take totals, not differences.

    wake          is called when a wait is over; it must not use the budget
    on_evicted    ends the call with an error
    is_receiving  the server waits for the rest of a message that the client may send
    moved_bytes   counts what the client has sent and taken
    user          "" while it is unknown, and without fair queueing
    """

    __slots__ = (
        "_budget",
        "_stalled_ticks",
        "asked_bytes",
        "has_turn",
        "is_receiving",
        "large_bytes",
        "moved_bytes",
        "on_evicted",
        "reply_bytes",
        "small_bytes",
        "user",
        "wake",
    )

    def __init__(
        self,
        budget: Budget,
        on_evicted: Callable[[Unavailable], None],
        wake: Callable[[], None] = _ignore,
        user: str = "",
    ) -> None:
        self.user = user
        self.wake = wake
        self.on_evicted = on_evicted
        self.small_bytes = self.large_bytes = self.reply_bytes = self.asked_bytes = 0
        self.is_receiving = self.has_turn = False
        self.moved_bytes = self._stalled_ticks = 0
        self._budget = budget
        budget.accounts.add(self)

    def hold_small(self, small_bytes: int) -> bool:
        """Hold bytes that have arrived unasked; return False if they do not fit, and the call has to end."""
        budget, more_bytes = self._budget, small_bytes - self.small_bytes
        while more_bytes > 0 and budget.small_bytes + more_bytes > budget.pool_bytes:
            budget.has_refused = True
            holdings = budget.holdings("small_bytes")
            if self.user == holdings.heaviest:
                return False
            if (victim := holdings.victim_of(self.user)) is not None:
                victim.evict(budget.error(f"User {victim.user} has the most open calls"))
                continue
            victim = next((each for each in budget.anonymous if each is not self), None)
            if victim is None:
                return False
            victim.evict(budget.error("This call has no login"))
        budget.small_bytes += more_bytes
        self.small_bytes = small_bytes
        return True

    def hold_large(self, large_bytes: int) -> None:
        """Give large bytes back, or count some that could not be refused."""
        budget = self._budget
        budget.large_bytes += large_bytes - self.large_bytes
        self.large_bytes = large_bytes
        if budget.receivers:
            budget.admit_receivers()

    def take_spare(self, large_bytes: int) -> bool:
        """Hold large bytes for reading ahead, if the pool has plenty; return whether it has."""
        budget = self._budget
        if budget.receivers or budget.large_bytes + large_bytes - self.large_bytes > budget.large_bytes_max // 2:
            return False
        self.hold_large(large_bytes)
        return True

    def ask(self, large_bytes: int) -> bool:
        """Return whether the account holds so many large bytes; if not, it is woken as soon as it does."""
        if large_bytes > self.large_bytes:
            self.asked_bytes = large_bytes
            self._budget.receivers.setdefault(self, self._budget.ticks)
            if self.user and len(self._budget.receivers) > 1 and self._is_light("large_bytes"):
                self._budget.receivers.move_to_end(self, last=False)
            self._budget.admit_receivers()
        return large_bytes <= self.large_bytes

    def stop_asking(self) -> None:
        if self._budget.receivers.pop(self, None) is not None:
            self._budget.admit_receivers()

    def may_reply(self) -> bool:
        """Return whether a further response may be made; if not, the account is woken when it is its turn."""
        budget = self._budget
        if self.has_turn or budget.reply_bytes < budget.pool_bytes or self._may_exceed():
            self.has_turn = False
            budget.repliers.pop(self, None)
            return True
        budget.repliers.setdefault(self, budget.ticks)
        return False

    def hold_reply(self, reply_bytes: int) -> bool:
        """Hold the bytes of responses; return False if they do not fit, and the call has to end."""
        budget, more_bytes = self._budget, reply_bytes - self.reply_bytes
        if more_bytes > 0 and budget.reply_bytes >= REPLIES_OVERSHOOT * budget.pool_bytes and not self._may_exceed():
            return False
        budget.reply_bytes += more_bytes
        self.reply_bytes = reply_bytes
        if more_bytes < 0 and budget.repliers:
            budget.admit_repliers(1)
        return True

    def _is_light(self, pool: str) -> bool:
        return bool(self.user) and self._budget.holdings(pool).is_light(self.user)

    def _may_exceed(self) -> bool:
        budget = self._budget
        return budget.reply_bytes < (REPLIES_OVERSHOOT + 1) * budget.pool_bytes and self._is_light("reply_bytes")

    def set_anonymous(self, is_anonymous: bool) -> None:
        if is_anonymous:
            self._budget.anonymous[self] = self._budget.ticks
        else:
            self._budget.anonymous.pop(self, None)

    def count_stall(self, is_in_the_way: bool) -> int:
        """Return for how many ticks the client has been in the way of others without making progress."""
        if is_in_the_way and self.moved_bytes < PROGRESS_BYTES:
            self._stalled_ticks += 1
        else:
            self.moved_bytes = self._stalled_ticks = 0
        return self._stalled_ticks

    def evict(self, error: Unavailable) -> None:
        self.on_evicted(error)
        self.close()

    def close(self) -> None:
        """Give everything back; may be repeated."""
        budget = self._budget
        budget.accounts.discard(self)
        self.wake = self.on_evicted = _ignore
        for queue in (budget.anonymous, budget.receivers, budget.repliers):
            if queue:
                queue.pop(self, None)
        budget.small_bytes -= self.small_bytes
        self.small_bytes = 0
        self.hold_large(0)
        if self.reply_bytes:
            self.hold_reply(0)
