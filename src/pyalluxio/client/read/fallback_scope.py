"""Keeps the answers of the fallback out of changes.

Many changes look before they act: `touch` asks whether its file exists, and `mv` whether its target is a directory. In
an outage the storage could answer, but it lacks the unpersisted files. The change would then wait for a master, and
destroy one of those.

So each interface names the calls that only read, and runs every other call under `masters_only`, with all the calls
and tasks that it starts. A call that is new, or inherited from a library, therefore waits until it is named. The Python
client and fsspec do this with `falls_back_only_in`, and the mount and the S3 endpoint where they dispatch a request.
"""

from __future__ import annotations

import contextlib
import functools
import inspect
from collections.abc import Callable, Collection, Iterator
from contextvars import ContextVar
from typing import Any, TypeVar

C = TypeVar("C", bound=type)

# Whether the running call only reads. None: no interface has said so, as in a program's own call of `exists`.
only_reads: ContextVar[bool | None] = ContextVar("only_reads", default=None)
_UNCHANGED = contextlib.nullcontext()  # a mount passes here for each open of a reader


def needs_master() -> bool:
    """Return whether the running call is part of a change."""
    return only_reads.get() is False


def masters_only(*, when: bool = True) -> contextlib.AbstractContextManager[None]:
    """Let all lookups wait for a master."""
    return _masters_only() if when else _UNCHANGED


@contextlib.contextmanager
def _masters_only() -> Iterator[None]:
    before = only_reads.set(False)
    try:
        yield
    finally:
        with contextlib.suppress(ValueError):  # the garbage collector ends an abandoned call in another context
            only_reads.reset(before)


def falls_back_only_in(
    reading: Collection[str], *, opening: Collection[str] = (), changing: Collection[str] = ()
) -> Callable[[C], C]:
    """Return a class decorator that runs all other public methods under `masters_only`, also inherited ones.

    As in fsspec, a method `_name` counts as public if there is a `name`, and either spelling is meant by that name.

    opening   methods that take a path and a `mode`, which says whether they read
    changing  further names that count as public
    """

    def decorate(interface: C) -> C:
        for name in dir(interface):
            method, public = inspect.getattr_static(interface, name), name.removeprefix("_")
            if not inspect.isfunction(method) or public in reading or public.startswith("_"):
                continue
            # fsspec makes its blocking methods from the coroutines, but only those that a class has not replaced.
            has_coroutine = inspect.iscoroutinefunction(getattr(interface, f"_{name}", None))
            if has_coroutine and not inspect.iscoroutinefunction(method) and name not in vars(interface):
                continue
            if hasattr(interface, public) or public in changing:
                setattr(interface, name, _opening(method) if public in opening else _changing(method))
        return interface

    return decorate


def _opening(method: Callable[..., Any]) -> Callable[..., Any]:
    writing = _changing(method)

    def call(self: object, path: Any, mode: str = "rb", *args: Any, **options: Any) -> Any:
        return (method if "r" in mode and "+" not in mode else writing)(self, path, mode, *args, **options)

    async def call_async(*args: Any, **options: Any) -> Any:
        return await call(*args, **options)

    return functools.wraps(method)(call_async if inspect.iscoroutinefunction(method) else call)


def _changing(method: Callable[..., Any]) -> Callable[..., Any]:
    call: Callable[..., Any]
    if inspect.isasyncgenfunction(method):

        async def call(*args: Any, **options: Any) -> Any:
            async with contextlib.aclosing(method(*args, **options)) as items:
                while True:
                    try:
                        with masters_only():  # not around the `yield`, during which the caller runs
                            item = await anext(items)
                    except StopAsyncIteration:
                        return
                    yield item

    elif inspect.iscoroutinefunction(method):

        async def call(*args: Any, **options: Any) -> Any:
            with masters_only():
                return await method(*args, **options)

    else:

        def call(*args: Any, **options: Any) -> Any:
            with masters_only():
                return method(*args, **options)

    return functools.wraps(method)(call)
