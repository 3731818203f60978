"""The five ways to install a cluster, on test hosts, in front of a shared folder, and with no setting that a way lacks.

A container of Compose or of the chart is a test host that runs its command with its variables and files.
"""

from __future__ import annotations

import base64
import shlex
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from tests.peer import helm
from tests.support.hosts.network import HOME, UID
from tests.support.hosts.users import Site
from tests.support.waiting import wait_until

FOLDER = "/mnt/ufs/data"
START_S = 180


class Installation(NamedTuple):
    """A running cluster.

    hosts       the first one has a master
    variables   with which a program finds the cluster
    path        of FOLDER in the cluster
    pages       their address on the first host
    """

    hosts: Sequence[str]
    variables: str
    path: str
    pages: str


def by_up(site: Site) -> Installation:
    site.run("h1", f"alluxio up {FOLDER} --cache-size 100MB")
    return _local(site, f"{HOME}/.local/state/pyalluxio/up", "/data")


def by_quickstart(site: Site) -> Installation:
    site.run("h1", "alluxio quickstart --dir local")
    site.run("h1", f"export ALLUXIO_CONF_DIR=local/conf; alluxio fs mount /data {FOLDER}")
    return _local(site, f"{HOME}/local", "/data")


def _local(site: Site, folder: str, path: str) -> Installation:
    variables = f"ALLUXIO_CONF_DIR={folder}/conf"
    program = "import json, sys; print(json.load(sys.stdin)['webPort'])"
    port = site.run("h1", f'{variables} alluxio info report | python -c "{program}"').strip()
    return Installation(["h1"], variables, path, f"127.0.0.1:{port}")


def by_guide(site: Site) -> Installation:
    """`test_guide.py` types all of it, on six hosts."""
    lines = f"alluxio.master.hostname=h1 alluxio.master.mount.table.root.ufs={FOLDER} alluxio.worker.ramdisk.size=100MB"
    variables = f"ALLUXIO_HOME={HOME}"
    site.run("h1", f"mkdir conf && printf '%s\\n' {lines} > conf/alluxio-site.properties")
    for words in ("init format --yes", "process start master", "process start worker", "process start proxy"):
        site.run("h1", f"{variables} alluxio {words}")
    return Installation(["h1"], variables, "", "h1:19999")


def by_compose(site: Site) -> Installation:
    services = helm.compose_services()
    del services["worker2"]
    for name in services:
        site.host(name).open_ports()
    for name, service in services.items():
        entry = service.get("entrypoint") or ["tini", "--", "alluxio"]
        _start_container(site, name, service["environment"], [[*entry[2:], *service["command"]]])
    variables = _exported(services["worker1"]["environment"])
    return _in_containers(site, Installation(list(services), variables, "/data", "127.0.0.1:19999"))


def by_chart(site: Site, more: Mapping[str, Any] | None = None, worker_count: int = 1) -> Installation:
    """The values are those that the chart asks for, the least numbers of pods, and folders that a test host has.

    more          further values
    worker_count  in its one pod for workers
    """
    values = {
        "properties": {helm.ROOT_UFS: FOLDER},
        "mounts": [{"name": "shared", "path": "/mnt/ufs"}],
        "journal": {"folder": f"{HOME}/journal"},
        "master": {"count": 1},
        "worker": {"count": 1},
        "proxy": {"enabled": True, "keysSecret": "keys"},
    }
    objects, roles = helm.render(helm.merged(values, more or {})), ["master", "worker", "proxy"]
    for role in roles:
        site.host(role).open_ports()
    for role in roles:
        site.name_everywhere(role, f"alluxio-{role}-0.alluxio-{role}.{helm.NAMESPACE}.svc.cluster.local")
    site.host("proxy").run_as_root(f"install -d -o {UID} /etc/alluxio-keys")
    site.run("proxy", "umask 077; echo 'team its-own-secret alluxio' > /etc/alluxio-keys/keys")
    for role in roles:
        host = site.host(role)
        host.run_as_root(f"install -d -o {UID} /etc/alluxio /etc/alluxio-kept")
        for name, text in objects[f"Secret/alluxio-{role}"]["data"].items():
            (host.root / "etc/alluxio" / name).write_bytes(base64.b64decode(text))
        kind = "Deployment" if role == "proxy" else "StatefulSet"
        pod = objects[f"{kind}/alluxio-{role}"]["spec"]["template"]["spec"]
        given = {each["name"]: each["value"] for each in pod["containers"][0]["env"] if "value" in each}
        environment = {name: value.replace("$(POD_NAME)", f"alluxio-{role}-0") for name, value in given.items()}
        # The first start reads the Secret itself, since it comes before the copy of that.
        steps = sorted(pod["initContainers"], key=lambda each: "command" not in each) + pod["containers"]
        _start_container(site, role, environment, [each.get("command") or ["alluxio", *each["args"]] for each in steps])
    master = f"alluxio-master-0.alluxio-master.{helm.NAMESPACE}.svc.cluster.local"
    variables = f"ALLUXIO_MASTER_RPC_ADDRESSES={master}:19998"
    return _in_containers(site, Installation(roles, variables, "", f"{master}:19999"), worker_count)


def _exported(environment: Mapping[str, str]) -> str:
    return " ".join(f"{name}={shlex.quote(value)}" for name, value in environment.items())


def _start_container(site: Site, name: str, environment: Mapping[str, str], commands: Sequence[Sequence[str]]) -> None:
    script = shlex.quote(" && ".join(map(shlex.join, commands)))
    variables = f"ALLUXIO_HOME={HOME} {_exported(environment)}"
    site.run(name, f"mkdir -p .local/state; {variables} setsid sh -c {script} > .local/state/container.out 2>&1 &")


def _in_containers(site: Site, cluster: Installation, worker_count: int = 1) -> Installation:
    def is_ready() -> bool:
        report = site.host(cluster.hosts[0]).run(f"{site.profile}{cluster.variables} alluxio info report").stdout
        return f'"liveWorkers": {worker_count}' in report and ":39999" in site.run("proxy", "ss -ltn")

    wait_until(is_ready, START_S, "the containers")
    return cluster


WAYS: dict[str, Callable[[Site], Installation]] = {
    "up": by_up,
    "quickstart": by_quickstart,
    "guide": by_guide,
    "compose": by_compose,
    "chart": by_chart,
}
