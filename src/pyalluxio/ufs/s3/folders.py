"""Markers of folders with another suffix than a slash, as set by `alluxio.underfs.s3.directory.suffix`.

With `_$folder$`, the choice of older Hadoop programs, an empty object `a/b_$folder$` marks the folder `a/b`. It is
outside the folder. Callers of this module see it as `a/b/`. If it is not empty, it is a file.
"""

from __future__ import annotations

from msgspec.structs import replace

from pyalluxio.ufs.objects.objects import Page, Stored

USUAL = "/"


def folder_of(found: Stored, suffix: str) -> str:
    """Return the folder that an object marks, with a slash at its end; "" if it is a file."""
    folder = found.key.removesuffix(suffix)
    is_one = suffix != USUAL and not found.length_bytes and folder not in ("", found.key) and folder[-1] != "/"
    return f"{folder}/" if is_one else ""


def with_folders(page: Page, suffix: str, *, delimited: bool) -> Page:
    """Return a part of a listing with the usual names of such objects."""
    folders = {found.key: folder for found in page.objects if (folder := folder_of(found, suffix))}
    if delimited:
        files = [found for found in page.objects if found.key not in folders]
        return Page(files, [*page.prefixes, *folders.values()])
    return Page([replace(found, key=folders.get(found.key, found.key)) for found in page.objects], page.prefixes)


def real_key(key: str, suffix: str) -> str:
    """Return the real key of a folder's marker; other keys are unchanged."""
    return key[:-1] + suffix if key.endswith("/") else key
