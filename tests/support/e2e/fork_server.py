"""A process that imports the program once, and then forks a child for each `alluxio` command that a test asks for.

It reads one request in each line of its input, answers with one line, and ends with its input. `launching.py` is its
client. It only imports: gRPC and obstore start their threads at their first use, which is in the child.

A command that starts servers, such as `up`, gets a fork server of its own before it runs, and its servers are children
of that one. So they inherit what they would inherit from the command, and lose their parent when it ends.
"""

from __future__ import annotations

import atexit
import ctypes
import gc
import json
import os
import struct
import subprocess
import sys
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace
from typing import IO, Any

PRELOADED = (
    "pyalluxio.cli.cluster.process",
    "pyalluxio.cli.cluster.process_run",
    "pyalluxio.cli.fs.commands",
    "pyalluxio.cli.fuse",
    "pyalluxio.cli.up.commands",
    "pyalluxio.processes.fuse",
    "pyalluxio.processes.master.master",
    "pyalluxio.processes.proxy.proxy",
    "pyalluxio.processes.worker.worker",
    "pyalluxio.ufs.buckets",
    "pyalluxio.wire.server.http2.engine",
    "botocore.session",
    "encodings.idna",
)
PROGRAM = [sys.executable, "-P", "-m", "pyalluxio"]
# Variables with these prefixes take effect when a process starts, so a child cannot have other values than its parent.
READ_AT_START = ("PYTHON", "LD_", "MALLOC_", "LC_", "LANG", "TZ", "TMPDIR")
STARTING_SERVERS = {"up", "start", "quickstart"}
CLONE_NEWNS = 0x20000
PR_SET_MM, PR_SET_MM_MAP = 35, 14

_LIBC = ctypes.CDLL(None, use_errno=True)
_shown_in_proc: list[object] = []  # the kernel reads this memory as long as the process lives


def main() -> None:
    exit_codes: list[int] = []
    atexit.register(_skip_teardown, exit_codes)  # the first handler runs last
    program = import_module("pyalluxio.__main__")
    adopt_grpc = _import_grpc()
    for name in PRELOADED:
        import_module(name)
    _parse_s3_description()
    _parse_properties()
    assert len(list(Path("/proc/self/task").iterdir())) == 1, "an import has started a thread, which a child would lack"
    gc.freeze()
    words = _enter(_serve(sys.stdin, sys.stdout))
    # The program also finds its servers by their variables in /proc.
    if _show_in_proc(words) and STARTING_SERVERS & set(words[:2]) and (request := _fork_own_server()):
        words = _enter(request)
        _show_in_proc(words)
    if words[:2] == ["fuse", "mount"]:
        _adopt_when_serving(adopt_grpc)
    else:
        adopt_grpc()
    sys.argv = [str(program.__file__), *words]
    try:
        program.main()
    except SystemExit as end:
        if isinstance(end.code, int):
            exit_codes.append(end.code)
        raise


def read_at_start(variables: Mapping[str, str]) -> dict[str, str]:
    return {name: value for name, value in variables.items() if name.startswith(READ_AT_START)}


def _import_grpc() -> Callable[[], None]:
    """Import gRPC, and return the function by which a child takes it for its own.

    After a fork the program gives up its parent's gRPC and loads a copy, which a server that a user starts never does.
    So its handlers of forks are registered only in the child.
    """
    portable, handlers = import_module("pyalluxio.runtime.portable"), []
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


def _adopt_when_serving(adopt_grpc: Callable[[], None]) -> None:
    """A mount forks twice before it imports gRPC, so only its last process may take that."""
    fuse = import_module("pyalluxio.processes.fuse")
    run = fuse.run

    def adopt_and_run(*arguments: Any, **options: Any) -> None:
        adopt_grpc()
        run(*arguments, **options)

    fuse.run = adopt_and_run


def _parse_properties() -> None:
    """Parse the table of properties, which every server needs in whole."""
    table = import_module("pyalluxio.conf.table").TABLE
    assert list(table) and table.find("no.such.property") is None  # this compiles the patterns of names


def _parse_s3_description() -> None:
    """Let the children's sessions of botocore share the parsed files. Each still reads its own settings and keys."""
    from botocore import session

    loader = session.create_loader()
    for name in ("endpoints", "partitions", "sdk-default-configuration"):
        loader.load_data(name)
    for kind in ("service-2", "endpoint-rule-set-1"):
        loader.load_service_model("s3", kind, api_version=None)
    session.create_loader = lambda search_path=None: loader


def _serve(requests: Iterable[str], answers: IO[str]) -> dict[str, Any]:
    """Answer requests. Only a child returns, with the request that it has to run."""
    for line in requests:
        request = json.loads(line)
        if "poll" in request:
            pid, status = os.waitpid(request["poll"], os.WNOHANG)
            answer = os.waitstatus_to_exitcode(status) if pid else None
        elif (answer := os.fork()) == 0:
            return request
        print(json.dumps([request["number"], answer]), file=answers, flush=True)
    os._exit(0)


def _fork_own_server() -> dict[str, Any] | None:
    """Let this command start its servers by a fork server. Returns None in the command, and its request in a server."""
    (requested, requesting), (answered, answering) = os.pipe(), os.pipe()
    if os.fork() == 0:
        os.close(requesting)
        os.close(answered)
        with os.fdopen(requested) as requests, os.fdopen(answering, "w") as answers:
            return _serve(requests, answers)
    os.close(requested)
    os.close(answering)
    requests, answers, lock = os.fdopen(requesting, "w"), os.fdopen(answered), threading.Lock()
    at_start = read_at_start(os.environ)

    def start(command: Sequence[str], **options: Any) -> Any:
        is_usual = options.keys() == {"stdin", "stdout", "stderr", "env", "cwd", "start_new_session"}
        if not is_usual or command[:-1] != [*PROGRAM, "process", "run"] or read_at_start(options["env"]) != at_start:
            return subprocess.Popen(command, **options)
        request = {name: str(Path(options[name].name).absolute()) for name in ("stdout", "stderr")}
        request |= {"words": command[len(PROGRAM) :], "variables": options["env"], "number": 0, "is_detached": True}
        with lock:
            print(json.dumps(request | {"folder": str(Path(options["cwd"]).absolute())}), file=requests, flush=True)
            _, pid = json.loads(answers.readline())
        return SimpleNamespace(pid=pid, returncode=None, wait=lambda _: None)

    starter = import_module("pyalluxio.processes.local.local_process")
    starter.subprocess = SimpleNamespace(**vars(subprocess) | {"Popen": start})
    return None


def _enter(request: dict[str, Any]) -> list[str]:
    """Take the standard streams, the mounts, the folder and the environment of a request; return its words."""
    if request.get("is_detached"):
        os.setsid()
    for number, path in enumerate((os.devnull, request["stdout"], request["stderr"])):
        descriptor = os.open(path, os.O_WRONLY | os.O_APPEND if number else os.O_RDONLY)
        os.dup2(descriptor, number)
        os.close(descriptor)
    if pid := request.get("mounts_of"):
        with Path(f"/proc/{pid}/ns/mnt").open("rb") as namespace:
            assert _LIBC.setns(namespace.fileno(), CLONE_NEWNS) == 0, os.strerror(ctypes.get_errno())
    os.chdir(request["folder"])
    set_by_imports = {name: value for name, value in os.environ.items() if name.startswith("GRPC_")}
    os.environ.clear()
    os.environ.update(set_by_imports | request["variables"])
    return request["words"]


def _show_in_proc(words: Sequence[str]) -> bool:
    """Give this process the command line and the environment of the real command in /proc; False if Linux refuses."""
    line = b"".join(os.fsencode(word) + b"\0" for word in (*PROGRAM, *words))
    variables = b"".join(b"%s=%s\0" % pair for pair in os.environb.items())
    _shown_in_proc.append(text := ctypes.create_string_buffer(line + variables))
    begin = ctypes.addressof(text)
    middle = begin + len(line)
    # The other addresses of `struct prctl_mm_map` stay. Fields have the numbers of proc(5).
    fields = dict(enumerate(Path("/proc/self/stat").read_text().rpartition(")")[2].split(), 3))
    code_data_heap = [int(fields[number]) for number in (26, 27, 45, 46, 47)]
    texts = begin, middle, middle, middle + len(variables)
    _LIBC.sbrk.restype = ctypes.c_size_t
    layout = struct.pack("12QIi", *code_data_heap, _LIBC.sbrk(ctypes.c_long(0)), int(fields[28]), *texts, 0, 0, -1)
    return _LIBC.prctl(PR_SET_MM, ctypes.c_long(PR_SET_MM_MAP), layout, *map(ctypes.c_long, (len(layout), 0))) == 0


def _skip_teardown(exit_codes: list[int]) -> None:
    """End a child after its threads and exit handlers. Freeing its modules would copy every page that it shares."""
    if exit_codes:
        sys.stdout.flush()
        sys.stderr.flush()
        os._exit(exit_codes[0])


if __name__ == "__main__":
    main()
