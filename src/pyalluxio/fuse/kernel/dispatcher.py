"""Passes the kernel's requests on to the processes of a mount that has several.

The kernel gives each request to whichever process reads the device next, but only one of them knows the file
(`routing`). So the dispatcher alone reads the device, and writes each request to the queue of its process. That process
replies to the kernel itself, so no content passes through here. Every request does, which makes this loop the limit of
the whole mount.

A crash loses no request. The supervisor keeps the queues, and the request that is being passed on is in an inbox of the
`shared_memory`. The next dispatcher sends that one again, and a process ignores a request that it gets twice in a row.
A FORGET is not sent again: a lost one only keeps a node, but a repeated one would drop a node that is in use.
"""

from __future__ import annotations

import contextlib
import errno
import os
from collections import defaultdict
from collections.abc import Sequence
from struct import Struct

from pyalluxio.fuse.kernel.protocol import FORGET_ONE, IN_HEADER, OUT_HEADER, WORD, Op
from pyalluxio.fuse.kernel.routing import NUMBER_SHIFT, owner_of_name, owner_of_node
from pyalluxio.fuse.kernel.shared_memory import SharedMemory

# The kernel's batches can be longer than a message of a queue.
FORGOTTEN_AT_ONCE = 2048
_HEAD = Struct("=IIQQ")  # the start of IN_HEADER
_BY_NODE = frozenset(map(int, Op)) - {Op.LOOKUP, Op.INTERRUPT, Op.BATCH_FORGET}


def dispatch(device: int, memory: SharedMemory, queues: Sequence[int]) -> None:
    """Pass requests on until the folder is unmounted. Raises OSError.

    queues  the descriptor of one for each process; a full one makes all others wait
    """
    inbox = memory.inbox
    clear_inbox = memory.clear_inbox
    count = len(queues)
    buffers = [inbox]
    head = _HEAD.unpack_from
    lookup = int(Op.LOOKUP)
    name_offset = IN_HEADER.size
    read = os.readv
    write = os.write
    if head(inbox)[1] in (Op.FORGET, Op.BATCH_FORGET):
        clear_inbox()
    while True:
        length, op, request_id, node_id = head(inbox)
        if op in _BY_NODE:
            write(queues[node_id >> NUMBER_SHIFT], inbox[:length])
        elif op == lookup:
            write(queues[owner_of_name(node_id, inbox[name_offset : length - 1], count)], inbox[:length])
        elif length:
            _pass_on_other(device, op, request_id, inbox[:length], queues)
        clear_inbox()
        try:
            read(device, buffers)
        except FileNotFoundError:  # the request was withdrawn
            continue
        except OSError as error:
            if error.errno == errno.ENODEV:
                return
            raise


def _pass_on_other(device: int, op: int, request_id: int, request: memoryview, queues: Sequence[int]) -> None:
    if op == Op.INTERRUPT:  # it names a request, and no node
        for queue in queues:
            os.write(queue, request)
    elif op == Op.BATCH_FORGET:
        _split_batch(request_id, request[IN_HEADER.size + WORD.size :], queues)
    else:  # no process knows it. The kernel keeps asking for IOCTL, as in each isatty(3)
        with contextlib.suppress(OSError):  # it has been answered, or the next read reports the unmount
            os.write(device, OUT_HEADER.pack(OUT_HEADER.size, -errno.ENOSYS, request_id))


def _split_batch(request_id: int, entries: memoryview, queues: Sequence[int]) -> None:
    by_owner: defaultdict[int, list[bytes]] = defaultdict(list)
    for node_id, lookups in FORGET_ONE.iter_unpack(entries):
        by_owner[owner_of_node(node_id)].append(FORGET_ONE.pack(node_id, lookups))
    for owner, own_entries in by_owner.items():
        for start in range(0, len(own_entries), FORGOTTEN_AT_ONCE):
            part = own_entries[start : start + FORGOTTEN_AT_ONCE]
            body = WORD.pack(len(part)) + b"".join(part)
            header = IN_HEADER.pack(IN_HEADER.size + len(body), Op.BATCH_FORGET, request_id, 0, 0, 0, 0)
            os.write(queues[owner], header + body)
