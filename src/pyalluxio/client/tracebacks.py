"""Errors leave the client without its own frames: a traceback ends at the line of the program that made the call.

The full traceback, with gRPC's errors, is logged at debug level.
"""

from __future__ import annotations

import functools
import inspect
import logging
from collections.abc import Callable
from contextlib import aclosing
from typing import Any, TypeVar

from pyalluxio.errors import AlluxioError

log = logging.getLogger(__name__)

C = TypeVar("C", bound=type)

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
            setattr(public, name, classmethod(_ending_at_caller(member.__func__)))
        elif inspect.isfunction(member) and (inspect.iscoroutinefunction(member) or name not in _CUT_THEMSELVES):
            setattr(public, name, _ending_at_caller(member))
    return public


def _name_path(error: AlluxioError, function: Callable[..., Any], args: Any, kwargs: Any) -> None:
    """Set the file names of an error as Python's own functions do: to the paths that the caller named."""
    if isinstance(error, OSError) and error.filename is None:
        named = inspect.signature(function).bind(*args, **kwargs).arguments
        path = named.get("path", named.get("source"))
        # Without a path it is a call on an open file.
        error.filename = getattr(getattr(args[0], "status", None), "path", None) if path is None else path
        error.filename2 = named.get("target")


def cut(error: AlluxioError) -> None:
    """Drop the frames so far. A bare `raise` after this adds none for its own function; `raise error` would add one."""
    log.debug("%s was raised.", type(error).__name__, exc_info=error)
    error.__traceback__ = None
    error.__cause__ = None  # this also hides the context


def _ending_at_caller(function: Callable[..., Any]) -> Callable[..., Any]:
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

    return functools.wraps(function)(call)
