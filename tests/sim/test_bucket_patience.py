"""How long requests to a bucket are repeated, and how many it gets at once, in virtual time."""

from __future__ import annotations

import asyncio
import functools
from random import Random

import pytest
from botocore.exceptions import ClientError

from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import NotLeader
from pyalluxio.master.namespace.storage.storage_health import StorageHealth
from pyalluxio.ufs.limits import UNLIMITED, confirming
from pyalluxio.ufs.objects import hedged_requests
from pyalluxio.ufs.objects.object_errors import follows_lost_reply
from pyalluxio.ufs.objects.sender import Sender
from pyalluxio.ufs.patience import MaybeThrottled, Patience, Throttled, briefly, is_brief
from tests.sim.loop import VirtualLoop

PART_BYTES = 8 << 20


def in_virtual_time(test):
    @functools.wraps(test)
    def run(**arguments):
        with asyncio.Runner(loop_factory=VirtualLoop) as runner:
            runner.run(test(**arguments))

    return run


def reply(status, code=""):
    return ClientError({"Error": {"Code": code}, "ResponseMetadata": {"HTTPStatusCode": status}}, "PutObject")


def new_sender(**patience):
    return Sender("S3", Patience(**patience), lambda: UNLIMITED)


async def attempts_of(sender, error, duration_s=0.0, method="PUT", length_bytes=0):
    """Return when each attempt of a request that always fails has begun."""
    began_s, times_s = now_s(), []

    async def attempt():
        times_s.append(now_s() - began_s)
        await asyncio.sleep(duration_s)
        raise error

    with pytest.raises(type(error)):
        await sender.send(method, attempt, length_bytes)
    return times_s


@pytest.mark.parametrize(
    ("error", "least_s"),
    [(ConnectionRefusedError(), 20), (reply(503), 20), (reply(503, "SlowDown"), 120), (reply(429), 120)],
)
@in_virtual_time
async def test_a_passing_error_is_retried_for_a_time(error, least_s):
    assert least_s <= (await attempts_of(new_sender(), error))[-1] <= least_s + 3
    with briefly():
        assert len(await attempts_of(new_sender(), error)) == 4
    assert len(await attempts_of(new_sender(retries=1), error)) == 2
    assert (await attempts_of(new_sender(read_max_s=5), error, method="GET"))[-1] <= 5 + 3


@pytest.mark.parametrize("error", [reply(403), reply(404, "NoSuchUpload"), reply(412), reply(409), reply(501)])
@in_virtual_time
async def test_an_answer_is_not_retried(error):
    assert len(await attempts_of(new_sender(), error)) == 1


@in_virtual_time
async def test_one_outage_is_awaited_once():
    """A rename and its clean-up would wait for minutes."""
    sender = new_sender()
    await attempts_of(sender, reply(500))
    assert len(await attempts_of(sender, reply(500))) == 4
    await asyncio.sleep(60)
    assert (await attempts_of(sender, reply(500)))[-1] >= 20


@in_virtual_time
async def test_the_time_in_which_a_part_was_sent_is_not_an_outage():
    assert 10 <= len(await attempts_of(new_sender(), ConnectionResetError(), 60, length_bytes=PART_BYTES)) <= 20


@in_virtual_time
async def test_a_head_is_throttled_if_other_requests_are():
    """Its reply has no body that would say so."""
    sender = new_sender()
    both = attempts_of(sender, reply(503), method="HEAD"), attempts_of(sender, reply(503, "SlowDown"))
    assert (await asyncio.gather(*both))[0][-1] >= 120


@pytest.mark.parametrize(
    ("first", "is_lost"),
    [(reply(500), True), (TimeoutError(), True), (reply(503, "SlowDown"), False), (ConnectionRefusedError(), False)],
)
@in_virtual_time
async def test_a_refusal_shows_whether_its_own_request_may_be_the_reason(first, is_lost):
    errors = [reply(412), reply(429), first]

    async def attempt():
        raise errors.pop()

    with pytest.raises(ClientError) as raised:
        await new_sender().send("PUT", attempt)
    assert follows_lost_reply(raised.value) is is_lost


@in_virtual_time
async def test_a_deposed_leader_does_not_repeat_its_change():
    async def confirm():
        raise NotLeader("Another master leads.")

    with confirming(confirm), pytest.raises(NotLeader):
        await attempts_of(new_sender(), reply(500), method="DELETE")


@in_virtual_time
async def test_a_leader_that_is_deposed_during_a_copy_changes_nothing_more():
    """It would complete the copy and delete its source, although clients have changed both since."""
    sender, sent, deposed_s = new_sender(), [], now_s() + 1

    async def confirm():
        sent.append("confirm")
        if now_s() > deposed_s:
            raise NotLeader("Another master leads.")

    async def request(name, duration_s):
        sent.append(name)
        await asyncio.sleep(duration_s)

    with confirming(confirm), pytest.raises(NotLeader):
        for name, duration_s in (("begin", 0.01), ("first part", 0.5), ("second part", 70), ("complete", 0)):
            await sender.send("POST", functools.partial(request, name, duration_s))
    assert sent == ["begin", "first part", "confirm", "second part", "confirm"]


class Bucket:
    """Takes `duration_s(n)` for a request while it has n of them, and throttles it if `throttles(n)`."""

    def __init__(self, duration_s, throttles=lambda _: False):
        self.duration_s, self.throttles, self.sender = duration_s, throttles, new_sender()
        self.running, self.seen = 0, []

    async def attempt(self):
        self.running += 1
        self.seen.append(at_once := self.running)
        try:
            await asyncio.sleep(self.duration_s(at_once))
        finally:
            self.running -= 1
        if self.throttles(at_once):
            raise reply(503, "SlowDown")

    async def usual_at_once(self, length_bytes):
        """Return how many requests of 64 busy writers it has at once, after they have adapted."""

        async def write():
            for _ in range(30):
                await self.sender.send("PUT", self.attempt, length_bytes)

        await asyncio.gather(*(write() for _ in range(64)))
        return sum(self.seen[700:1200]) / 500


@in_virtual_time
async def test_only_a_slow_or_throttling_service_gets_fewer_requests():
    assert await Bucket(lambda count: count * PART_BYTES / 500_000).usual_at_once(PART_BYTES) < 10
    assert await Bucket(lambda _: 1, lambda count: count > 10).usual_at_once(0) < 13
    assert await Bucket(lambda _: 20).usual_at_once(PART_BYTES) == 64, "each connection is slow, but not the line"
    chance = Random(1)
    assert await Bucket(lambda _: 1, lambda _: chance.random() < 0.02).usual_at_once(0) > 55


@in_virtual_time
async def test_waiting_uploads_hold_up_nothing_else():
    """Nor may one that is cancelled keep its place."""
    bucket = Bucket(lambda _: 1000)
    for _ in range(2):
        uploads = [asyncio.ensure_future(bucket.sender.send("PUT", bucket.attempt, PART_BYTES)) for _ in range(99)]
        await asyncio.wait_for(bucket.sender.send("PUT", lambda: asyncio.sleep(1), 1000), 2)
        assert bucket.running == 16
        for upload in uploads:
            upload.cancel()
        await asyncio.wait(uploads)


@pytest.mark.parametrize(("error", "is_one_key"), [(Throttled, False), (Throttled, True), (MaybeThrottled, True)])
@in_virtual_time
async def test_the_leader_waits_longer_for_throttling_than_for_an_outage(error, is_one_key):
    ends_s = now_s() + 90

    async def request():
        assert is_brief.get(), "a caller that knows an earlier answer must not wait"
        if now_s() < ends_s:
            raise error("SlowDown")
        return "answer"

    health = StorageHealth("s3://b", (lambda: asyncio.sleep(0)) if is_one_key else request, 20, busy_wait_s=120)
    assert await health.insist(lambda: health.ask(request, "It cannot be read"), now_s()) == "answer"
    await health.close()


@pytest.mark.parametrize(("quiet_s", "hedge_count"), [(None, 1), (lambda: 0.1, 0)], ids=["unseen", "seen"])
@in_virtual_time
async def test_a_line_that_turns_slow_does_not_carry_its_downloads_twice(quiet_s, hedge_count):
    hedged, kind = new_sender().hedged, hedged_requests.body(1 << 20)
    hedged.hedges.earn(10_000)
    for duration_s in [0.01] * 30 + [30] * 3:
        piece = functools.partial(asyncio.sleep, duration_s)
        await asyncio.gather(*(hedged.send(kind, piece, piece, quiet_s) for _ in range(8)))
    assert hedged.hedges.sent == hedge_count
