"""`alluxio init copy-dir`: bring a folder of this host to all others."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Iterable, Sequence
from pathlib import Path

import click

from pyalluxio.cli.cluster import cluster_folder, process_hosts
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.conf import site_file, text_file
from pyalluxio.errors import InvalidArgument
from pyalluxio.processes.hosts import copying, host_files
from pyalluxio.processes.hosts.host_files import Host
from pyalluxio.processes.hosts.many_hosts import Job, ManyHosts, Result
from pyalluxio.processes.setup import private_files

PREPARE_TIMEOUT_S = 30.0
COPY_TIMEOUT_S = 1800.0


@click.command("copy-dir", context_settings=HELP_NAMES)
@click.argument("path", type=click.Path(path_type=Path))
@click.pass_obj
def copy_dir(invocation: Invocation, path: Path) -> None:
    """Copy a folder to the same place on all hosts of conf/masters and conf/workers.

    By rsync, or by tar where that is missing. Data of a single host is not copied: journal, metastore, blocks, logs,
    the keys of `init secure`, and in alluxio-site.properties the name of each master (alluxio.master.hostname). Nor
    are users' certificates and tokens. Files that exist only on the other hosts are left alone.

    \b
    Examples:
      alluxio init copy-dir /opt/alluxio
      alluxio init copy-dir conf
    """
    cluster_folder.require_by_hand(
        invocation, "copies no files: hosts get its settings by `alluxio join`", prepares=True
    )
    path = path.absolute()
    if not path.is_dir():
        raise InvalidArgument(f"{path} is not a folder on this host.")
    conf = invocation.configuration("master")
    masters = host_files.read(conf, "masters")
    hosts = [host for host in host_files.union(masters, host_files.read(conf, "workers")) if not host.is_local]
    if not hosts:
        process_hosts.report("conf/masters and conf/workers list no other host: nothing was copied.")
        return
    without = copying.excluded(path, copying.own_state(conf, invocation.configuration("worker")))
    for place in list(private_files.find(path, without)):
        process_hosts.report(f"Not copied: {path / place}, which has a private key or a token.")
        without.append(place)
    there = ManyHosts.of(conf, invocation.overrides)
    names = copying.own_names(conf, masters)
    site = copying.below(path, Path(site_file(conf) or "/")) if names else None
    if site is not None:
        without = [*without, site]

    prepared = there.run([_shell(host, copying.PREPARE, path) for host in hosts], PREPARE_TIMEOUT_S)
    copied = _copy(there, path, without, _well(prepared))
    results = [*prepared, *copied]
    if site is not None:
        results += there.run(list(_site_jobs(path / site, names, _well(copied))), PREPARE_TIMEOUT_S)
    failed = process_hosts.failures(results)
    if failed:
        raise process_hosts.hosts_failed(invocation, failed, there)
    process_hosts.report(f"[ OK ] Copied {path} to {len(hosts)} host{'' if len(hosts) == 1 else 's'}")


def _copy(there: ManyHosts, path: Path, without: Sequence[Path], prepared: Sequence[Result]) -> list[Result]:
    """Copy the folder to all prepared hosts, with rsync or tar."""
    by_rsync = [result.job.host for result in prepared if result.output.strip() and shutil.which("rsync")]
    by_tar = [result.job.host for result in prepared if result.job.host not in by_rsync]
    jobs = [
        Job(host, copying.rsync(path, host, without, there.options), name="rsync", runs_here=True) for host in by_rsync
    ]
    with tempfile.TemporaryDirectory() as folder:
        archive = Path(folder) / "archive.tar.gz"
        if by_tar:
            copying.pack(path, without, archive)
        jobs += [_shell(host, copying.UNPACK, path, stdin=archive, name="tar") for host in by_tar]
        return process_hosts.run(there, jobs, COPY_TIMEOUT_S)


def _site_jobs(site: Path, names: dict[str, str], copied: Iterable[Result]) -> Iterable[Job]:
    """Yield the job that writes the site file for each host, with the host's own name on masters."""
    text = text_file.for_editing(site.read_bytes(), str(site))
    mode = f"{site.stat().st_mode & 0o777:o}"
    for result in copied:
        host = result.job.host
        own = copying.renamed(text, names[host.name]) if host.name in names else text
        yield _shell(host, copying.REPLACE, site, mode, stdin=own.encode(errors="surrogateescape"), name="site file")


def _shell(host: Host, script: str, *words: object, stdin: bytes | Path = b"", name: str = "copy") -> Job:
    return Job(host, ("sh", "-c", script, "sh", *map(str, words)), stdin, name)


def _well(results: Iterable[Result]) -> list[Result]:
    return [result for result in results if not result.problem]
