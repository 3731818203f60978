"""Warns of the options of `up` and `join` that have had no effect on the cache, which runs now."""

from __future__ import annotations

from collections.abc import Sequence

from pyalluxio.cli.ignored_options import warn, warn_if_given
from pyalluxio.cli.invocation import Invocation
from pyalluxio.fuse.kernel import options
from pyalluxio.processes import local_cluster
from pyalluxio.processes.local.worker_shares import SIZE_MAX
from pyalluxio.processes.up import sizes
from pyalluxio.processes.up.host_cache import HostCache


def warn_of_void_options(cache: HostCache, invocation: Invocation, mount_options: Sequence[str]) -> None:
    """Compare the command line with what the processes of this host have got."""
    client = cache.client_configuration()
    if not cache.existing.workers:
        warn_if_given("--cache-size", "--workers", "--host", because="this host is only a client of the shared cache")
        invocation.warn_of_useless(client, invocation.given, is_for_client=True)
    elif sizes.QUOTA in invocation.given:
        warn_if_given("--cache-size", because=f"-D{sizes.QUOTA} takes precedence")
    _, properties = local_cluster.split_ports(invocation.given)  # the start has reported the ports that stay
    divided = {key for member in cache.existing.workers for key in cache.existing.share_of(member)}
    divided.discard(SIZE_MAX)
    processes = cache.processes() if properties else []
    for key, value in properties.items():
        roles = dict.fromkeys(each.role for each in processes if each.overrides.get(key, value) != value)
        if value and roles and key not in divided:
            warn(f"-D{key} has no effect on the {' and the '.join(roles)}: `up` or one of its options sets that.")
    # The command that mounts prints these as well, but `up` shows only its errors.
    for sentence in options.without_effect(mount_options):
        warn(sentence)
    invocation.warn_of_useless(client, options.properties_in(mount_options), is_for_client=True)
