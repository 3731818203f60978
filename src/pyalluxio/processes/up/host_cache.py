"""The local cluster of `alluxio up`: a master, workers and a proxy, with the user's storages as mounts.

Its root is read-only, so a write either reaches one of these storages or fails. Besides the files of every local
cluster, its folder has:

    DIR/up.json     the storages, the mounted folders, and a digest of the credentials that the servers have
    DIR/.hosts      locked by the machine that uses the folder (`folder_claim`)
    DIR/uploads/    the storage for parts of multipart uploads
    DIR/demo/       the sample of `--demo`
    DIR/trial/      a copy of it, while `--demo` times two reads
"""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import json
import os
import secrets
import shlex
import socket
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple, TypeVar

from pyalluxio import __version__, conf
from pyalluxio import path as paths
from pyalluxio.concurrency.shielding import wait_for
from pyalluxio.conf import up_cluster
from pyalluxio.conf.addresses import master_rpc_addresses
from pyalluxio.conf.computed import affordable_processes
from pyalluxio.conf.table import is_secret
from pyalluxio.errors import (
    AlluxioError,
    ConfigurationError,
    DeadlineExceeded,
    FailedPrecondition,
    FileIncomplete,
    NotFound,
    ResourceExhausted,
    Unknown,
)
from pyalluxio.fuse.kernel import mount_point, mount_table
from pyalluxio.fuse.kernel.options import parse as parse_mount_options
from pyalluxio.master.state.mount_table import uri_is_below
from pyalluxio.passwords import MASK
from pyalluxio.processes import local_cluster
from pyalluxio.processes.local import folder_claim, proc, starting
from pyalluxio.processes.local.local_process import (
    START_TIMEOUT_S,
    LocalProcess,
    StartFailed,
    identities_of,
    make_folder,
    running_among,
    stop_together,
)
from pyalluxio.processes.local.starting import Report
from pyalluxio.processes.local_cluster import HOST, PROXY_HOST, PROXY_PORT, UP_FILE, LocalCluster
from pyalluxio.processes.share.settings import MASTER, TLS_FOLDER, WORKER, Share
from pyalluxio.processes.up import orphans, shared_cluster, sizes, spare_space, supervisor, write_types
from pyalluxio.processes.up.settings import Plan, mount_options
from pyalluxio.processes.up.storage import AGES, Storage
from pyalluxio.runtime import durable
from pyalluxio.ufs import nowhere
from pyalluxio.ufs.local.host_mounts import file_system_type
from pyalluxio.wire.key_folders import BOOKKEEPING

if TYPE_CHECKING:
    from pyalluxio.client.file_system import AsyncFileSystem

FORMAT_VERSION = 1
STANDARD_PORT = 39999
WRITE_TYPE = write_types.WRITE_TYPE
_OF_PATHS = (*AGES, WRITE_TYPE)  # what `up` sets for a folder
PROPERTIES = {
    "alluxio.master.mount.table.root.readonly": "true",
    "alluxio.master.mount.in.readonly.enabled": "true",
    # The endpoint takes an access key for a user's name, and programs keep whichever key they have.
    "alluxio.security.authorization.permission.enabled": "false",
    PROXY_HOST: HOST,
}
ANNOUNCED = (up_cluster.HOSTNAME, up_cluster.RPC_PORT, "alluxio.master.web.port", PROXY_HOST, PROXY_PORT, up_cluster.ID)
ANSWER_TIMEOUT_S = 20.0
NETWORK_FILE_SYSTEMS = ("nfs", "cifs", "smb", "ceph", "lustre", "gpfs", "beegfs")
EARLIER_FOLDERS_MAX = 100
LOCK_TIMEOUT_S, CALLS_TIMEOUT_S, MOUNT_TIMEOUT_S, POLL_S = 600.0, 120.0, 180.0, 0.1

T = TypeVar("T")


def state_folder() -> str:
    return up_cluster.state_folder(os.environ, conf.Machine().user_home)


def default_folder() -> Path:
    """Return the folder of the cache that was started last and not stopped, else the user's standard one."""
    found = up_cluster.read(up_cluster.file_in(state_folder()))
    last = Path(found.folder) if found else None
    if last and ((last / UP_FILE).is_file() or orphans.processes(last)) and not folder_claim.is_used_elsewhere(last):
        return last
    return standard_folder()


def standard_folder() -> Path:
    """Return `first_folder`, unless this host has or needs a `named_folder`."""
    is_named = os.access(named_folder() / UP_FILE, os.F_OK) or folder_claim.is_used_elsewhere(first_folder())
    return named_folder() if is_named else first_folder()


def first_folder() -> Path:
    return Path(state_folder(), "up").resolve()


def named_folder() -> Path:
    """Return this host's folder in a home that it shares with the host that has the `first_folder`."""
    return Path(state_folder(), f"up-{socket.gethostname()}").resolve()


def is_on_network(folder: Path) -> bool:
    """Return whether a folder, which may not exist yet, is on a file system that other hosts may have, too."""
    return file_system_of(folder).startswith(NETWORK_FILE_SYSTEMS)


def file_system_of(folder: Path) -> str:
    return file_system_type(str(nearest_existing(folder)))


def nearest_existing(folder: Path) -> Path:
    return next(each for each in (folder, *folder.parents) if each.exists())


def claimed(folder: Path) -> contextlib.AbstractContextManager[None]:
    """Make a folder if needed, and keep other machines from it. A folder with other files is left as it is."""
    if not folder.is_dir():
        make_folder(folder)
    names = {each.name for each in folder.iterdir()}
    is_for_cache = UP_FILE in names or names <= local_cluster.LEFTOVERS
    return folder_claim.claimed(folder) if is_for_cache else contextlib.nullcontext()


def used_by(client: conf.Configuration) -> HostCache | None:
    """Return this user's cache, running or not; None if there is none, or a client would use another cluster."""
    folder = default_folder()
    if not os.access(folder / UP_FILE, os.R_OK) or (cache := HostCache.at(folder, print)).cluster is None:
        return None
    try:
        masters = master_rpc_addresses(client)
    except ConfigurationError:  # it names none
        return cache
    return cache if cache.is_up and masters == master_rpc_addresses(cache.client_configuration()) else None


class MountSettings(NamedTuple):
    """The write type that a version before 0.7 has fixed for a mounted folder, if any, and the user's options."""

    write_type: str
    options: str = ""


@dataclass(slots=True)
class HostCache:
    """The cache in one folder, which may not exist yet.

    storages      by their paths in the cluster
    folders       the local folders at which paths are mounted, with these paths
    settings      of these folders, and of some that were mounted earlier
    credentials   `environment.digest` at the servers' start, with `salt`
    is_up         whether it was started and not stopped; also after a crash
    no_leader     why `start` has found no leader of a shared cache
    machine_name  of the machine that has last saved it; "" before version 0.6
    bound_host    its address in a shared cache, once an interface of this machine has had it; behind NAT none has
    has_old_cap   its properties limit the endpoint's processes as an earlier version did; the next start ends that
    """

    folder: Path
    report: Report
    storages: dict[str, Storage] = field(default_factory=dict)
    folders: dict[str, str] = field(default_factory=dict)
    settings: dict[str, MountSettings] = field(default_factory=dict)
    salt: str = field(default_factory=lambda: secrets.token_hex(16))
    credentials: str = ""
    is_up: bool = False
    cluster: LocalCluster | None = None
    no_leader: str = ""
    machine_name: str = ""
    bound_host: str = ""
    has_old_cap: bool = False

    @classmethod
    def at(cls, folder: Path, report: Report) -> HostCache:
        """Read the cache of a folder. Raises ConfigurationError: it has another kind of cluster, or a damaged file."""
        cache, file = cls(folder, report, cluster=local_cluster.open_existing(folder)), folder / UP_FILE
        if not file.exists():
            if cache.cluster is not None:
                raise ConfigurationError(
                    f"The cluster in {folder} was not made by `up`: name another folder with --dir."
                )
            return cache
        try:
            saved = json.loads(file.read_text())
            given = dict(saved.get("given", {}))
            cache.storages = {
                each["path"]: Storage(**each, given=given.get(each["path"])) for each in saved["storages"]
            }
            cache.folders, cache.salt = dict(saved["folders"]), str(saved["salt"])
            settings = dict(saved.get("settings", {}))  # version 0.3 has none
            settings |= {each: [cache.write_type] for each in cache.folders if each not in settings}
            cache.settings = {each: MountSettings(*values) for each, values in settings.items()}
            cache.credentials, cache.is_up = str(saved["credentials"]), bool(saved["is_up"])
            cache.machine_name, cache.bound_host = str(saved.get("machine_name", "")), str(saved.get("bound_host", ""))
            # Up to 0.6, `up` has stored its own cap like a choice of the user.
            cache.has_old_cap = "follows_host" not in saved and cache.properties.get(sizes.PROXY_PROCESSES) == "4"
        except (ValueError, KeyError, TypeError) as error:
            raise ConfigurationError(f"{file} cannot be read ({error}): restore it, or use another --dir.") from error
        return cache

    @classmethod
    @contextlib.contextmanager
    def locked(cls, folder: Path, report: Report, *, may_have_moved: bool = False) -> Iterator[HostCache]:
        """Provide the cache of a folder, which is made if needed; another `up` or `down` waits meanwhile.

        Raises:   UsedElsewhere.  FailedPrecondition: it `has_moved`, unless the caller deals with that.
        """
        with claimed(folder), contextlib.ExitStack() as on_exit:
            descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
            on_exit.callback(os.close, descriptor)
            if not _lock(descriptor, 0.0):
                report(f"Waiting for another `up` or `down` of {folder} ...")
                if not _lock(descriptor, LOCK_TIMEOUT_S):
                    raise DeadlineExceeded(f"That command has not ended in {LOCK_TIMEOUT_S:.0f} s: stop it first.")
            cache = cls.at(folder, report)
            if not may_have_moved and (why := cache.why_foreign()):
                raise FailedPrecondition(why)
            spare_space.adjust(folder)
            yield cache

    def save(self) -> None:
        if self.share and self.share.host != self.bound_host and conf.Machine().has_interface_for(self.share.host):
            self.bound_host = self.share.host
        storages = [asdict(each) for each in self.storages.values()]
        given = {each["path"]: each.pop("given") for each in storages}  # the format has it beside the storages
        content = {"version": FORMAT_VERSION, "storages": storages, "given": given}
        earlier = [each for each in self.settings if each not in self.folders][-EARLIER_FOLDERS_MAX:]
        content["settings"] = {each: self.settings[each] for each in (*earlier, *self.folders)}
        more = {"folders": self.folders, "salt": self.salt, "credentials": self.credentials, "is_up": self.is_up}
        more |= {"machine_name": socket.gethostname(), "bound_host": self.bound_host}
        more |= {} if self.has_old_cap else {"follows_host": True}
        durable.replace_file(self.folder / UP_FILE, f"{json.dumps(content | more, indent=2)}\n".encode(), mode=0o600)

    # --- whose folder it is; see `reenrollment.py`

    @property
    def has_moved(self) -> bool:
        """Whether it is a master or a worker whose address this machine lacks. Cost: a look-up, if that is a name."""
        if self.share is None or self.share.role not in (MASTER, WORKER):
            return False
        machine, host = conf.Machine(), self.share.host
        return not (machine.has_interface_for(host) if host == self.bound_host else machine.is_local(host))

    @property
    def command_to_enroll(self) -> str:
        """The command that enrolls this host again."""
        words = "up --host ADDRESS" if self.share and self.share.role == MASTER else "join"
        return f"alluxio {words} --dir {shlex.quote(str(self.folder))}"

    def why_foreign(self) -> str:
        """Return why this machine must not start or remove the cache, with the next step; else ""."""
        if folder_claim.is_used_elsewhere(self.folder):
            return str(folder_claim.UsedElsewhere.at(self.folder))
        if self.share is None or not self.has_moved:
            return ""
        return (
            f"{self.folder} belongs to the {self.share.role} {self.share.host}, and this machine does not have that "
            f"address. If it has got a new one, `{self.command_to_enroll}` enrolls it again with its data. If the "
            "folder is a copy, or another host's, `alluxio join` makes this machine a new host. "
            f"`alluxio invite worker` on a master prints a token.{self.advice_for_clone}"
        )

    @property
    def advice_for_clone(self) -> str:
        """A sentence, after a space, for a machine that leaves a master's folder unused; else ""."""
        if self.share is None or self.share.role != MASTER:
            return ""
        return f" On a clone with its own disk, delete {self.folder}: it has the key of the cache's authority."

    def why_shut_out(self) -> str:
        """Return the next step for a worker whose certificate has expired; else "". A master renews its own."""
        if self.share is None or self.share.role != WORKER:
            return ""
        from pyalluxio.processes.share import host_certificate  # late: its libraries slow every start

        if (ended := host_certificate.expiry_in_past(self.folder / TLS_FOLDER)) is None:
            return ""
        return (
            f"This host's certificate expired on {ended:%Y-%m-%d}. Get a token with `alluxio invite worker` on a "
            f"master; `{self.command_to_enroll}` then enrolls this host again with its data."
        )

    # --- processes

    @property
    def properties(self) -> dict[str, str]:
        """Those that the cluster remembers."""
        return {} if self.cluster is None else self.cluster.overrides

    @property
    def share(self) -> Share | None:
        """This host's part in a shared cache; None in a private one."""
        return None if self.cluster is None else self.cluster.share

    @property
    def uploads(self) -> Path:
        """The storage in which a private cache keeps the parts of multipart uploads."""
        return self.folder / "uploads"

    @property
    def port(self) -> int:
        """That of the S3 endpoint."""
        return int(self.properties.get(PROXY_PORT, STANDARD_PORT))

    @property
    def write_type(self) -> str:
        return self.properties.get(WRITE_TYPE, str(conf.TABLE[WRITE_TYPE].default)).upper()

    @property
    def existing(self) -> LocalCluster:
        assert self.cluster is not None, "it was started before"
        return self.cluster

    def processes(self) -> list[LocalProcess]:
        """Return master, workers and proxy, running or not."""
        if self.cluster is None:
            return []
        machine = conf.Machine()
        count = self.properties.get(sizes.PROXY_PROCESSES) or affordable_processes(machine.cpus, machine.memory_bytes)
        proxy = self.cluster.proxy(self.properties | {sizes.PROXY_PROCESSES: str(count)}, f"{HOST}:{self.port}")
        return [*map(self.cluster.process_of, self.cluster.members), proxy]

    def running(self) -> list[LocalProcess]:
        return running_among(self.processes())

    def runs_other_version(self) -> bool:
        """Return whether a server was started before this version of the program was installed."""
        processes = self.processes()
        found = zip(processes, identities_of(processes), strict=True)
        facts = (each.facts(identity) for each, identity in found if identity is not None)
        return any(each.get("version", __version__) != __version__ for each in facts if each)

    @property
    def supervisor(self) -> LocalProcess:
        """The process that restarts the others after a crash."""
        run, command = self.folder / "run", [*supervisor.COMMAND, str(self.folder)]
        return LocalProcess(supervisor.NAME, supervisor.NAME, run, logs=run, command=command)

    def require_port(self, port: int) -> None:
        """Raise StartFailed unless the S3 endpoint can have this port. Users' code names it, so it never moves."""
        if port == self.port and any(process.role == "proxy" for process in self.running()):
            return
        try:
            if proc.is_free(HOST, port):
                return
        except PermissionError:
            raise StartFailed(f"This user may not open port {port}: choose one from 1024 on with --port.") from None
        raise StartFailed(
            f"Port {port} for the S3 endpoint is in use by {proc.holder_of(port)}: stop that process, or choose "
            "another port with --port."
        )

    def start(self, properties: Mapping[str, str], warn: local_cluster.Warn, worker_count: int = 1) -> None:
        """Start what does not run, all at the same time, and wait until it serves. Only a new cache takes the count."""
        if not (self.folder / UP_FILE).exists():
            if any(each.name != folder_claim.CLAIM_FILE for each in self.folder.iterdir()):
                raise FailedPrecondition(
                    f"{self.folder} contains other files: name a new or an empty folder with --dir."
                )
            self.folder.chmod(0o700)  # it gets copies of the user's data
            self.save()
        remembered = dict(self.properties)
        if up_cluster.ID not in remembered and not self.running():  # clients would refuse a server that lacks it
            properties = {**properties, up_cluster.ID: secrets.token_hex(16)}
        if self.has_old_cap:
            properties = {sizes.PROXY_PROCESSES: "", **properties}
        workers = worker_count if self.cluster is None else None
        self.cluster = local_cluster.create_or_start(
            self.folder, None, workers, properties, wait_s=0.0, report=self._report_unusual, warn=warn, is_group=True
        )
        processes = self.processes()
        try:
            starting.start(processes[-1], [starting.Port(HOST, self.port, "--port")], [], 0.0)
            if self.share is not None:  # its worker serves only once a master leads, which may need other hosts
                for master in self.cluster.masters:
                    starting.start(self.cluster.process_of(master), [], [], START_TIMEOUT_S)
                self.no_leader = shared_cluster.why_no_leader(self.cluster)
            for process in () if self.no_leader else processes:
                starting.start(process, [], [], START_TIMEOUT_S)
        except StartFailed:
            self.cluster.write(remembered)  # an unusable property must not break later starts
            raise
        self.has_old_cap = False
        spare_space.adjust(self.folder)
        self.supervise()

    def supervise(self) -> None:
        if self.supervisor.running() is None:
            self.supervisor.start()

    def _report_unusual(self, text: str) -> None:
        if ": port " in text or text.startswith("Warning: "):
            self.report(text)

    def stop(self, roles: tuple[str, ...] = ("master", "worker", "proxy")) -> None:
        """Stop processes, each before those that it calls."""
        processes = self.processes()
        if all(process.role in roles for process in processes):
            self.supervisor.stop()
        for role in ("proxy", "worker", "master"):
            stop_together([process for process in processes if process.role == role and role in roles])

    def go_down(self, *, is_in_doubt: bool = False) -> None:
        """Stop all processes, and record that if the disk allows it. is_in_doubt  files may not be stored yet"""
        self.close_folders()
        self.stop()
        self.withdraw()
        self.is_up = is_in_doubt
        try:
            self.save()
        except OSError as error:
            self.report(f"Warning: {self.folder} cannot be written ({error.strerror}). The next `up` needs that.")

    @contextlib.contextmanager
    def undone_on_failure(self) -> Iterator[None]:
        """If the block fails or is interrupted, stop the processes that did not run before it."""
        ran = {process.role for process in self.running()}
        try:
            yield
        except BaseException:
            with starting.without_interruptions():
                self.cluster = local_cluster.open_existing(self.folder)
                if self.share is None:  # other hosts may already depend on those of a shared cache
                    self.stop(tuple({"master", "worker", "proxy"} - ran))
            raise

    def drain(self, wait_s: float) -> None:
        """Wait until the cache no longer needs this host's workers. Raises FailedPrecondition."""
        self.call(lambda fs: shared_cluster.drain(fs, self.existing, wait_s, self.report), wait_s + CALLS_TIMEOUT_S)

    # --- clients on this host

    def announce(self) -> None:
        """Let this user's clients find the cluster; see `conf/up_cluster.py`."""
        known = self.existing.client_properties()
        text = up_cluster.Announcement(
            str(self.folder), known if self.share else {key: known[key] for key in ANNOUNCED if key in known}
        ).text()
        try:
            make_folder(Path(state_folder()))
            durable.replace_file(Path(up_cluster.file_in(state_folder())), text.encode(), mode=0o600)
        except (OSError, StartFailed):
            self.report(f"Warning: {state_folder()} cannot be written; set XDG_STATE_HOME to a folder of your own.")

    def withdraw(self) -> None:
        file = up_cluster.file_in(state_folder())
        if (found := up_cluster.read(file)) is not None and found.folder == str(self.folder):
            with contextlib.suppress(OSError):  # its disk may be read-only
                Path(file).unlink()

    def client_configuration(self) -> conf.Configuration:
        return conf.load("client", environ=self.existing.environment_of())

    def call(self, work: Callable[[AsyncFileSystem], Awaitable[T]], timeout_s: float = CALLS_TIMEOUT_S) -> T:
        """Return the result of work with a client of the cluster."""
        from pyalluxio.client.file_system import AsyncFileSystem

        async def connected() -> T:
            configuration = self.client_configuration()
            connecting = AsyncFileSystem.connect(configuration=configuration, may_fall_back=False)
            async with asyncio.timeout(timeout_s), await connecting as fs:
                return await work(fs)

        try:
            return asyncio.run(connected())
        except Unknown as error:  # masters put a report of a mount before the reason
            raise Unknown(str(error).rstrip().splitlines()[-1]) from error
        except AlluxioError:
            raise
        except TimeoutError:
            log = self.processes()[0].log
            raise DeadlineExceeded(f"The master did not answer within {timeout_s:.0f} s: see {log}.") from None

    # --- storages

    async def read_storages(self, fs: AsyncFileSystem) -> None:
        """Adopt the mount table, which commands of `fs` or an interrupted `up` may have changed."""
        table = await fs.mount_table(check_ufs=False)
        added = {
            path: Storage(table[path].ufs_uri, path) for path in table.keys() - {"/", f"/{BOOKKEEPING}", *self.storages}
        }
        self.storages = {path: each for path, each in (added | self.storages).items() if path in table}
        for path, each in self.storages.items():
            point = table[path]
            if MASK not in point.ufs_uri and point.ufs_uri != each.uri:
                each = Storage(point.ufs_uri, path)
            options = {key: text for key, text in point.properties.items() if MASK not in text}
            options |= {key: text for key, text in each.options.items() if MASK in point.properties.get(key, "")}
            given = each.given if options == each.options else None
            self.storages[path] = replace(each, options=options, is_read_only=point.is_read_only, given=given)

    def refresh_storages(self) -> None:
        """Call `read_storages` if the master runs and answers."""
        if any(process.role == "master" for process in self.running()):
            with contextlib.suppress(AlluxioError):
                if self.share is not None:
                    shared_cluster.masters(self.existing, 0.0)
                self.call(self.read_storages, ANSWER_TIMEOUT_S)

    def reaches(self, storage: Storage) -> bool:
        """Return whether the running cache can use a storage, with the credentials that it has."""
        with contextlib.suppress(AlluxioError):
            return self.call(partial(_reaches, storage=storage), 2 * ANSWER_TIMEOUT_S)
        return False

    async def attach(self, fs: AsyncFileSystem, plan: Plan | None) -> None:
        """Mount a storage beside the others, or change its settings.

        Raises:   FailedPrecondition: another storage has that name.
        """
        if self.existing.masters and f"/{BOOKKEEPING}" not in await fs.mount_table(check_ufs=False):
            make_folder(self.uploads)
            # The hosts of a shared cache have no common folder, so parts stay in its workers.
            uploads = f"{nowhere.SCHEME}://uploads/" if self.share else str(self.uploads)
            await fs.mount(f"/{BOOKKEEPING}", uploads)
        if plan is None:
            return
        storage, before = plan.storage, self.storages.get(plan.storage.path)
        if self.share is not None and not self.share.shares_keys:
            shared_cluster.refuse_keys(storage, storage.options)
        if before is None or (before.uri, before.place) != (storage.uri, storage.place):
            await self._mount(fs, storage)
        elif not before.has_options_of(storage) or await _lacks_own_keys(fs, storage):
            await fs.update_mount(storage.path, read_only=storage.is_read_only, properties=storage.options)
        self.storages[storage.path] = storage
        await _set_defaults(fs, plan.ages)
        if plan.named.is_empty and not await fs.exists(plan.named.path):  # it is stored with its first file
            await fs.create_directory(plan.named.path, recursive=True, write_type="MUST_CACHE")

    def set_write_type(self, path: str, write_type: str) -> None:
        """Give a storage or folder a write type, and wait until running clients use it."""
        self.call(partial(_set_defaults, of_paths={path: {WRITE_TYPE: write_type}}))
        time.sleep(write_types.RENEWED_S)

    async def _mount(self, fs: AsyncFileSystem, storage: Storage) -> None:
        """Mount a storage in the place of those that it contains. Their settings and mounted folders follow."""
        parts = [each for each in self.storages.values() if uri_is_below(each.uri, storage.uri)]
        for each in self.storages.values():
            if each not in parts and _overlap(each.path, storage.path):
                raise FailedPrecondition(f"{each.path} is {each} already: choose another name with --name.")

        def moved(path: str) -> str | None:
            part = next((each for each in parts if paths.has_prefix(path, each.path)), None)
            return None if part is None else storage.path_of(part.uri) + path.removeprefix(part.path)

        of_paths = (await fs.context.master.advice(cluster=False, paths=True)).paths
        # An unmounted storage of the same name may have left settings behind.
        defaults = {path: dict.fromkeys(_OF_PATHS, "") for path in of_paths if paths.has_prefix(path, storage.path)}
        for path, own in of_paths.items():
            if new := moved(path):
                defaults[new] = {key: own.get(key, "") for key in _OF_PATHS}
        for each in parts:
            await fs.unmount(each.path)
            del self.storages[each.path]
            self.report(f"{storage} takes the place of {each} at {each.path}, whose cached data is dropped.")
        await _set_defaults(fs, defaults)
        await self._prepare_parents(fs, storage.path)
        await fs.mount(storage.path, storage.uri, read_only=storage.is_read_only, properties=storage.options)
        self.folders = {folder: moved(path) or path for folder, path in self.folders.items()}

    async def _prepare_parents(self, fs: AsyncFileSystem, path: str) -> None:
        """Create the directories above a mount point, and free its name; in the root's storage, which is read-only."""
        if self.share is not None:  # each master has a root storage of its own
            await shared_cluster.lead_here(fs, self.existing)
            for other in self.storages:
                (self.existing.ufs / other[1:]).parent.mkdir(parents=True, exist_ok=True)
        local = self.existing.ufs / path[1:]
        for folder, _, _ in os.walk(local, topdown=False):  # they were above earlier mount points
            Path(folder).rmdir()  # noqa: ASYNC240 - nothing else runs
        local.parent.mkdir(parents=True, exist_ok=True)
        names = path.split("/")
        for count in range(1, len(names)):
            await fs.list_status("/".join(names[:count]) or paths.ROOT, sync_interval_ms=0)

    async def unstored_count(self, fs: AsyncFileSystem, wait_s: float) -> int:
        """Wait until the files that were written asynchronously are in their storages; return how many are not."""
        from pyalluxio.wire.gen.metric_master_pb2 import GetMetricsPOptions
        from pyalluxio.wire.methods import method

        # Parts of unfinished uploads would wait for minutes.
        with contextlib.suppress(NotFound, FileIncomplete, ResourceExhausted):
            if self.share is None:
                await fs.persist(f"/{BOOKKEEPING}")
        rpc = method("alluxio.grpc.metric.MetricsMasterClientService", "GetMetrics")
        ends_s, is_reported = time.monotonic() + wait_s, False
        while True:
            metrics = (await fs.context.master.call(rpc, GetMetricsPOptions())).metrics
            count = int(metrics["Master.FilesToBePersisted"].doubleValue)
            if not count or time.monotonic() >= ends_s:
                return count
            if not is_reported:
                self.report(f"Waiting for {count} file(s) to be stored ...")
                is_reported = True
                with contextlib.suppress(TimeoutError):
                    await wait_for(_start_delayed_uploads(fs, count), wait_s)
            await asyncio.sleep(5 * POLL_S)

    # --- mounted folders

    def forget_unmounted_folders(self, *, was_running: bool) -> None:
        """Forget those that the user has unmounted from the running cache, and those whose storage is gone."""
        for folder, path in list(self.folders.items()):
            has_storage = path == paths.ROOT or any(paths.has_prefix(path, top) for top in self.storages)
            if mount_table.at(folder) is None and (was_running or not has_storage):
                del self.folders[folder]
                mount_point.release(folder)
                self.report(f"{folder} is an ordinary folder again; --mount brings it back.")

    def close_folders(self) -> None:
        """Keep the unmounted folders from taking writes until the next `up`."""
        for folder in self.folders:
            options = parse_mount_options([self.settings[folder].options])
            is_used_by_root = os.geteuid() == 0 or options.allow_other or options.allow_root
            with contextlib.suppress(OSError):
                # Replacing a folder on a file server would end the mounts that other hosts have there.
                mount_point.close(folder, against_root=is_used_by_root and not is_on_network(Path(folder).parent))

    def end_dead_mounts(self) -> None:
        """Free the locks and incomplete files of this cache's mounts that no longer run."""
        from pyalluxio.client.masters.session import client_name

        async def end(fs: AsyncFileSystem, folder: str) -> None:
            await fs.context.session.end_dead(client_name(folder))

        for folder in self.folders if self.existing.masters else ():  # other hosts may not, and let them expire
            found = mount_table.at(folder)
            if found is None or mount_table.state_of(found)[0] == mount_table.CRASHED:
                self.call(partial(end, folder=folder))

    def mount_folders(self, named: Mapping[str, str], options: Sequence[str]) -> list[str]:
        """Mount the remembered folders, and those that a command names with their paths and options.

        Returns:  the errors of remembered ones. They must not keep the cache from starting and storing its files.
        """
        failures = []
        for folder, path in (self.folders | dict(named)).items():
            try:
                self._mount_folder(folder, path, options if folder in named else ())
            except FailedPrecondition as error:
                if folder in named:
                    raise
                failures.append(str(error))
        return failures

    def _mount_folder(self, folder: str, path: str, options: Sequence[str]) -> None:
        """Mount a path at a local folder, unless it is there with these options and the right write type.

        options  are added to those that the folder has had
        """
        before = self.settings.get(folder, MountSettings(""))
        wanted = MountSettings("", mount_options(before.options, options))
        is_same = parse_mount_options([wanted.options]) == parse_mount_options([before.options])
        found = mount_table.at(folder)
        if found is None:
            try:
                mount_point.seal(folder)
            except OSError as error:
                raise FailedPrecondition(f"{folder} cannot be created: {error.strerror}.") from None
        elif (state := mount_table.state_of(found)[0]) != mount_table.CRASHED:
            has_moved = state == mount_table.RUNNING and mount_table.path_of(found, state) != path
            if is_same and not has_moved and (not before.write_type or self._types_in(path) == {before.write_type}):
                return
            self.report(f"Mounting {folder} again with the new settings ...")
            if self._fuse("unmount", folder) is not None and mount_table.at(folder):
                kept = f"its options and {before.write_type}" if before.write_type else "its options"
                raise FailedPrecondition(
                    f"{folder} cannot be unmounted, so it keeps {kept}. End the programs that use it, and repeat this "
                    "command."
                )
        remembered = dict(self.folders)
        self.folders[folder], self.settings[folder] = path, wanted
        self.save()  # first, so that `down` also unmounts what an interrupted command has mounted
        own = "" if self._shows_owners(path, wanted.options) else f"uid={os.geteuid()},gid={os.getegid()}"
        if (failure := self._fuse("mount", "-o", f"{own},{wanted.options}", path, folder)) is not None:
            self.folders = remembered
            self.settings[folder] = before
            self.save()
            if folder not in remembered:
                mount_point.release(folder)
            raise FailedPrecondition(failure or f"Mounting {folder} has failed.")

    def _types_in(self, top: str) -> set[str]:
        """Return the write types of a path and of the folders below it."""
        own = self.call(write_types.of_paths)
        return {write_types.at(own, path, self.write_type) for path in (top, *own) if paths.has_prefix(path, top)}

    def _shows_owners(self, path: str, options: str) -> bool:
        """Return whether a mount shows the owners that files have in their storage, and lets root change them there.

        Objects have no owners, and those of a shared cache's files are not this host's users. So that is only right for
        root's own view of a folder on this host.
        """
        is_for_root = os.geteuid() == 0 and self.share is None and not parse_mount_options([options]).allow_other
        storage = next((self.storages[above] for above in paths.upwards(path) if above in self.storages), None)
        return is_for_root and storage is not None and storage.uri.startswith("/")

    def unmount_folders(self, *, force: bool = False) -> None:
        """Unmount the folders until the next `up`. Raises FailedPrecondition: one is in use."""
        for folder in sorted(filter(mount_table.at, self.folders), reverse=True):  # inner ones first
            if (failure := self._fuse("unmount", *["--force"] * force, folder)) is not None and mount_table.at(folder):
                raise FailedPrecondition(failure)

    def _fuse(self, verb: str, *words: str) -> str | None:
        """Run `alluxio fuse`, and return its error, if any. In another process: mounting forks, which gRPC forbids."""
        variables = {**self.existing.environment_of(), orphans.MOUNT_VARIABLE: str(self.folder / orphans.MOUNT_LOGS)}
        try:
            done = subprocess.run(
                [sys.executable, "-P", "-m", "pyalluxio", "fuse", verb, *words],
                env=os.environ | variables,
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                timeout=MOUNT_TIMEOUT_S,
                check=False,
            )
        except subprocess.TimeoutExpired:
            raise DeadlineExceeded(f"{words[-1]} was not {verb}ed within {MOUNT_TIMEOUT_S:.0f} s.") from None
        return done.stderr.strip() if done.returncode else None


async def _reaches(fs: AsyncFileSystem, storage: Storage) -> bool:
    unknown = f"{storage.path}/{secrets.token_hex(8)}"  # only the storage can say that it is missing
    try:
        await wait_for(fs.get_status(unknown, sync_interval_ms=0), ANSWER_TIMEOUT_S)
    except (AlluxioError, TimeoutError) as error:
        return isinstance(error, NotFound)
    return True


async def _lacks_own_keys(fs: AsyncFileSystem, storage: Storage) -> bool:
    """The mount table masks keys, so only a request shows that they are gone, as after a restore."""
    return any(map(is_secret, storage.options)) and not await _reaches(fs, storage)


async def _set_defaults(fs: AsyncFileSystem, of_paths: Mapping[str, Mapping[str, str]]) -> None:
    """Set defaults of paths, and remove those with an empty value."""
    from pyalluxio.client.masters.master_client import CONFIGURATION
    from pyalluxio.wire.gen.meta_master_pb2 import RemovePathConfigurationPRequest, SetPathConfigurationPRequest
    from pyalluxio.wire.methods import method

    call = fs.context.master.call
    for path, own in of_paths.items():
        if filled := {key: value for key, value in own.items() if value}:
            await call(
                method(CONFIGURATION, "SetPathConfiguration"),
                SetPathConfigurationPRequest(path=path, properties=filled),
            )
        if keys := sorted(own.keys() - filled):
            await call(
                method(CONFIGURATION, "RemovePathConfiguration"), RemovePathConfigurationPRequest(path=path, keys=keys)
            )


async def _start_delayed_uploads(fs: AsyncFileSystem, count: int) -> None:
    """Have so many queued files stored now. Those in a temporary folder would wait minutes for its rename."""
    from pyalluxio.client.persisting import statuses_at

    async for status in statuses_at(fs, paths.ROOT):
        if status.persistence_state == "TO_BE_PERSISTED" and not status.is_directory:
            with contextlib.suppress(AlluxioError):  # it was changed meanwhile, and the caller keeps counting
                await fs.persist(status.path)
            if not (count := count - 1):
                return


def _overlap(one: str, other: str) -> bool:
    return uri_is_below(one, other) or uri_is_below(other, one)


def _lock(descriptor: int, timeout_s: float) -> bool:
    ends_s = time.monotonic() + timeout_s
    while True:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            if time.monotonic() >= ends_s:
                return False
            time.sleep(POLL_S)
        else:
            return True
