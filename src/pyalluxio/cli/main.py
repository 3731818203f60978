"""The program `alluxio`: its tree of commands, its errors, its exit codes.

A command module only prints. It raises `AlluxioError`; its sentence goes to standard error, since standard output is
for data (`fs cat`, `--json`), and its exit code becomes the program's. A traceback appears only with `--debug`.
"""

from __future__ import annotations

import os
import sys
from typing import NoReturn

import click

from pyalluxio import __version__
from pyalluxio.cli import arguments
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import LazyGroup, Place
from pyalluxio.errors import AlluxioError
from pyalluxio.obs.request_id import Named, current_request, new_id
from pyalluxio.processes.local import handover

INTERRUPTED = 130

EPILOG = """\b
Anywhere on the line:
  -Dkey=value    set a property for this call (also: -D key=value, --java-opts)
  --debug-log    print debug messages on standard error
  --debug        show the traceback of an error

\b
A cache for your bucket:        alluxio up s3://bucket
A first cluster on this host:   alluxio quickstart
The commands of 2.9 (format, getConf, runTests, fsadmin report, ...) work as well.
"""

SERVICES = {
    "alluxio-fuse": Place("pyalluxio.cli.fuse_scripts:of_2_9", "Mount and unmount folders", hidden=True),
    "alluxio-start.sh": Place("pyalluxio.cli.cluster.scripts_of_2_9:start", "Start processes", hidden=True),
    "alluxio-stop.sh": Place("pyalluxio.cli.cluster.scripts_of_2_9:stop", "Stop processes", hidden=True),
    "auth": Place("pyalluxio.cli.auth:group", "Show your user, and manage tokens and certificates"),
    "bench": Place("pyalluxio.cli.bench.command:command", "Compare the cache with reading your storage directly"),
    "cache": Place("pyalluxio.cli.cache:group", "Manage the cache"),
    "completion": Place("pyalluxio.cli.completion:command", "Make the shell complete commands, options and paths"),
    "conf": Place("pyalluxio.cli.conf:group", "Read the configuration"),
    "csi": Place("pyalluxio.cli.csi:group", "Run the CSI driver for Kubernetes"),
    "down": Place("pyalluxio.cli.up.commands:down", "Stop the cache that `up` has started"),
    "exec": Place("pyalluxio.cli.exec:group", "Run tests against the cluster"),
    "fs": Place("pyalluxio.cli.fs.commands:group", "Work with files: ls, cat, cp, mkdir, rm, ..."),
    "fsadmin": Place("pyalluxio.cli.fsadmin:group", "Administer a cluster, with the names of 2.9"),
    "fuse": Place("pyalluxio.cli.fuse:group", "Mount a path of the cluster as a local folder"),
    "help": Place("pyalluxio.cli.main:help_command", "Show the help of a command"),
    "info": Place("pyalluxio.cli.reports.info:group", "Report the state of the cluster"),
    "init": Place("pyalluxio.cli.cluster.init:group", "Prepare journals and worker storage"),
    "invite": Place("pyalluxio.cli.up.invite:invite", "Create a token for a further host or a colleague"),
    "job": Place("pyalluxio.cli.job:group", "Copy, move and load files with the workers"),
    "join": Place("pyalluxio.cli.up.join:join", "Add this host to a shared cache"),
    "journal": Place("pyalluxio.cli.journal:group", "Manage the journal of this host's master"),
    "killAll": Place(
        "pyalluxio.cli.cluster.kill_all:command",
        "Kill masters and workers by a word in their command line",
        hidden=True,
    ),
    "leave": Place("pyalluxio.cli.up.leave:leave", "Remove a host from a shared cache"),
    "mount.fuse.alluxio": Place("pyalluxio.cli.fuse_scripts:for_mount", "Mount a line of /etc/fstab", hidden=True),
    "process": Place("pyalluxio.cli.cluster.process:group", "Start and stop masters and workers"),
    "quorum": Place("pyalluxio.cli.quorum:group", "Show and change the masters that replicate the journal"),
    "quickstart": Place("pyalluxio.cli.cluster.quickstart:quickstart", "Start a cluster on this host and try it"),
    "quota": Place("pyalluxio.cli.quota:group", "Share the cache among users and folders"),
    "status": Place("pyalluxio.cli.status.command:command", "Show hosts, storages, hits and problems"),
    "top": Place("pyalluxio.cli.reports.top:command", "Watch reads and hits by mount, folder, user and worker"),
    "up": Place("pyalluxio.cli.up.commands:up", "Cache a bucket or a folder on this host"),
}
TASKS = {
    "Start and share a cache": ("up", "status", "down", "invite", "join", "leave"),
    "Work with data": ("fs", "fuse", "job", "cache"),
    "Watch and measure": ("top", "info", "bench", "exec"),
    "Manage users": ("auth", "quota"),
    "Run a cluster by hand": ("quickstart", "init", "process", "conf", "quorum", "journal", "fsadmin", "csi"),
}


def program() -> LazyGroup:
    """Return the root of the tree of commands."""
    root = LazyGroup("alluxio", "A highly available Alluxio cluster in Python.", SERVICES, EPILOG, TASKS)
    return click.version_option(__version__, "--version", message="%(version)s")(root)


@click.command("help", context_settings={"ignore_unknown_options": True}, add_help_option=False)
@click.argument("words", nargs=-1)
@click.pass_context
def help_command(context: click.Context, words: tuple[str, ...]) -> None:
    """Show the help of a command: `alluxio help process start`."""
    run_words([*words, "--help"], context.obj)


def run_words(words: list[str], invocation: Invocation) -> int:
    """Run one command in this process; return its exit code. Errors of click and of the program pass through."""
    # None: colours on a terminal, none elsewhere. https://no-color.org
    color = False if os.environ.get("NO_COLOR") else None
    result = program().main(args=words, prog_name="alluxio", standalone_mode=False, obj=invocation, color=color)
    return result if isinstance(result, int) else 0


def main(argv: list[str] | None = None) -> NoReturn:
    """Run the program and exit: 0 done, 1 an error (or the error's own code), 130 interrupted."""
    leave(run(sys.argv[1:] if argv is None else argv))


def leave(code: int) -> NoReturn:
    """End the process as soon as its output is written.

    A regular shutdown of the interpreter takes a quarter of the time of `fs ls`, and the kernel frees everything
    anyway. Servers have to close resources, and use `sys.exit` (cli/cluster/process_run.py).
    """
    for stream in filter(None, (sys.stdout, sys.stderr)):  # None: started without it
        try:
            stream.flush()
        except BrokenPipeError:
            continue  # as in `run`
        except OSError as error:
            if code == 0:  # otherwise it was printed already
                code = 1
                click.echo(sentence_of(error), err=True)
    os._exit(code)


def run(argv: list[str]) -> int:
    """Run the program; return its exit code. All its calls have the same id in the logs of the cluster."""
    token = current_request.set(Named(new_id()))
    try:
        return _run(argv)
    finally:
        current_request.reset(token)


def _run(argv: list[str]) -> int:
    debug = "--debug" in argv
    try:
        parsed = arguments.parse(argv)
        debug = parsed.debug
        if parsed.debug_log:
            from pyalluxio.obs import log

            log.to_standard_error()
        handed_over = handover.read_line(sys.stdin.buffer) if parsed.reads_properties else {}
        overrides = {**handover.inherited(), **handed_over, **parsed.overrides}
        invocation = Invocation(overrides, debug, given=parsed.overrides)
        return invocation.watching_properties(lambda: run_words(parsed.words, invocation))
    except AlluxioError as error:
        if debug and not error.hidden_frames:
            raise
        click.echo(error.full_traceback().rstrip() if debug else str(error), err=True)
        return error.exit_code
    except click.UsageError as error:
        # click's own exit code is 2; here every error but a command's own is 1.
        error.show()
        command = error.ctx.command if error.ctx is not None else None
        return int(getattr(command, "usage_exit_code", 1))
    except click.ClickException as error:
        error.show()
        return 1
    except click.exceptions.Exit as leave:
        return leave.exit_code
    except (click.Abort, KeyboardInterrupt):
        click.echo("Interrupted.", err=True)
        return INTERRUPTED
    except BrokenPipeError:
        # The reader closed our output (`fs ls / | head -1`): this is not an error, and no more output is possible.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 0
    except (OSError, UnicodeError) as error:
        # An error of the machine (no permission, a full disk) is not a bug of the program.
        if debug:
            raise
        click.echo(sentence_of(error), err=True)
        return 1


def sentence_of(error: OSError | UnicodeError) -> str:
    """Return an error of the machine as one sentence that names the file, if there is one."""
    if isinstance(error, OSError):
        names = [os.fsdecode(name) for name in (error.filename, error.filename2) if isinstance(name, str | bytes)]
        what = ", ".join(map(printable, names))
        return f"{what}: {error.strerror}." if what and error.strerror else f"{error.strerror or error}."
    if isinstance(error, UnicodeEncodeError):
        return f"{error.object!r} is not UTF-8: rename it."
    return f"A text is not UTF-8: {error}."


def printable(name: str) -> str:
    """Return a file name that every terminal can show."""
    try:
        name.encode()
    except UnicodeEncodeError:
        return repr(name)
    return name
