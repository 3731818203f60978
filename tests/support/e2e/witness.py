"""Asks one master for what clients change meanwhile, whether it leads or not, and prints its answers at the end.

    python -m tests.support.e2e.witness ADDRESS USER SEED KEYS     ends when a line comes on its standard input

It runs on the host of a leader that is cut off from all others: clients cut off with it must not get what was
true before. Its output are lines as `History.read` takes them.
"""

from __future__ import annotations

import asyncio
import random
import sys

from pyalluxio.wire.client.channel import Channel, ChannelOptions
from tests.support.e2e.history import History, ask_directly
from tests.support.waiting import until


async def main(address: str, user: str, seed: str, keys: str) -> None:
    seen = History(0)
    seen.keys = keys.split(",")
    stop = asyncio.Event()
    channel = Channel(address, ChannelOptions(user=user))
    asking = asyncio.create_task(ask_directly(seen, channel, f"{address}", random.Random(int(seed)), stop))
    # It gets a signal to cut the master off: the first answer shows that it leads, and is asked.
    await until(lambda: seen.calls or asking.done(), 30, "an answer")
    print("READY", flush=True)
    await asyncio.to_thread(sys.stdin.readline)
    stop.set()
    await asking
    await channel.close()
    for call in seen.calls:
        words = ",".join(map(str, call.arguments))
        print(call.client, call.key, call.kind, words, call.result, call.began_ns, call.ended_ns)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
