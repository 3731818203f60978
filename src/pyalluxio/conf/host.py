"""Facts about the machine: names, processors, memory, folders. The only file of `conf` that reads them.

Each fact is read once, when it is needed. Tests state the facts instead: `Machine(cpus=4, host_name="m1")`.
"""

from __future__ import annotations

import getpass
import os
import socket

from pyalluxio.runtime.forks import cached_property
from pyalluxio.runtime.portable import IS_LINUX, IS_WINDOWS, cpu_count

# A memory file system smaller than this (containers often get 64 MB) cannot hold the few 64 MB blocks of one open
# file, so a folder on disk serves better. The total is compared, not what is free: the choice must survive a restart.
_MEMORY_FOLDER_SIZE_MIN_BYTES = 512 << 20
# Stands in for memory and free space. Only defaults of servers use them, but a client's site file may refer to those.
_SIZE_ON_WINDOWS_BYTES = 1 << 30


def process_user() -> str:
    """Return the name under which this process acts; containers run under ids without one, then it is the id."""
    try:
        return getpass.getuser()
    except (KeyError, OSError, ImportError):  # the last on Windows, without the variable USERNAME
        return "unknown" if IS_WINDOWS else str(os.getuid())


class Machine:
    """The facts of this machine; any of them may be given by name."""

    def __init__(self, **facts: object) -> None:
        for name in facts:
            assert isinstance(getattr(type(self), name, None), cached_property), f"Machine has no fact {name!r}"
        self.__dict__.update(facts)

    @cached_property
    def cpus(self) -> int:
        """Processors that this process may use: the machine's, or fewer under a control group."""
        from pyalluxio.conf import control_groups  # short commands have no use for it

        return min([cpu_count(), *control_groups.own_limits_cpus()])

    @cached_property
    def memory_bytes(self) -> int:
        """Memory that this process may use: the machine's, or less under a control group."""
        from pyalluxio.conf import control_groups  # short commands have no use for it

        if IS_WINDOWS:
            return _SIZE_ON_WINDOWS_BYTES
        total_bytes = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
        return min([total_bytes, *control_groups.own_limits_bytes()])

    @cached_property
    def host_name(self) -> str:
        """The name by which other hosts reach this machine: with its domain if the resolver knows one.

        If this machine cannot resolve its own name, it is the address, as in 2.9.
        Cost:  one look-up of the own name, usually in /etc/hosts; no look-up of addresses, which may take seconds.
        """
        name = socket.gethostname()
        if not resolve(name):
            return self.ip_address
        with_domain = _canonical_name(name)
        return with_domain if with_domain.startswith(name + ".") else name

    @cached_property
    def ip_address(self) -> str:
        """The address that other hosts see: that of the default route, else loopback. Nothing is sent."""
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
            try:
                probe.connect(("198.51.100.1", 9))  # an address for documentation, which is never local
            except OSError:
                return "127.0.0.1"
            return str(probe.getsockname()[0])

    @cached_property
    def user_name(self) -> str:
        if IS_WINDOWS:
            return process_user()
        import pwd

        try:
            return pwd.getpwuid(os.geteuid()).pw_name
        except KeyError:  # containers run under ids without a name
            return str(os.geteuid())

    @cached_property
    def user_id(self) -> int:
        return os.geteuid()

    @cached_property
    def user_home(self) -> str:
        home = os.path.expanduser("~")
        return "/" if home == "~" else home  # neither HOME nor an entry for this id

    @cached_property
    def working_folder(self) -> str:
        return os.getcwd()

    @cached_property
    def install_root(self) -> str | None:
        """The clone or unpacked archive that this program runs from; None when pip installed it."""
        # An archive's libraries may be in the user's cache; its script passes its own folder.
        root = os.environ.get("PYALLUXIO_ROOT") or os.path.realpath(os.path.join(__file__, "../../../.."))
        return root if os.path.isfile(os.path.join(root, "bin/alluxio")) else None

    @cached_property
    def local_addresses(self) -> frozenset[str]:
        """The IP addresses that the machine's own name resolves to, and loopback."""
        return frozenset({"127.0.0.1", "::1", self.ip_address, *resolve(socket.gethostname())})

    def is_local(self, host: str) -> bool:
        """Return whether a host name or address is this machine, according to the resolver and the kernel."""
        return any(address in self.local_addresses or _is_assigned(address) for address in resolve(host))

    def has_interface_for(self, host: str) -> bool:
        """Like `is_local`, but only the kernel counts: a line in /etc/hosts may be outdated."""
        return any(map(_is_assigned, resolve(host)))

    def is_itself(self, host: str) -> bool:
        """Return whether a command for `host` runs on this machine, without ssh.

        All of 127.0.0.0/8 is this machine to the kernel; but 127.0.0.2 may be configured as something else, such as a
        tunnel to another machine.
        """
        if host.lower() in ("localhost", socket.gethostname().lower()):
            return True
        return any(
            address in self.local_addresses or (not address.startswith("127.") and _is_assigned(address))
            for address in resolve(host)
        )

    def same_host(self, one: str, other: str) -> bool:
        """Return whether two names have the same address."""
        return one.lower() == other.lower() or not resolve(one).isdisjoint(resolve(other))

    @cached_property
    def memory_folder(self) -> str | None:
        """A folder of memory that can hold blocks: a prepared /mnt/ramdisk, else one of ours in /dev/shm; or None."""
        if not IS_LINUX:
            return None
        for folder, writable in (("/mnt/ramdisk", "/mnt/ramdisk"), (f"/dev/shm/alluxio-{self.user_id}", "/dev/shm")):
            if os.access(writable, os.W_OK | os.X_OK) and _total_bytes(writable) >= _MEMORY_FOLDER_SIZE_MIN_BYTES:
                return folder
        return None

    def room_bytes(self, folder: str) -> int:
        """Capacity of a folder in bytes, including its current content, so that a restart finds the same value."""
        if IS_WINDOWS:
            return _SIZE_ON_WINDOWS_BYTES
        existing = _existing_parent(folder)
        figures = os.statvfs(existing)
        held_bytes = _held_bytes(folder) if existing == os.path.abspath(folder) else 0
        return figures.f_bavail * figures.f_frsize + held_bytes


def _canonical_name(host: str) -> str:
    try:
        return socket.getaddrinfo(host, None, type=socket.SOCK_STREAM, flags=socket.AI_CANONNAME)[0][3]
    except OSError:
        return ""


def resolve(host: str) -> frozenset[str]:
    """Return the addresses of a host; none if it is unknown. May block for seconds."""
    try:
        return frozenset(str(info[4][0]) for info in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM))
    except OSError:
        return frozenset()


def _is_assigned(address: str) -> bool:
    """Return whether the kernel has an address. Nothing is sent.

    With `ip_nonlocal_bind`, any address can be bound, so this asks for a route from the address to itself. IPv4 has
    none from a foreign source. IPv6 does not check the source, but chooses the destination as such if it is local.
    """
    is_ipv6 = ":" in address
    try:
        with socket.socket(socket.AF_INET6 if is_ipv6 else socket.AF_INET, socket.SOCK_DGRAM) as probe:
            if not is_ipv6:
                probe.bind((address, 0))
            probe.connect((address, 9))
            return not is_ipv6 or bool(probe.getsockname()[0] == probe.getpeername()[0])
    except OSError:
        return False


def _existing_parent(folder: str) -> str:
    path = os.path.abspath(folder)
    while not os.path.exists(path) and path != "/":
        path = os.path.dirname(path)
    return path


def _total_bytes(folder: str) -> int:
    figures = os.statvfs(folder)
    return figures.f_blocks * figures.f_frsize


def _held_bytes(folder: str) -> int:
    total = 0
    for parent, _, files in os.walk(folder):
        for name in files:
            try:
                total += os.stat(os.path.join(parent, name)).st_size
            except OSError:  # removed meanwhile
                continue
    return total
