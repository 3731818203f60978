"""Runs the rendered Helm chart on test pods, in place of Kubernetes' controllers and the kubelet.

Commands, variables, volumes, users, host names, probes and hooks all come from the manifests. Differences: a container
that ends fails the test unless that restarts it, probes are asked when the test waits for them, and the test decides
when a pod is replaced.
"""

from __future__ import annotations

import base64
import http.client
import os
import re
import shutil
import ssl
import threading
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from tests.peer import helm
from tests.peer.helm import NAMESPACE, Manifest
from tests.support.hosts.pods import NODE_ADDRESS, TIMEOUT_S, Container, Launch, Node, Pod
from tests.support.waiting import wait_until

DOMAIN = f"{NAMESPACE}.svc.cluster.local"
SEARCH = (DOMAIN, "svc.cluster.local", "cluster.local")
# What a platform such as OpenShift chooses for pods that name no user.
ASSIGNED_ID = 1_000_680_000


class HookFailed(Exception):
    """An upgrade was stopped before it changed anything; the text is the hook's output."""


class Release:
    """One installation of the chart. `secrets` are those that the user has made, by name.

    The entries of `secrets["kubernetes"]` are the files of projected volumes: `ca.crt`, and tokens by their audience.
    """

    def __init__(self, node: Node, values: Mapping[str, Any], secrets: Mapping[str, Mapping[str, str]]) -> None:
        self.node, self.values, self.secrets = node, values, secrets
        self.objects = helm.render(values)
        self.pods: dict[str, ChartPod] = {}

    def __getitem__(self, name: str) -> ChartPod:
        return self.pods[name]

    def wanted(self, role: str = "") -> dict[str, Manifest]:
        """Return the StatefulSet or Deployment of each pod that should run, by the pod's name."""
        return {
            f"{each['metadata']['name']}-{number}": each
            for each in self.objects.values()
            if each["kind"] in ("StatefulSet", "Deployment") and each["metadata"]["name"].endswith(role)
            for number in range(each["spec"]["replicas"])
        }

    def scale(self) -> None:
        """Create the pods that are missing, and delete those that are too many."""
        for name in self.pods.keys() - self.wanted().keys():
            self.pods.pop(name).delete()
        for name, owner in self.wanted().items():
            if name not in self.pods:
                is_ordered = owner["kind"] == "StatefulSet" and owner["spec"].get("podManagementPolicy") != "Parallel"
                pod = self.create(name)
                if is_ordered:
                    pod.wait_until_ready()

    def create(self, name: str) -> ChartPod:
        owner = self.wanted()[name]["spec"]
        pod = self.pods[name] = ChartPod(self, name, owner["template"], owner)
        return pod

    def wait_until_ready(self, role: str = "") -> None:
        for name in self.wanted(role):
            self.pods[name].wait_until_ready()

    def upgrade(self, changes: Mapping[str, Any]) -> None:
        """Run the hooks, then apply changed values and scale; `roll` replaces the pods. Raises HookFailed."""
        values = helm.merged(self.values, changes)
        objects = helm.render(values, self.objects if "secure" in values else None)
        self.run_hooks("pre-upgrade", objects)
        self.values, self.objects = values, objects
        self.scale()

    def roll(self, role: str) -> list[str]:
        """Replace the outdated pods of a role one by one, the highest number first; return their names."""
        replaced = []
        for name, owner in reversed(self.wanted(role).items()):
            if self.pods[name].template != owner["spec"]["template"]:
                self.pods[name].delete()
                self.create(name)
                replaced.append(name)
            self.pods[name].wait_until_ready()
            # In place of the probe's first delay, which is there to outlast the name server's cache.
            probe = owner["spec"]["template"]["spec"]["containers"][0].get("readinessProbe", {})
            assert probe.get("initialDelaySeconds", 0) >= self.node.names.delay_s
            wait_until(self.node.names.is_current, what="the new address")
        return replaced

    def run_hooks(self, event: str, objects: Mapping[str, Manifest]) -> str:
        """Run the hooks of an event to their end; return their output. Raises HookFailed."""
        output = ""
        for each in objects.values():
            if event in each["metadata"].get("annotations", {}).get("helm.sh/hook", "").split(","):
                pod = ChartPod(self, each["metadata"]["name"], each["spec"].get("template", each))
                exit_code = pod.wait_until_ended()
                pod.kill()
                if exit_code:
                    raise HookFailed(pod.output())
                output += pod.output()
        return output

    def client(self, name: str, *command: str) -> ChartPod:
        """Start a pod of a user, which has only the chart's ConfigMap for clients."""
        mounts = [{"name": "client", "mountPath": "/etc/alluxio"}, {"name": "home", "mountPath": "/var/lib/alluxio"}]
        spec: Manifest = {
            "containers": [{"name": name, "command": list(command), "volumeMounts": mounts}],
            "volumes": [{"name": "client", "configMap": {"name": "alluxio-client"}}, {"name": "home", "emptyDir": {}}],
        }
        if "kubernetes" in self.secrets:
            token = {"serviceAccountToken": {"audience": f"alluxio.{NAMESPACE}", "path": "token"}}
            spec["volumes"].append({"name": "token", "projected": {"sources": [token]}})
            mounts.append({"name": "token", "mountPath": "/etc/alluxio-token"})
        return ChartPod(self, name, {"metadata": {}, "spec": spec})

    def claim(self, name: str) -> Path:
        return self.node.folder / "claims" / name

    def lose_volume(self, claim: str) -> None:
        shutil.rmtree(self.claim(claim))

    def alluxio(self, words: str, at: str = "alluxio-master-0") -> str:
        """Return the output of a command in a pod, as with `kubectl exec`."""
        done = self.pods[at].main.run("alluxio", *words.split())
        assert done.returncode == 0, done.stdout
        return done.stdout

    def leader(self) -> ChartPod:
        masters = [self.pods[name] for name in self.wanted("master")]
        found: list[ChartPod] = []

        def leads() -> bool:
            found[:] = [pod for pod in masters if pod.get("/leader")[0] == 200]
            return bool(found)

        wait_until(leads, TIMEOUT_S, "a leader")
        return found[0]


class ChartPod:
    """A pod from a template; its containers are started one after the other in the background."""

    def __init__(self, release: Release, name: str, template: Manifest, owner: Manifest | None = None) -> None:
        self.name, self.template = name, template
        self._release, self._spec = release, template["spec"]
        service_name = (owner or {}).get("serviceName")
        self._service = release.objects[f"Service/{service_name}"]["spec"] if service_name else None
        self.pod: Pod = release.node.add(name, f"{service_name}.{DOMAIN}" if service_name else "", SEARCH)
        (self._main,) = self._spec["containers"]
        self._user = self._ids()
        self._volumes = {volume["name"]: self._volume(volume) for volume in self._spec["volumes"]}
        for claim in (owner or {}).get("volumeClaimTemplates", ()):
            self._volumes[claim["metadata"]["name"]] = self._claim(f"{claim['metadata']['name']}-{name}"), False
        self._is_killed = False
        self._lock = threading.Lock()
        self._publish(is_ready=False)
        self._starter = threading.Thread(target=self._start_containers, name=name, daemon=True)
        self._starter.start()

    @property
    def main(self) -> Container:
        return self.pod.containers[self._main["name"]]

    def output(self) -> str:
        return "".join(container.output() for container in list(self.pod.containers.values()))

    def wait_for_output(self, text: str) -> None:
        def has_printed() -> bool:
            has_ended = self._has_ended()
            is_there = text in self.output()
            assert is_there or not has_ended, f"{self.name}: {self.output()}"
            return is_there

        wait_until(has_printed, TIMEOUT_S, f"{text!r} from {self.name}")

    def _has_ended(self) -> bool:
        return not self._starter.is_alive() and list(self.pod.containers.values())[-1].process.poll() is not None

    def wait_until_ready(self) -> None:
        def is_ready() -> bool:
            if self._starter.is_alive():
                return False
            assert not self._has_ended(), f"{self.name}: {self.output()}"
            return all(self.passes(probe) for probe in ("readinessProbe", "startupProbe", "livenessProbe"))

        wait_until(is_ready, TIMEOUT_S, f"the readiness of {self.name}")
        self._publish(is_ready=True)

    def wait_until_ended(self) -> int:
        """Return the exit code of the last container that was started."""
        self._starter.join(TIMEOUT_S)
        return list(self.pod.containers.values())[-1].process.wait(TIMEOUT_S)

    def restart(self) -> None:
        """Start the main container again after it has ended; init containers are not repeated."""
        self.pod.start(self._main["name"], self._launch(self._main))

    def passes(self, probe: str) -> bool:
        how = self._main.get(probe)
        if how is None:
            return True
        if "exec" in how:
            return self.main.run(*how["exec"]["command"]).returncode == 0
        return 200 <= self.get(how["httpGet"]["path"], how["httpGet"]["port"], how["httpGet"]["scheme"])[0] < 400

    def get(self, path: str, port: str = "web", scheme: str = "HTTP") -> tuple[int, str]:
        """Return status and text of a page as the kubelet sees it; 0 without an answer."""
        number = next(each["containerPort"] for each in self._main["ports"] if each["name"] == port)

        def ask() -> tuple[int, str]:
            connection = http.client.HTTPConnection(self.pod.address, number, 5)
            if scheme == "HTTPS":
                unverified = ssl.create_default_context()
                unverified.check_hostname, unverified.verify_mode = False, ssl.CERT_NONE
                connection = http.client.HTTPSConnection(self.pod.address, number, timeout=5, context=unverified)
            try:
                connection.request("GET", path)
                answer = connection.getresponse()
                return answer.status, answer.read().decode()
            except (OSError, http.client.HTTPException) as error:
                return 0, str(error)
            finally:
                connection.close()

        return (0, "killed") if self._is_killed else self._release.node.call(ask)

    def delete(self) -> None:
        """Stop the pod in order: its hook, then SIGTERM, within the grace period. Both must succeed."""
        ends_s = time.monotonic() + self._spec.get("terminationGracePeriodSeconds", 30)
        if hook := self._main.get("lifecycle", {}).get("preStop"):
            done = self.main.run(*hook["exec"]["command"], timeout_s=ends_s - time.monotonic())
            assert done.returncode == 0, done.stdout
        assert self.main.terminate(ends_s - time.monotonic()) == 0, self.output()
        self.kill()

    def kill(self, *, with_node: bool = False) -> None:
        """End the pod at once. With its node, peers get no sign of that."""
        if with_node:
            self.pod.unplug()
        with self._lock:
            self._is_killed = True
        self.pod.kill()
        self._release.node.names.publish(self.pod.full_name, None)

    def _publish(self, *, is_ready: bool) -> None:
        service = self._service
        if service is None or service.get("clusterIP") != "None":
            return
        is_selected = service["selector"].items() <= self.template["metadata"]["labels"].items()
        if is_selected and (is_ready or service.get("publishNotReadyAddresses")):
            self._release.node.names.publish(self.pod.full_name, self.pod.address)

    def _start_containers(self) -> None:
        for spec in (*self._spec.get("initContainers", ()), self._main):
            with self._lock:
                if self._is_killed:
                    return
                container = self.pod.start(spec["name"], self._launch(spec))
            if spec is not self._main and container.process.wait():
                return

    def _ids(self) -> list[int]:
        context = self._spec.get("securityContext")
        if context is None:
            return list(self._release.node.image.user)
        return [
            context.get("runAsUser", ASSIGNED_ID),
            context.get("runAsGroup", 0),
            context.get("fsGroup", ASSIGNED_ID),
        ]

    def _launch(self, spec: Manifest) -> Launch:
        environ: dict[str, str] = {}
        for source in spec.get("envFrom", ()):
            environ |= self._release.secrets[source["secretRef"]["name"]]
        fields = {"metadata.name": self.name, "status.hostIP": NODE_ADDRESS}
        for each in spec.get("env", ()):
            is_text = "value" in each
            value = _expanded(each["value"], environ) if is_text else fields[each["valueFrom"]["fieldRef"]["fieldPath"]]
            environ[each["name"]] = value
        words = [*spec.get("command", self._release.node.image.entrypoint), *spec.get("args", ())]
        volumes = {}
        for mount in spec["volumeMounts"]:
            folder, is_read_only = self._volumes[mount["name"]]
            volumes[mount["mountPath"]] = folder, is_read_only or mount.get("readOnly", False)
        return Launch([_expanded(word, environ) for word in words], environ, self._user, volumes)

    def _volume(self, volume: Manifest) -> tuple[Path, bool]:
        """Return the folder of a volume, and whether it is read-only."""
        if "persistentVolumeClaim" in volume:
            return self._claim(volume["persistentVolumeClaim"]["claimName"]), False
        folder = self.pod.folder / "volumes" / volume["name"]
        folder.mkdir(parents=True)
        if "emptyDir" in volume:
            folder.chmod(0o777)
            if volume["emptyDir"].get("medium") == "Memory":
                self.pod.in_memory(folder, int(volume["emptyDir"]["sizeLimit"].removesuffix("Mi")) << 20)
            return folder, False
        # The kubelet's layout: links into a folder that it replaces as a whole.
        (folder / "..data").mkdir()
        for name, text in self._files(volume).items():
            file = folder / "..data" / name
            file.write_text(text)
            file.chmod(volume.get("secret", volume.get("projected", {})).get("defaultMode", 0o644))
            os.chown(file, 0, self._user[-1])
            (folder / name).symlink_to(f"..data/{name}")
        return folder, True

    def _files(self, volume: Manifest) -> Mapping[str, str]:
        objects = self._release.objects
        if "configMap" in volume:
            return dict(objects[f"ConfigMap/{volume['configMap']['name']}"]["data"])
        if "projected" in volume:
            given, files = self._release.secrets["kubernetes"], {}
            for source in volume["projected"]["sources"]:
                if token := source.get("serviceAccountToken"):
                    files[token["path"]] = given[token.get("audience", "api")]
                else:
                    assert source["configMap"]["name"] == "kube-root-ca.crt"
                    files["ca.crt"] = given["ca.crt"]
            return files
        name = volume["secret"]["secretName"]
        if name in self._release.secrets:
            return self._release.secrets[name]
        return {key: base64.b64decode(text).decode() for key, text in objects[f"Secret/{name}"]["data"].items()}

    def _claim(self, name: str) -> Path:
        """Return the folder of a claim; a new one is like a new disk, which belongs to root and to fsGroup."""
        folder = self._release.claim(name)
        if not folder.exists():
            (folder / "lost+found").mkdir(0o700, parents=True)
            os.chown(folder, 0, self._user[-1])
            folder.chmod(0o2775)
        return folder


def _expanded(text: str, environ: Mapping[str, str]) -> str:
    """Replace $(NAME) by a variable that is defined, and $$ by $."""
    return re.sub(r"\$\$|\$\((\w+)\)", lambda found: environ.get(found[1], found[0]) if found[1] else "$", text)
