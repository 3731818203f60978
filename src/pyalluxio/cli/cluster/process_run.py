"""`alluxio process run`: run a master, a worker or a proxy in the foreground; `process start` starts this."""

from __future__ import annotations

import gc
import logging
import os
import sys
from importlib import import_module
from pathlib import Path
from typing import NoReturn

import click

from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.conf import text_file, validate
from pyalluxio.errors import AlluxioError
from pyalluxio.obs import log
from pyalluxio.obs.request_id import current_request
from pyalluxio.obs.standard_output import copy_log_if_wanted
from pyalluxio.processes import installation, local_guards, security_warnings
from pyalluxio.processes.local import proc, ready
from pyalluxio.processes.local.local_process import make_folder
from pyalluxio.processes.validation import folders
from pyalluxio.ufs.objects import upload_buffer
from pyalluxio.wire.server import admission, open_files

logger = logging.getLogger(__name__)

# The entry point raises it further, for short commands. With Python's own default up to 3.12, 700, a master with 128
# calls in flight scans those calls repeatedly: 4 us of the 48 that its event loop spends on a small write.
GC_THRESHOLD = (10_000, 20, 20)
MODULES = {"master": "master.master", "worker": "worker.worker", "proxy": "proxy.proxy", "fuse": "fuse"}


@click.command("run", hidden=True, context_settings=HELP_NAMES)
@click.argument("role", type=click.Choice(installation.ROLES))
@click.pass_obj
def run(invocation: Invocation, role: str) -> NoReturn:
    """Run a master, a worker or a proxy in the foreground: for service managers and containers.

    \b
    Example:
      alluxio process run master
    """
    try:
        sys.exit(serve(invocation, role))  # in order, unlike short commands
    except AlluxioError as error:
        logging.raiseExceptions = False  # the error may be that the log cannot be written
        logger.error("The %s process ends: %s", role, error)
        ready.failed(str(error), type(error).__name__)
        raise
    except Exception as error:
        # A bug in the program: the traceback is written to the log and, by the interpreter, to the output.
        logger.critical("The %s process ends", role, exc_info=True)
        ready.failed(f"the {role} process failed with {type(error).__name__}: {error}")
        raise


def serve(invocation: Invocation, role: str) -> int:
    """Run the process of `role` to its end; return its exit code."""
    conf = local_guards.with_guards(role, invocation.configuration(role))
    installation.require_home(conf)
    logs = Path(conf.text("alluxio.logs.dir"))
    make_folder(logs)
    settings = log.read_settings(Path(conf.text("alluxio.conf.dir")) / "log.properties", text_file.read_lines)
    log.to_file(logs, role, settings, installation.secrets_of(conf))
    copy_log_if_wanted()
    if ready.READY_FILE_VARIABLE not in os.environ:
        # Started by a service manager: `process status` and `process stop` must find it, too.
        process = installation.process_of(role, conf, invocation.overrides)
        process.record(proc.current())
        os.environ[ready.READY_FILE_VARIABLE] = str(process.ready_file)
    invocation.warn(conf)
    for warning in (*validate.require_valid(conf), *security_warnings.at_start(role, conf)):
        logger.warning("%s", warning)
    folders.require_usable(role, conf)
    current_request.set(None)  # background work of a server belongs to no command
    logger.info("The %s process starts (pid %d)", role, os.getpid())
    logger.info("It may have %d open files", open_files.raise_limit())
    upload_buffer.OF_THIS_PROCESS.configure(conf.size_bytes(upload_buffer.PROPERTY), conf.items(upload_buffer.FOLDERS))
    admission.OF_THIS_PROCESS.configure(conf)
    process_module = import_module(f"pyalluxio.processes.{MODULES[role]}")
    # Imported objects stay until the end, so the garbage collector can skip them.
    gc.freeze()
    gc.set_threshold(*GC_THRESHOLD)
    return int(process_module.run(conf))
