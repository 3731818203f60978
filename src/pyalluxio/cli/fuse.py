"""`alluxio fuse`: mount a path of the cluster as a local folder, unmount it, and list the mounts."""

from __future__ import annotations

import contextlib
import os
import re
import resource
import signal
import socket
import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import click

from pyalluxio.cli.forms import form_options, show
from pyalluxio.cli.ignored_options import last_values, warn
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES, LazyGroup, Place
from pyalluxio.errors import AlluxioError, DeadlineExceeded, FailedPrecondition, InvalidArgument, NotDirectory, NotFound
from pyalluxio.fuse.kernel import device, mount_table, options, shared_memory
from pyalluxio.fuse.kernel.options import MountOptions
from pyalluxio.processes import mount_launch, mount_supervisor
from pyalluxio.processes.local import background, proc
from pyalluxio.processes.mount_launch import Launch, Supervised

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

# Beyond `connect_timeout`: imports on a slow host, and fusermount.
START_TIMEOUT_S = 90.0
# Beyond `--wait`: more than the supervisor gives the steps of an upgrade with default options.
UPGRADE_TIMEOUT_S = 360.0

group = LazyGroup(
    "fuse",
    "Use a path of the cluster as a local folder.",
    {
        "continue": Place("pyalluxio.cli.fuse:continue_mount", "Serve a mount for its supervisor", hidden=True),
        "list": Place("pyalluxio.cli.fuse:list_mounts", "List the mounted folders of this host"),
        "mount": Place("pyalluxio.cli.fuse:mount", "Mount a path of the cluster at a local folder"),
        "stat": Place("pyalluxio.cli.fuse:list_mounts", "The same as list", hidden=True),
        "umount": Place("pyalluxio.cli.fuse:unmount", "The same as unmount", hidden=True),
        "unmount": Place("pyalluxio.cli.fuse:unmount", "Unmount a folder"),
        "upgrade": Place("pyalluxio.cli.fuse:upgrade", "Replace the process of a mount while programs use it"),
    },
)


@click.command("mount", context_settings=HELP_NAMES)
@click.argument("path")
@click.argument("folder", metavar="DIR")
@click.option("-o", "--options", "words", multiple=True, metavar="OPTION,...", help="Mount options, see above.")
@click.option("-f", "--foreground", is_flag=True, help="Run until the folder is unmounted: for systemd and containers.")
@click.pass_obj
def mount(invocation: Invocation, path: str, folder: str, words: tuple[str, ...], foreground: bool) -> None:
    """Mount the directory PATH of the cluster at the local folder DIR. PATH may be alluxio://host:port/path.

    \b
    Mount options:
      ro, noexec            read only; no programs are run from it
      allow_other           other users have access, as far as modes allow
      impersonate           the same, and each acts as that user in the cluster
      all_squash            the same, and all act as the mount's user; a secure cluster needs one of these two
      allow_root            root has access, and no further user
      cluster_permissions   with allow_other: the kernel checks no modes, only the cluster does
      uid=N, gid=N          show all files with this owner or group
      umask=MASK            show all with mode 777 less this octal mask; also fmask, dmask
      nonempty              also mount if that hides files in DIR
      fsname=NAME           the name in `mount` and `df`
      sync                  store a file after every write
      logs=PATTERN:...      store these files while they are written, as with >>; e.g. *.log:*.out
      whole_appends         store appends only at close or fsync, instead of after 5 s
      staging=FOLDER        keep copies of open files above 8 MB there ($TMPDIR, /var/tmp or /tmp)
      staging_size=SIZE     their limit (32GB or half of the free space; none with staging=FOLDER)
      write_type=TYPE       ASYNC_THROUGH, CACHE_THROUGH, THROUGH or MUST_CACHE
      attr_timeout=S        seconds that the kernel keeps attributes (1),
      entry_timeout=S       names (1),
      negative_timeout=S    and missing names (0)
      open_timeout=S        open cached files by a status of up to this age, without the master (0);
                            it is also the default of attr_timeout and entry_timeout
      direct_io             do not keep file contents in this host's memory
      local_locks           flock and fcntl exclude only the programs of this mount, and cost no calls
      passthrough           with ro: programs read files of one block straight from this host's worker
      processes=N           with ro: how many processes serve it (up to 12, by the host's cores and memory)
      max_readahead=BYTES   the kernel's read-ahead (4194304; without root 131072 at most)
      connect_timeout=S     wait for the cluster at the start (20)
      stop_timeout=S        wait for open files after SIGTERM (30)
      hang_timeout=S        replace the mount's process if it hangs for so long (60; 0: never)
      conf=FOLDER           in place of ALLUXIO_CONF_DIR
      log=FOLDER            in place of alluxio.logs.dir
      alluxio.KEY=VALUE     any property of the client

    \b
    Examples:
      alluxio fuse mount /data /mnt/data
      alluxio fuse mount -o ro,allow_other,open_timeout=600 /models /mnt/models
    """
    start(invocation, path, folder, words, foreground=foreground)


def start(invocation: Invocation, path: str, folder: str, words: Sequence[str], *, foreground: bool) -> None:
    """Check everything that can be checked without the cluster, then mount."""
    wanted = options.parse(words)
    if not path.startswith(("/", "alluxio://")):
        raise InvalidArgument(f'"{path}" is not a path of the cluster; write /path or alluxio://host:port/path.')
    if wanted.conf is not None:
        os.environ["ALLUXIO_CONF_DIR"] = wanted.conf
    properties = last_values([*invocation.given.items(), *wanted.properties.items()])
    invocation.overrides |= properties
    conf = invocation.configuration("fuse")
    invocation.warn_of_useless(conf, properties, is_for_client=True)
    device.require_fuse()
    folder = _free_folder(folder)
    logs = _log_folder(wanted.log or _configured_logs(conf), may_choose=wanted.log is None)
    _check_own_folders(folder, logs, wanted)
    name = "fuse" + re.sub(r"[^\w.]+", "-", folder, flags=re.ASCII)[-200:]
    log_file = logs / f"{name}.log"
    launch = Launch(path, folder, [*words], invocation.overrides, str(log_file))
    serve = _server(invocation, launch, wanted)

    def announce() -> None:
        # Only now, since `up` and the CSI driver add options of their own, and show the output of a failure.
        for sentence in options.without_effect(words):
            warn(sentence)
        click.echo(f"Mounted {path} at {folder}. Log: {log_file}")

    def supervise(mounted: Callable[[], None]) -> None:
        from pyalluxio.processes import mount_group

        count = mount_group.process_count(wanted)
        kept = mount_group.create_memory(count)
        saved_format = shared_memory.GROUP_FORMAT if count > 1 else shared_memory.FORMAT
        serve(
            mount_launch.fork_supervised(launch, kept, saved_format, wanted.connect_timeout + START_TIMEOUT_S), mounted
        )

    if foreground:
        supervise(announce)
    else:
        background.start(supervise, log_file, wanted.connect_timeout + START_TIMEOUT_S)
        announce()


def _server(
    invocation: Invocation, launch: Launch, wanted: MountOptions
) -> Callable[[Supervised, Callable[[], None] | None], None]:
    """Read the configuration; return what serves the mount with it, with the last arguments of `fuse.run`."""
    from pyalluxio.conf import text_file
    from pyalluxio.obs import log
    from pyalluxio.obs.request_id import current_request
    from pyalluxio.processes import installation, mount_group

    conf = invocation.configuration("fuse").with_overrides(wanted.properties)  # they win over the defaults of paths
    log_file = Path(launch.log_file)
    wanted.temporary = _temporary_folder(launch.folder)
    settings = log.read_settings(Path(conf.text("alluxio.conf.dir")) / "log.properties", text_file.read_lines)

    def serve(supervised: Supervised, mounted: Callable[[], None] | None) -> None:
        log.to_file(log_file.parent, log_file.stem, settings, installation.secrets_of(conf))
        files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
        current_request.set(None)

        def serve_as(own: Supervised, member: mount_group.Member) -> None:
            from pyalluxio.processes import fuse  # only after the forks, since it imports gRPC

            fuse.run(conf, launch.path, launch.folder, wanted, own, member, None if member.siblings.number else mounted)

        mount_group.run(supervised, wanted.hang_timeout, serve_as)

    return serve


@click.command("continue", context_settings=HELP_NAMES)
@click.argument("descriptors", type=int, nargs=-1, required=True)
@click.option("--upgrade", "is_upgrade", is_flag=True, help="The process before this one still serves.")
@click.pass_obj
def continue_mount(invocation: Invocation, descriptors: tuple[int, ...], is_upgrade: bool) -> None:
    """Serve a mount after a crash or for an upgrade. Only its supervisor runs this, and passes the DESCRIPTORS.

    \b
    Example:
      alluxio fuse continue 8 3 4 5 6
    """
    if len(descriptors) < 3:
        raise InvalidArgument("Only the supervisor of a mount runs this command. See `alluxio fuse upgrade --help`.")
    for descriptor in descriptors:
        os.set_inheritable(descriptor, False)
    channel = socket.socket(fileno=descriptors[0])
    try:
        launch = mount_launch.read_launch(descriptors[1])
        wanted = options.parse(launch.words)
        if not is_upgrade:
            wanted.connect_timeout = max(wanted.connect_timeout, mount_launch.RESTART_CONNECT_S)
        invocation.overrides |= launch.overrides
        _server(invocation, launch, wanted)(Supervised(channel, descriptors[2:]), None)
    except AlluxioError as error:
        mount_supervisor.send(channel, "failed", reason=str(error))
        raise click.exceptions.Exit(1) from None


@click.command("upgrade", context_settings=HELP_NAMES)
@click.argument("folder", metavar="DIR")
@click.option("-f", "--force", is_flag=True, help="After the wait, also if programs get errors by that.")
@click.option(
    "-w",
    "--wait",
    "wait_s",
    type=click.FloatRange(0, 86400),
    default=60.0,
    help="Seconds to wait for files that the new process cannot take over (60).",
)
def upgrade(folder: str, force: bool, wait_s: float) -> None:
    """Replace the process of a mount by one of this installation, which reads the configuration again.

    Open files keep working. If the new process cannot start, the old one continues.

    \b
    Example:
      /opt/alluxio-new/bin/alluxio fuse upgrade /mnt/data
    """
    found = _mount_at(folder)
    state, pid = mount_table.state_of(found)
    supervisor = _supervisor_of(pid)
    if supervisor is None:
        reason = "has no supervisor that this user can see here" if state == mount_table.RUNNING else f"is {state}"
        raise FailedPrecondition(
            f"The mount at {found.folder} {reason}. Upgrade it as its user and in its container, or mount it again."
        )
    try:
        pid = mount_launch.upgrade(supervisor, found.device, wait_s, wait_s + UPGRADE_TIMEOUT_S, force=force)
    except FailedPrecondition as error:
        raise FailedPrecondition(f"The mount at {found.folder} was not upgraded. {error}") from None
    click.echo(f"Upgraded the mount at {found.folder}: process {pid} serves it now.")


@click.command("unmount", context_settings=HELP_NAMES)
@click.argument("folder", metavar="DIR")
@click.option("-f", "--force", is_flag=True, help="Also if it is in use; files that are being written are discarded.")
@click.option(
    "-w", "--wait", "wait_s", type=click.FloatRange(0), default=120.0, help="Seconds to wait for its process."
)
def unmount(folder: str, force: bool, wait_s: float) -> None:
    """Unmount a folder, also after a crash, and wait until its process has ended. `umount DIR` works, too.

    \b
    Example:
      alluxio fuse unmount /mnt/data
    """
    found = _mount_at(folder)
    folder = found.folder
    state, pid = mount_table.state_of(found)
    process = None if pid is None else _serving_process(pid)
    supervisor = _supervisor_of(pid)
    device.unmount(folder, lazily=force or state == mount_table.CRASHED, abort=force)
    if process is not None:
        if force and os.geteuid() != 0:  # only root's unmount disconnects the process
            process.signal(signal.SIGTERM)
        if not (supervisor or process).wait(wait_s):
            raise DeadlineExceeded(
                f"{folder} is unmounted, but its process {pid} still runs after {wait_s:g} s: the mount is still used "
                f"elsewhere, for example in a container. `kill {pid}` ends it."
            )
    click.echo(f"Unmounted {folder}.")


@click.command("list", context_settings=HELP_NAMES)
@form_options()
def list_mounts(form: str) -> None:
    """List the folders of this host at which a cluster is mounted, with the state of their processes.

    \b
    Example:
      alluxio fuse list
    """
    found = [(each, *mount_table.state_of(each)) for each in mount_table.mounts()]
    rows = [
        {"pid": pid, "mount_point": each.folder, "alluxio_path": mount_table.path_of(each, state), "state": state}
        | {"supervisor": supervisor.pid if (supervisor := _supervisor_of(pid)) else None}
        for each, state, pid in found
    ]

    def table() -> list[str]:
        lines = [list(rows[0]), *([str(value or "-") for value in row.values()] for row in rows)]
        widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
        return ["  ".join(map(str.ljust, line, widths)).rstrip() for line in lines]

    show(form, rows, lambda: table() if rows else ["No folder is mounted."])


def _mount_at(named: str) -> mount_table.Mount:
    folder = mount_table.canonical(named)
    if (found := mount_table.at(folder)) is None:
        raise NotFound(f"No cluster is mounted at {folder}. `alluxio fuse list` shows the mounts.")
    return found


def _supervisor_of(pid: int | None) -> proc.Identity | None:
    return None if pid is None else mount_launch.supervisor_of(pid)


def _serving_process(pid: int) -> proc.Identity | None:
    """Return the process of a mount; None if the id means another one here, as that of a container's process does."""
    try:
        ticks = proc.start_ticks(pid)
        has_device = any(os.path.realpath(link) == device.DEVICE for link in Path(f"/proc/{pid}/fd").iterdir())
    except OSError:
        return None
    return proc.Identity(pid, ticks) if has_device and ticks is not None else None


def _free_folder(named: str) -> str:
    """Return the canonical folder to mount at, after removing what a crashed process has left there."""
    folder = mount_table.canonical(named)
    while (found := mount_table.at(folder)) is not None:
        if mount_table.state_of(found)[0] != mount_table.CRASHED:
            raise FailedPrecondition(f"{found.source} is already mounted at {folder}. Unmount it first.")
        device.unmount(folder, lazily=True)
        click.echo(f"Removed the mount that a crashed process had left at {folder}.", err=True)
    if any(map(mount_table.is_placeholder, (Path(folder), *Path(folder).parents))):
        raise FailedPrecondition(f"{folder} belongs to a cache that is down. Run `alluxio up`, or delete that link.")
    if Path(folder).is_file():
        raise NotDirectory(f"{folder} is a file: mount on an empty folder.")
    if not Path(folder).is_dir():
        raise NotFound(f"The local folder {folder} does not exist. Create it first: mkdir -p {folder}")
    return folder


def _configured_logs(conf: Configuration) -> str | None:
    """Return `alluxio.logs.dir`; None if that is only the default of an installation that pip has never made."""
    folder = conf.text("alluxio.logs.dir")
    is_set = any(map(conf.is_set_by_user, ("alluxio.home", "alluxio.work.dir", "alluxio.logs.dir")))
    return folder if is_set or Path(folder).is_dir() else None


def _log_folder(named: str | None, *, may_choose: bool) -> Path:
    """Return a folder that this user can write; often the installation belongs to another one."""
    folders = [] if named is None else [Path(named)]
    if may_choose:
        with contextlib.suppress(RuntimeError):  # the user has no home
            folders.append(Path(os.environ.get("XDG_STATE_HOME") or Path("~/.local/state").expanduser()) / "pyalluxio")
    for folder in folders:
        try:
            _make_log_folder(folder)
        except OSError:
            continue
        if os.access(folder, os.W_OK | os.X_OK):
            return folder.resolve()
    where = " or ".join(map(str, folders)) or "a home folder"
    raise FailedPrecondition(f"Cannot write the log in {where}. Choose another folder with -o log=FOLDER.")


def _make_log_folder(folder: Path) -> None:
    """Root makes it for the owner of its parent: that user's servers log there, too, and may start later."""
    if folder.is_dir():
        return
    folder.mkdir(parents=True, exist_ok=True, mode=0o750)
    if os.geteuid() == 0:
        above = folder.parent.stat()
        with contextlib.suppress(OSError):
            os.chown(folder, above.st_uid, above.st_gid, follow_symlinks=False)


def _temporary_folder(mount_point: str) -> str | None:
    """Return a writable folder for temporary files that the mount does not cover. /tmp comes last: it may be memory."""
    for named in filter(None, (os.environ.get("TMPDIR"), "/var/tmp", "/tmp")):
        folder = Path(named).resolve()
        if not folder.is_relative_to(mount_point) and folder.is_dir() and os.access(folder, os.W_OK | os.X_OK):
            return str(folder)
    return None


def _check_own_folders(folder: str, logs: Path, wanted: MountOptions) -> None:
    """Refuse a mount that covers files of its own process, which would then wait for itself."""
    used = {"the log": logs, "this program": Path(__file__), "Python": Path(os.__file__)}
    if wanted.staging is not None:
        used["the staging folder"] = Path(wanted.staging)
    for what, path in used.items():
        if path.resolve().is_relative_to(folder):
            raise InvalidArgument(f"A mount at {folder} would cover {what}, {path}. Choose another folder.")
    if wanted.staging is not None:
        try:
            tempfile.TemporaryFile(dir=wanted.staging).close()
        except OSError as error:
            raise InvalidArgument(
                f"Cannot write in the staging folder {wanted.staging}: {error.strerror}. Create it, or choose another."
            ) from None
