"""A process that imports the program once, and then forks a child for each `alluxio` command that a test asks for.

It reads one request in each line of its input, answers with one line, and ends with its input. `launching.py` is its
client. It only imports: gRPC and obstore start their threads at their first use, which is in the child.
"""

from __future__ import annotations

import atexit
import gc
import json
import os
import sys
from collections.abc import Callable
from importlib import import_module
from pathlib import Path
from typing import Any

PRELOADED = (
    "pyalluxio.cli.cluster.process",
    "pyalluxio.cli.cluster.process_run",
    "pyalluxio.cli.fs.commands",
    "pyalluxio.conf.templates",
    "pyalluxio.processes.master.master",
    "pyalluxio.processes.proxy.proxy",
    "pyalluxio.processes.worker.worker",
    "pyalluxio.ufs.buckets",
    "pyalluxio.wire.server.http2.engine",
    "botocore.session",
)


def main() -> None:
    exit_codes: list[int] = []
    atexit.register(_skip_teardown, exit_codes)  # the first handler runs last
    program = import_module("pyalluxio.__main__")
    adopt_grpc = _import_grpc()
    for name in PRELOADED:
        import_module(name)
    _parse_s3_description()
    assert len(list(Path("/proc/self/task").iterdir())) == 1, "an import has started a thread, which a child would lack"
    gc.freeze()
    request = _serve()
    adopt_grpc()
    _enter(request)
    sys.argv = [str(program.__file__), *request["words"]]
    try:
        program.main()
    except SystemExit as end:
        if isinstance(end.code, int):
            exit_codes.append(end.code)
        raise


def _import_grpc() -> Callable[[], None]:
    """Import gRPC, and return the function by which a child takes it for its own.

    After a fork the program gives up its parent's gRPC and loads a copy, which a server that a user starts never does.
    So its handlers of forks are registered only in the child.
    """
    portable, handlers = import_module("pyalluxio.portable"), []
    at_fork = portable.at_fork

    def postpone(**hooks: Callable[[], object]) -> None:
        if sys._getframe(1).f_globals["__name__"].endswith(".grpc_after_fork"):
            handlers.append(hooks)
        else:
            at_fork(**hooks)

    portable.at_fork = postpone
    module = import_module("pyalluxio.wire.client.grpc_after_fork")
    portable.at_fork = at_fork
    assert handlers and module._loaded_in == os.getpid()

    def adopt() -> None:
        module._loaded_in = os.getpid()
        for hooks in handlers:
            at_fork(**hooks)

    return adopt


def _parse_s3_description() -> None:
    """Let the children's sessions of botocore share the parsed files. Each still reads its own settings and keys."""
    from botocore import session

    loader = session.create_loader()
    for name in ("endpoints", "partitions", "sdk-default-configuration"):
        loader.load_data(name)
    for kind in ("service-2", "endpoint-rule-set-1"):
        loader.load_service_model("s3", kind, api_version=None)
    session.create_loader = lambda search_path=None: loader


def _serve() -> dict[str, Any]:
    """Answer requests. Only a child returns, with the request that it has to run."""
    for line in sys.stdin:
        request = json.loads(line)
        if "poll" in request:
            pid, status = os.waitpid(request["poll"], os.WNOHANG)
            answer = os.waitstatus_to_exitcode(status) if pid else None
        elif (answer := os.fork()) == 0:
            return request
        print(json.dumps([request["number"], answer]), flush=True)
    os._exit(0)


def _enter(request: dict[str, Any]) -> None:
    """Take the standard streams, the folder and the environment of a request."""
    for number, path in enumerate((os.devnull, request["stdout"], request["stderr"])):
        descriptor = os.open(path, os.O_WRONLY | os.O_APPEND if number else os.O_RDONLY)
        os.dup2(descriptor, number)
        os.close(descriptor)
    os.chdir(request["folder"])
    set_by_imports = {name: value for name, value in os.environ.items() if name.startswith("GRPC_")}
    os.environ.clear()
    os.environ.update(set_by_imports | request["variables"])


def _skip_teardown(exit_codes: list[int]) -> None:
    """End a child after its threads and exit handlers. Freeing its modules would copy every page that it shares."""
    if exit_codes:
        sys.stdout.flush()
        sys.stderr.flush()
        os._exit(exit_codes[0])


if __name__ == "__main__":
    main()
