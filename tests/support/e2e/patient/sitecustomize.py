"""Longer waits for all processes of a test that counts requests; see the fixture `patient`.

After each of these short waits, a read or a small write takes another way: a hedge, the leader, or gRPC. That is
right for users, but a pause of the machine would change the counts. A process gets the values when it imports their
module.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import ModuleType

OF_CLIENTS = {
    "pyalluxio.client.hits": {"TIMEOUT_S": 30, "FIRST_LIST_WAIT_S": 30},
    "pyalluxio.client.silent_workers": {"REPLICA_AFTER_S": 30, "STORAGE_AFTER_S": 60},
    "pyalluxio.client.write.owned": {"REPLY_S": 30},
    "pyalluxio.wire.links.read_links": {"OPEN_WAIT_S": 30, "OPEN_TIMEOUT_S": 30},
}
WAITS = OF_CLIENTS | {
    "pyalluxio.ufs.objects.hedged_requests": {"TICK_S": 30},
    "pyalluxio.wire.blocks.read_frames": {"STORAGE_WAIT_S": 30},
    "pyalluxio.worker.objects.change_calls": {"CALL_S": 10},
    "pyalluxio.worker.objects.changes": {"PREPARE_S": 15, "LOCKED_PAUSE_S": 1},
    "pyalluxio.worker.objects.questions": {"TIMEOUT_S": 30},
    "pyalluxio.master.rpc.files.openings": {"BUCKET_WAIT_S": 20},
}


class _Loader(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        assert WAITS[self.name].keys() <= vars(module).keys(), f"{self.name} lacks one of {WAITS[self.name]}"
        vars(module).update(WAITS[self.name])


class _Finder:
    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path) if name in WAITS else None
        if spec is not None and spec.origin is not None:
            spec.loader = _Loader(name, spec.origin)
        return spec


if __name__ == "sitecustomize":
    sys.meta_path.insert(0, _Finder())
