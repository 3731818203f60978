"""Errors leave the client without its own frames: a traceback ends at the line of the program that made the call.

The removed frames and causes, such as gRPC's errors, stay with the error: `AlluxioError.full_traceback` returns them
for a bug report. They are kept as text, because a frame would keep the caller's buffers alive and cannot be pickled.
They are also logged at debug level.
"""

from __future__ import annotations

import functools
import inspect
import logging
import traceback
from collections.abc import Callable, Iterator
from contextlib import aclosing
from typing import Any, TypeVar, cast

from pyalluxio.errors import AlluxioError, Frame

log = logging.getLogger(__name__)

C = TypeVar("C", bound=type)
F = TypeVar("F", bound=Callable[..., Any])

# A writer raises the same error for each later call, which adds frames every time.
FRAMES_MAX, CAUSES_MAX = 100, 8

# Positioned reads of a local block take a few microseconds, to which a wrapper would add a tenth or more: these plain
# functions call `cut` themselves.
_CUT_THEMSELVES = frozenset({"pread", "readinto"})
_SPECIAL = frozenset({"__init__", "__enter__", "__exit__", "__aenter__", "__aexit__"})


def end_at_caller(public: C) -> C:
    """Class decorator: every AlluxioError that a public method raises has a traceback that ends at its caller."""
    for name, member in list(vars(public).items()):
        if name.startswith("_") and name not in _SPECIAL:
            continue
        if isinstance(member, classmethod):
            setattr(public, name, classmethod(ending_at_caller(member.__func__)))
        elif inspect.isfunction(member) and (inspect.iscoroutinefunction(member) or name not in _CUT_THEMSELVES):
            setattr(public, name, ending_at_caller(member))
    return public


_signature_of = functools.cache(inspect.signature)  # of the public methods; a mount meets NotFound for each new file


def _name_path(error: AlluxioError, function: Callable[..., Any], args: Any, kwargs: Any) -> None:
    """Set the file names of an error as Python's own functions do: to the paths that the caller named."""
    if isinstance(error, OSError) and error.filename is None:
        named = _signature_of(function).bind(*args, **kwargs).arguments
        path = named.get("path", named.get("source"))
        # Without a path it is a call on an open file.
        error.filename = getattr(getattr(args[0], "status", None), "path", None) if path is None else path
        error.filename2 = named.get("target")


def cut(error: AlluxioError) -> None:
    """Hide the frames so far. A bare `raise` after this adds none for its own function; `raise error` would add one."""
    log.debug("%s was raised.", type(error).__name__, exc_info=error)
    if not error.hidden_frames:  # else an inner call has recorded the causes
        error.hidden_causes = tuple((_text_of(cause), _frames_of(cause)) for cause in _causes_of(error))
    error.hidden_frames = (_frames_of(error) + error.hidden_frames)[-FRAMES_MAX:]
    error.__traceback__ = None
    error.__cause__ = None  # this also hides the context


def _causes_of(error: BaseException) -> Iterator[BaseException]:
    for _ in range(CAUSES_MAX):
        cause = error.__cause__ or error.__context__
        if cause is None:
            return
        yield (error := cause)


def _text_of(error: BaseException) -> str:
    try:
        return f"{type(error).__name__}: {error}\n"
    except Exception:  # it may be an error of the program, with a broken `__str__`
        return f"{type(error).__name__}\n"


def _frames_of(error: BaseException) -> tuple[Frame, ...]:
    frames = traceback.walk_tb(error.__traceback__)
    return tuple((frame.f_code.co_filename, line, frame.f_code.co_name) for frame, line in frames)


def ending_at_caller(function: F) -> F:
    """Decorate one function as `end_at_caller` does each method."""
    call: Callable[..., Any]
    if inspect.isasyncgenfunction(function):

        async def call(*args: Any, **kwargs: Any) -> Any:
            try:
                async with aclosing(function(*args, **kwargs)) as found:
                    async for one in found:
                        yield one
            except AlluxioError as error:
                _name_path(error, function, args, kwargs)
                cut(error)
                raise

    elif inspect.iscoroutinefunction(function):

        async def call(*args: Any, **kwargs: Any) -> Any:
            try:
                return await function(*args, **kwargs)
            except AlluxioError as error:
                _name_path(error, function, args, kwargs)
                cut(error)
                raise

    elif inspect.isgeneratorfunction(function):

        def call(*args: Any, **kwargs: Any) -> Any:
            try:
                return (yield from function(*args, **kwargs))
            except AlluxioError as error:
                _name_path(error, function, args, kwargs)
                cut(error)
                raise

    else:

        def call(*args: Any, **kwargs: Any) -> Any:
            try:
                return function(*args, **kwargs)
            except AlluxioError as error:
                _name_path(error, function, args, kwargs)
                cut(error)
                raise

    return cast("F", functools.wraps(function)(call))
