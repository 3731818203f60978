"""The local file that `get` writes: it gets its name when it is complete, so a failure keeps what was there."""

from __future__ import annotations

import asyncio
import contextlib
import os
import shutil
from collections.abc import AsyncIterator
from pathlib import Path
from typing import BinaryIO

from pyalluxio.client.copy.local_names import unfinished_name


@contextlib.asynccontextmanager
async def local_target(path: Path) -> AsyncIterator[BinaryIO]:
    """Yield a file for the new content of `path`. Links are followed, and an existing file keeps its permissions."""
    out, target = await asyncio.to_thread(_open, path)
    if target is None:
        with out:
            yield out
        return
    try:
        with out:
            with contextlib.suppress(FileNotFoundError):  # before any content, which may be private
                await asyncio.to_thread(shutil.copymode, target, out.name)
            yield out
        await asyncio.to_thread(os.replace, out.name, target)
    except BaseException:
        await asyncio.to_thread(Path(out.name).unlink, missing_ok=True)
        raise


def _open(path: Path) -> tuple[BinaryIO, Path | None]:
    """Return the file to write, and the name that it is to get; None if it is written in place."""
    target = Path(os.path.realpath(path))
    # Pipes and devices cannot be replaced, nor can a file in a read-only folder. A read-only file is refused by `open`.
    if path.exists() and not (path.is_file() and os.access(target, os.W_OK) and os.access(target.parent, os.W_OK)):
        return path.open("wb"), None
    try:
        return unfinished_name(target).open("xb"), target
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(path)) from None
