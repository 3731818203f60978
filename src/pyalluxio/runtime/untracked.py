"""Dicts that the garbage collector skips, for tables with millions of entries.

A full collection stops the process while it visits every entry of every tracked dict. Up to Python 3.13, a dict is not
tracked as long as it holds only numbers and structs with `gc=False`. Later versions track all dicts, so there the
interpreter's C API takes these out again.
"""

from __future__ import annotations

import ctypes
import gc
from typing import Any


def untracked_dict() -> dict[Any, Any]:
    """Return an empty dict. Its values must not refer back to it, since such a cycle would never be freed."""
    table: dict[Any, Any] = {}
    if gc.is_tracked(table):
        ctypes.pythonapi.PyObject_GC_UnTrack(ctypes.py_object(table))
    return table
