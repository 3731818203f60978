"""Makes pandas use fsspec for some Parquet files: without `storage_options` it prefers PyArrow's own S3 client.

pandas has no setting for that, so the private function that chooses the file system is wrapped. A version without that
function stays as it is. pandas is not imported for this, which would cost every process half a second.
"""

from __future__ import annotations

import functools
import sys
from collections.abc import Callable, Sequence
from importlib.machinery import ModuleSpec, PathFinder
from types import ModuleType
from typing import Any

_MODULE, _FUNCTION = "pandas.io.parquet", "_get_path_or_handle"


class Redirection:
    """Sends the URLs for which `is_wanted` holds to fsspec; it is also the import hook for a later `import pandas`."""

    def __init__(self, is_wanted: Callable[[str], bool]) -> None:
        self._is_wanted = is_wanted
        self._has_begun = False

    def begin(self) -> None:
        """Wrap the function, once for the process."""
        if not self._has_begun:
            self._has_begun = True
            if _MODULE in sys.modules:
                self._wrap(sys.modules[_MODULE])
            else:
                sys.meta_path.insert(0, self)

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path, target) if name == _MODULE else None
        if spec is not None and spec.loader is not None:
            run = spec.loader.exec_module

            def exec_module(module: ModuleType) -> None:
                run(module)
                self._wrap(module)

            spec.loader.exec_module = exec_module  # type: ignore[method-assign]
        return spec

    def _wrap(self, module: ModuleType) -> None:
        choose = getattr(module, _FUNCTION, None)
        if choose is None:
            return

        @functools.wraps(choose)
        def choose_fsspec(path: Any, fs: Any = None, *arguments: Any, **options: Any) -> Any:
            is_open = fs is None and not arguments and options.get("storage_options") is None
            if is_open and isinstance(path, str) and self._is_wanted(path):
                options["storage_options"] = {}
            return choose(path, fs, *arguments, **options)

        setattr(module, _FUNCTION, choose_fsspec)
