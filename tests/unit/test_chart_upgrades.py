"""What the Helm chart does in upgrades and uninstalls, as far as its templates show it."""

from __future__ import annotations

import copy
import runpy
import socket
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from tests.peer import helm
from tests.peer.helm import Manifest, Refused
from tests.support.chart import SECURE_CSI

pytestmark = [helm.needs("helm")]

VALUES = helm.merged(SECURE_CSI, {"secure": {"enabled": False}})
OWNERS = {"master": "StatefulSet", "worker": "StatefulSet", "proxy": "Deployment", "csi-controller": "Deployment"}


@pytest.fixture(scope="module")
def installed() -> dict[str, Manifest]:
    return helm.render(VALUES)


@pytest.fixture(scope="module")
def upgraded(installed: dict[str, Manifest]) -> dict[str, Manifest]:
    return helm.render(helm.merged(VALUES, {"logging": {"level": "DEBUG"}}), installed)


def pod_of(owner: Manifest) -> Manifest:
    return dict(owner["spec"]["template"]["spec"])


@pytest.mark.parametrize("role", OWNERS)
def test_the_check_sees_what_the_new_pods_will_see(upgraded: dict[str, Manifest], role: str) -> None:
    """With the old file it would pass a wrong property, and without a variable or a volume refuse a right one."""
    secret, job = upgraded[f"Secret/alluxio-check-{role}"], upgraded[f"Job/alluxio-check-{role}"]
    assert secret["data"] == upgraded[f"Secret/alluxio-{role}"]["data"]
    assert [each["metadata"]["annotations"]["helm.sh/hook-weight"] for each in (secret, job)] == ["-2", "-1"]
    assert {each["metadata"]["ownerReferences"][0]["uid"] for each in (secret, job)} == {"uid-alluxio-client"}
    volumes = {each["name"]: each for each in pod_of(job)["volumes"]}
    assert volumes["configuration"]["secret"]["secretName"] == secret["metadata"]["name"]
    assert "hostPath" not in str(volumes), "a running worker has that folder"
    check, real = pod_of(job)["containers"][0], pod_of(upgraded[f"{OWNERS[role]}/alluxio-{role}"])["containers"][0]
    assert {mount["name"] for mount in check["volumeMounts"]} == set(volumes)
    assert check["volumeMounts"] == [mount for mount in real["volumeMounts"] if mount["name"] != "socket"]
    assert (check.get("env", [])[1:], check.get("envFrom")) == (real["env"][1:], real.get("envFrom"))


def test_the_hooks_match_the_schemas_of_kubernetes(upgraded: dict[str, Manifest]) -> None:
    import kubernetes_validate as schemas  # slow to import

    hooks = [each for name, each in upgraded.items() if name.endswith(("check-worker", "keep-mounters"))]
    assert len(hooks) == 6 and all(schemas.validate(each, "1.33", strict=True) for each in hooks)


@pytest.mark.parametrize("role", [*OWNERS, "csi-mounter"])
def test_a_pod_copies_its_configuration_only_once(installed: dict[str, Manifest], role: str, tmp_path: Path) -> None:
    """Init containers may run again when the Secret has a wrong property. Its credentials must not reach a disk."""
    pod = pod_of(installed[f"{OWNERS.get(role, 'DaemonSet')}/alluxio-{role}"])
    assert {"name": "kept", "emptyDir": {"medium": "Memory"}} in pod["volumes"]
    command = [word.replace("/etc/", f"{tmp_path}/") for word in pod["initContainers"][-1]["command"]]
    (folder,) = (each["value"] for each in pod["containers"][0]["env"] if each["name"] == "ALLUXIO_CONF_DIR")
    latest, kept = tmp_path / "alluxio", tmp_path / Path(folder).name
    latest.mkdir()
    kept.mkdir()
    names = installed[f"Secret/alluxio-{role}"]["data"]
    for text in ("first", "second"):
        for name in names:
            (latest / name).write_text(text)
        subprocess.run(command, check=True, timeout=helm.TIMEOUT_S)
    assert {file.name: file.read_text() for file in kept.iterdir()} == dict.fromkeys(names, "first")


def test_changes_that_kubernetes_forbids_are_refused_with_their_steps(installed: dict[str, Manifest]) -> None:
    """Kubernetes would refuse these objects, too, but take all others."""
    changes = {
        "csi": {"driverName": "other", "storageClass": {"reclaimPolicy": "Retain", "parameters": {"parent": "/v"}}},
        "journal": {"size": "20Gi"},
        "tieredstore": {"levels": VALUES["tieredstore"]["levels"][:1]},
    }
    with pytest.raises(Refused) as refusal:
        helm.render(helm.merged(VALUES, changes), installed)
    journal, tiers, policy, parameters, driver = str(refusal.value).split("\n- ")[1:]
    assert "to journal (21474836480 bytes, fast" in journal and "statefulset alluxio-master --cascade=orphan" in journal
    assert "to none" in tiers and "statefulset alluxio-worker --cascade=orphan" in tiers
    assert "is Retain, but was Delete" in policy and "kubectl patch pv" in policy
    assert all("kubectl delete storageclass alluxio" in each for each in (policy, parameters))
    assert "have the driver cache.example.com" in driver


@pytest.mark.parametrize(("given", "stored"), [("10240Mi", "10Gi"), ("1.1Gi", "1181116006400m")])
def test_another_spelling_of_a_size_is_not_a_change(installed: dict[str, Manifest], given: str, stored: str) -> None:
    masters = copy.deepcopy(installed["StatefulSet/alluxio-master"])
    masters["spec"]["volumeClaimTemplates"][0]["spec"]["resources"]["requests"]["storage"] = stored
    assert "Job/alluxio-check-master" in helm.render(helm.merged(VALUES, {"journal": {"size": given}}), {"": masters})


def test_another_name_does_not_replace_the_cluster(installed: dict[str, Manifest]) -> None:
    with pytest.raises(Refused, match="by an empty one. Set fullnameOverride to alluxio."):
        helm.render({**VALUES, "fullnameOverride": "other"}, installed)


def test_only_the_start_of_secure_mode_closes_the_folders_of_claims(installed: dict[str, Manifest]) -> None:
    """They have the mode 777. Static volumes and those of other drivers keep their permissions."""
    driver, existing = VALUES["csi"]["driverName"], dict(installed)
    for name, creator in (("claimed", driver), ("foreign", "other"), ("static", None)):
        about = {"name": name} | ({"annotations": {"pv.kubernetes.io/provisioned-by": creator}} if creator else {})
        spec = {"csi": {"driver": creator or driver, "volumeHandle": f"/{name}"}}
        existing[name] = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": about, "spec": spec}
    secure = helm.render(SECURE_CSI, existing)
    assert pod_of(secure["Job/alluxio-close-volumes"])["containers"][0]["args"] == ["/claimed"]
    for values in (SECURE_CSI, VALUES):
        assert "Job/alluxio-close-volumes" not in helm.render(values, existing | secure)


@pytest.mark.parametrize(
    ("workers", "failing", "outcome"),
    [
        pytest.param("ready", "", "persisted", id="a running release"),
        pytest.param("ready", "job", "refused", id="a file cannot be persisted"),
        pytest.param("ready", "info job", "refused", id="the masters are down"),
        pytest.param("restarted", "info job", "refused", id="a worker with blocks waits for them"),
        pytest.param("crashed", "info job", "refused", id="a worker does not answer"),
        pytest.param("pending", "job", "refused", id="the masters know of files whose workers are away"),
        pytest.param("new", "info job", "skipped", id="the masters have never started"),
        pytest.param("pending", "info job", "skipped", id="no pod has been scheduled"),
        pytest.param("unresolved", "info job", "refused", id="no name server"),
        pytest.param("denied", "info job", "refused", id="a name server outside the cluster"),
    ],
)
def test_an_uninstall_persists_all_files_unless_no_worker_has_any(
    installed: dict[str, Manifest], workers: str, failing: str, outcome: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A refusal must keep the only copy of a file, but not a failed installation, which 0.3 could uninstall."""
    job = installed["Job/alluxio-uninstall"]
    assert job["metadata"]["annotations"]["helm.sh/hook"] == "pre-delete"
    (container,) = pod_of(job)["containers"]
    kubernetes, service, url = container["args"]
    assert (service.partition(".")[0], url) == ("alluxio-worker", "http://{}:30000/health/ready")
    errors = {
        "pending": {f"{service}.": socket.EAI_NONAME},
        "unresolved": {f"{service}.": socket.EAI_AGAIN},
        "denied": dict.fromkeys((f"{service}.", f"{kubernetes}."), socket.EAI_NONAME),
    }.get(workers, {})
    commands, resolve_numbers = [], socket.getaddrinfo

    class Worker(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            if workers != "crashed":
                self.send_response(200 if workers == "ready" else 503)
                self.end_headers()
                self.wfile.write(b'{"isNew": true}' if workers == "new" else b"{}")

    def resolve(name: str, *rest: int) -> object:
        if name in errors:
            raise socket.gaierror(errors[name], "")
        return resolve_numbers("127.0.0.1", *rest)

    def call(words: list[str]) -> int:
        commands.append(" ".join(words))
        return int(words[1] in failing.split())

    exec(container["command"][-1], script := {"__name__": "hook"})
    with HTTPServer(("127.0.0.1", 0), Worker) as worker:
        threading.Thread(target=worker.serve_forever, args=[0.01], daemon=True).start()
        monkeypatch.setattr(socket, "getaddrinfo", resolve)
        monkeypatch.setattr(subprocess, "call", call)
        code = script["prepare"](kubernetes, service, url.replace("30000", str(worker.server_port)))
        worker.shutdown()
    assert code == (outcome == "refused")
    assert ("alluxio job submit --type persist --src /" in commands) == (outcome != "skipped")


@pytest.mark.parametrize("value", ["secure", "csi"])
def test_an_upgrade_that_forgets_a_value_turns_neither_secure_mode_nor_volumes_off(value: str) -> None:
    """Helm drops an earlier `--set`. The servers would trust every caller, or all mounts would end."""
    existing, forgotten = helm.render(SECURE_CSI), copy.deepcopy(SECURE_CSI)
    del forgotten[value]["enabled"]
    with pytest.raises(Refused, match=f"{value}.enabled is not set, but the release has"):
        helm.render(forgotten, existing)
    assert helm.render(helm.merged(SECURE_CSI, {value: {"enabled": False}}), existing)
    assert helm.render(forgotten, helm.render(forgotten))


DELETED = dict.fromkeys(("masters.", "workers."), socket.EAI_NONAME)


@pytest.mark.parametrize(
    ("errors", "is_drained"),
    [
        pytest.param([DELETED], False, id="uninstalled"),
        pytest.param([{"masters.": socket.EAI_NONAME}], True, id="the only master is being replaced"),
        pytest.param([dict.fromkeys(DELETED, socket.EAI_AGAIN)], True, id="no name server"),
        pytest.param([{**DELETED, "kubernetes.": socket.EAI_NONAME}], True, id="a name server outside the cluster"),
        pytest.param([DELETED, DELETED, {}], True, id="some answers are wrong"),
    ],
)
def test_only_an_uninstall_cuts_a_drain_short(
    errors: list[dict[str, int]], is_drained: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A worker that gives up during an outage loses the files that only it has. The `errors` take turns."""
    asked, finish = [], tmp_path / "finish"

    def resolve(name: str, _: None) -> None:
        asked.append(name)
        if (turn := asked.count("masters.")) == 20:
            finish.touch()
        if number := errors[turn % len(errors)].get(name):
            raise socket.gaierror(number, "")

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    drain = runpy.run_path(str(helm.CHART / "files/drain_worker.py"))["drain"]
    command = ["sh", "-c", f"for _ in $(seq 300); do [ -e {finish} ] && exit 7; sleep 0.1; done; exit 1"]
    assert drain("kubernetes", ["masters", "workers"], command, 0.01) == (7 if is_drained else 0)
