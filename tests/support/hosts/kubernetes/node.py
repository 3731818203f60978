"""The running node, and what tests do with its pods. It ends with the test's process, even if that is killed."""

from __future__ import annotations

import builtins
import ctypes
import fcntl
import http.client
import json
import os
import re
import shlex
import shutil
import socket
import ssl
import subprocess
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import Any, ClassVar, TypeVar

from tests.peer import helm
from tests.peer.helm import NAMESPACE, ROOT, Manifest
from tests.support.certificates import Authority
from tests.support.hosts.kubernetes import images
from tests.support.hosts.kubernetes.names import NameServer
from tests.support.hosts.network import children_of
from tests.support.waiting import wait_until

Result = TypeVar("Result")

PROGRAMS = ROOT / ".peer/kubernetes"
NAME, ADDRESS, API_ADDRESS = "node", "10.78.0.1", "10.79.0.1"
TIMEOUT_S = 300.0
_HERE = Path(__file__).parent
_CLONE_NEWNET = 0x40000000
_GROUPS = {
    **dict.fromkeys(("statefulsets", "deployments", "daemonsets"), "apis/apps"),
    **dict.fromkeys(("storageclasses", "csidrivers", "csinodes"), "apis/storage.k8s.io"),
    "jobs": "apis/batch",
    "poddisruptionbudgets": "apis/policy",
}
_OF_CLUSTER = ("nodes", "namespaces", "persistentvolumes", "storageclasses", "csidrivers", "csinodes")


class Failed(AssertionError):
    """A command has ended with an error; the text has its output."""


def why_impossible() -> str | None:
    """Return why this machine cannot run the node, or None. In CI, a missing program fails the tests instead."""
    if os.geteuid() != 0 or not Path("/sys/fs/cgroup/memory/tasks").exists():
        return "the Kubernetes node needs root and cgroup v1"
    if os.environ.get("CI") or ((PROGRAMS / ".complete").exists() and shutil.which("mmdebstrap")):
        return None
    return "install mmdebstrap, and run `sh tests/peer/fetch_kubernetes.sh .peer/kubernetes`"


@contextmanager
def running(folder: Path) -> Iterator[Node]:
    """Yield a new node that is ready for pods. Only its logs stay in the folder."""
    assert Node.current is None, "a node runs already, probably that of a module's fixture"
    with ExitStack() as stack:
        # One at a time on a machine: each counts all its cores and memory as its own.
        fcntl.flock(stack.enter_context((PROGRAMS / ".complete").open()), fcntl.LOCK_EX)
        node = Node.current = Node(folder)
        try:
            node.start(stack)
            yield node
        except BaseException:
            print(node.report())
            raise
        finally:
            Node.current = None


class Node:
    """Pods are given by their names in the namespace `NAMESPACE`, and kinds of objects in the plural."""

    current: ClassVar[Node | None] = None

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    # Start and end

    def start(self, stack: ExitStack) -> None:
        """Start everything, and leave it to `stack` to end it."""
        libraries = images.libraries()
        (self.folder / "output").mkdir(parents=True)
        self._write_credentials()
        stack.callback(shutil.rmtree, self.folder / "lib", ignore_errors=True)
        keeper = self._boot(stack)
        self._threads = stack.enter_context(ThreadPoolExecutor(4, initializer=self._enter_network))
        images.write_archive(self.folder / "lib/images.tar")
        self.import_images(self.folder / "lib/images.tar")
        (found,) = self.run("find", "/var/lib/containerd", "-name", images.PLACEHOLDER).split()
        self.run("mount", "--bind", "-o", "ro", libraries, Path(found).parent)
        eventually(self._has_api, "the API server")
        keeper.stdin.write(b"\n")

        bound = self.call(lambda: socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
        bound.bind((ADDRESS, 53))
        self.names = NameServer(bound, lambda: self._api("/apis/discovery.k8s.io/v1/endpointslices")["items"])
        stack.callback(self.names.close)
        has_ended = threading.Event()
        self._threads.submit(self._keep_logs_until, has_ended)
        stack.callback(has_ended.set)
        self.create("namespaces", {"metadata": {"name": NAMESPACE}})
        eventually(lambda: self.get("serviceaccounts", "default"), "the controllers")
        eventually(lambda: any(not each["spec"].get("taints") for each in self.list("nodes")), "the node")

    def _write_credentials(self) -> None:
        authority = Authority(self.folder)
        service = "kubernetes.default.svc"
        authority.issue("api", ADDRESS, API_ADDRESS, service, f"{service}.cluster.local")
        authority.issue("tokens")
        admin = authority.issue("admin", organization="system:masters")
        kubelet = authority.issue(f"system:node:{NAME}", file="kubelet", organization="system:nodes")
        cluster = {"server": f"https://{ADDRESS}", "certificate-authority": str(authority.file)}
        for files in (admin, kubelet):
            user = {"client-certificate": str(files.certificate), "client-key": str(files.key)}
            config = {
                "clusters": [{"name": NAME, "cluster": cluster}],
                "users": [{"name": NAME, "user": user}],
                "contexts": [{"name": NAME, "context": {"cluster": NAME, "user": NAME, "namespace": NAMESPACE}}],
                "current-context": NAME,
            }
            files.key.with_suffix(".conf").write_text(json.dumps(config))
        self._tls = ssl.create_default_context(cafile=authority.file)
        self._tls.load_cert_chain(admin.certificate, admin.key)

    def _boot(self, stack: ExitStack) -> subprocess.Popen[bytes]:
        """Start process 1, and write the script `enter`, which runs a command beside it."""
        environ = {
            "PATH": f"{PROGRAMS}/bin:{Path(helm.program('helm')).parent}:/usr/sbin:/usr/bin",
            "HOME": "/run",
            "TMPDIR": "/run",
            "KUBECONFIG": str(self.folder / "admin.conf"),
            "CONTAINERD_NAMESPACE": "k8s.io",
        }
        given = {"NAME": NAME, "ADDRESS": ADDRESS, "API_ADDRESS": API_ADDRESS, "PAUSE": images.PAUSE}
        with (self.folder / "boot.log").open("w") as log:
            keeper = subprocess.Popen(
                ["sh", _HERE / "confine.sh", "sh", _HERE / "boot.sh"],
                bufsize=0,
                cwd=self.folder,
                env={**environ, **given, "PROGRAMS": str(PROGRAMS)},
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=log,
                start_new_session=True,  # it has to clean up after a signal to the tests' process group
            )
        stack.callback(keeper.communicate, timeout=TIMEOUT_S)
        wait_until(lambda: keeper.poll() or (self.folder / "log/etcd.log").exists(), TIMEOUT_S, "the node's start")
        assert keeper.poll() is None, "the node did not start"
        (unshare,) = children_of(keeper.pid)
        (self.pid,) = children_of(unshare)
        variables = shlex.join(f"{name}={value}" for name, value in environ.items())
        enter = self.folder / "enter"
        enter.write_text(f'#!/bin/sh\nexec env -i {variables} nsenter -t {self.pid} -m -n -p -u -i "$@"\n')
        enter.chmod(0o755)
        stack.callback(enter.unlink)  # another process may get that id
        return keeper

    def _enter_network(self) -> None:
        with Path(f"/proc/{self.pid}/ns/net").open() as namespace:
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), _CLONE_NEWNET):
                raise OSError(ctypes.get_errno(), "setns")

    def _has_api(self) -> bool:
        with suppress(OSError):
            return self._ask(ADDRESS, 443, self._tls, "GET", "/readyz")[0] == 200
        return False

    # Commands and objects

    def call(self, function: Callable[[], Result]) -> Result:
        """Call a function on a thread whose new sockets are in the node's network."""
        return self._threads.submit(function).result(TIMEOUT_S)

    def run(self, *command: str | Path, stdin: str = "", timeout_s: float = TIMEOUT_S) -> str:
        """Return the standard output of a command on the node. Raises Failed."""
        words = [self.folder / "enter", "timeout", "--verbose", "--kill-after=5", str(timeout_s), *command]
        done = subprocess.run(words, input=stdin, capture_output=True, text=True, timeout=timeout_s + 30, check=False)
        if done.returncode:
            raise Failed(done.stdout + done.stderr)
        return done.stdout

    def kubectl(self, *words: str, stdin: str = "", timeout_s: float = TIMEOUT_S) -> str:
        return self.run("kubectl", *words, stdin=stdin, timeout_s=timeout_s)

    def helm(self, *words: str | Path, stdin: str = "") -> str:
        return self.run("helm", *words, stdin=stdin, timeout_s=3 * TIMEOUT_S)  # it has shorter limits of its own

    def import_images(self, archive: Path) -> None:
        self.run("ctr", "--connect-timeout=2m", "images", "import", archive)

    def apply(self, *manifests: Manifest) -> None:
        self.kubectl("apply", "-f", "-", stdin="\n".join(map(json.dumps, manifests)))

    def create(self, kind: str, manifest: Manifest) -> None:
        assert self._api(f"{_path(kind)}?fieldValidation=Strict", "POST", manifest), kind

    def get(self, kind: str, name: str) -> Manifest | None:
        return self._api(f"{_path(kind)}/{name}")

    def list(self, kind: str) -> builtins.list[Manifest]:
        return self._api(_path(kind))["items"]

    def _api(self, path: str, method: str = "GET", content: Manifest | None = None) -> Any:
        """Return the answer of the API server, None for "not found". kubectl costs a hundred times as much."""
        body, headers = content and json.dumps(content), {"Content-Type": "application/json"}
        status, text = self._ask(ADDRESS, 443, self._tls, method, path, body, headers)
        assert status < 300 or status == 404, text
        return None if status == 404 else json.loads(text)

    def _ask(self, host: str, port: int, tls: ssl.SSLContext | None, *request: Any) -> tuple[int, str]:
        link = http.client.HTTPConnection(host, port, 30)
        if tls:
            link = http.client.HTTPSConnection(host, port, timeout=30, context=tls)
        with closing(link):
            self.call(link.connect)
            link.request(*request)
            answer = link.getresponse()
            return answer.status, answer.read().decode()

    # Pods

    def exec(self, pod: str, *command: str, container: str = "", timeout_s: float = TIMEOUT_S) -> str:
        return self.kubectl("exec", "--quiet", f"--container={container}", pod, "--", *command, timeout_s=timeout_s)

    def sh(self, pod: str, script: str, container: str = "") -> str:
        return self.exec(pod, "sh", "-ec", script, container=container)

    def page(self, pod: str, port: int, path: str, *, has_tls: bool = False) -> tuple[int, str]:
        """Return status and text of a page as the kubelet sees it; 0 without an answer."""
        unverified = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        unverified.check_hostname, unverified.verify_mode = False, ssl.CERT_NONE
        try:
            return self._ask(self.status(pod)["podIP"], port, unverified if has_tls else None, "GET", path)
        except (KeyError, OSError, http.client.HTTPException) as error:
            return 0, repr(error)

    def status(self, pod: str) -> Manifest:
        return (self.get("pods", pod) or {}).get("status", {})

    def uid(self, pod: str) -> str | None:
        """Return what tells a pod from its successors."""
        return (self.get("pods", pod) or {}).get("metadata", {}).get("uid")

    def restarts(self, pod: str) -> int:
        return sum(each["restartCount"] for each in self._containers(pod))

    def _containers(self, pod: str) -> builtins.list[Manifest]:
        status = self.status(pod)
        return [*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())]

    def is_ready(self, pod: str) -> bool:
        found = self.get("pods", pod)
        if found is None or "deletionTimestamp" in found["metadata"]:
            return False
        return ("Ready", "True") in [(each["type"], each["status"]) for each in found["status"].get("conditions", ())]

    def wait_until_ready(self, *pods: str) -> None:
        eventually(lambda: all(map(self.is_ready, pods)), f"the readiness of {pods}")

    def wait_until_ended(self, pod: str) -> int:
        """Return the exit code of a pod that is not restarted."""
        eventually(lambda: self.status(pod).get("phase") in ("Succeeded", "Failed"), f"the end of {pod}")
        return self._containers(pod)[-1]["state"]["terminated"]["exitCode"]

    def wait_for_output(self, pod: str, text: str) -> None:
        """Wait until the present pod of this name has printed a text."""
        eventually(lambda: text in self.logs(pod, uid=self.uid(pod) or "none"), f"{text!r} from {pod}")

    def delete(self, *pods: str) -> None:
        """Stop pods in order, and wait until they are gone. Their successors may be there already."""
        deleted = filter(None, [self._api(f"{_path('pods')}/{pod}", "DELETE") for pod in pods])
        old = {each["metadata"]["name"]: each["metadata"]["uid"] for each in deleted}
        eventually(lambda: all(self.uid(pod) != uid for pod, uid in old.items()), f"the end of {pods}")

    @contextmanager
    def cordoned(self) -> Iterator[None]:
        """Keep new pods pending, but for those that the test schedules."""
        self.kubectl("cordon", NAME)
        try:
            yield
        finally:
            self.kubectl("uncordon", NAME)

    def schedule(self, pod: str) -> None:
        eventually(lambda: self.uid(pod), f"the creation of {pod}")
        self.create("bindings", {"metadata": {"name": pod}, "target": {"name": NAME}})

    def crash(self, pod: str) -> None:
        """Kill the containers of a pod, and wait until the kubelet has noticed. It restarts them in the same pod."""
        old = self._running(pod)
        assert old, f"{pod} runs no container"
        self._kill(old)
        eventually(lambda: not old & self._running(pod), f"the crash of {pod}")

    def kill(self, *pods: str, with_node: bool = False) -> None:
        """Lose pods at once, without hooks and SIGTERM. With their node, peers get no sign of that."""
        for pod in pods if with_node else ():
            number = self.exec(pod, "cat", "/sys/class/net/eth0/iflink").strip()
            (port,) = re.findall(rf"^{number}: (\w+)@", self.run("ip", "link"), re.MULTILINE)
            self.run("ip", "link", "set", port, "nomaster")
        self._kill({each for pod in pods for each in self._running(pod)})
        for pod in pods:
            self._api(f"{_path('pods')}/{pod}", "DELETE", {"gracePeriodSeconds": 0})

    def _running(self, pod: str) -> set[str]:
        return {each["containerID"].split("/")[-1] for each in self._containers(pod) if "running" in each["state"]}

    def _kill(self, containers: set[str]) -> None:
        # In one step, by the node's own cgroups. A process may have ended meanwhile.
        lists = " ".join(f"$(find /sys/fs/cgroup/pids -path '*/{each}/cgroup.procs')" for each in containers)
        self.run("sh", "-c", f"kill -KILL $(cat {lists}) || true")

    # What has happened

    def logs(self, pod: str, container: str = "", uid: str = "") -> str:
        """Return the output of all pods that have had this name, with that of containers that were restarted."""
        return "".join(map(_output, self._log_files(f"*_{pod}_{uid or '*'}_{container or '*'}_*.log")))

    def events(self) -> str:
        return "".join(
            f"{each['lastTimestamp']} {each['involvedObject']['name']}: {each['reason']}: {each.get('message')}\n"
            for each in sorted(self.list("events"), key=lambda each: int(each["metadata"]["resourceVersion"]))
            if each["reason"] not in ("Pulled", "Created", "Scheduled", "SuccessfulCreate")
        )

    def report(self) -> str:
        """Return what explains a failure: objects, events, and the end of each log."""
        own = [*self.folder.glob("boot.log"), *self.folder.glob("log/*.log")]
        parts = {str(file): file.read_text(errors="replace")[-800:] for file in own}
        parts |= {str(file): _output(file)[-2500:] for file in self._log_files("*")}
        with suppress(OSError, Failed):  # the node may not have started
            parts["objects"] = self.kubectl("get", "pods,pvc,pdb", "-o", "wide", timeout_s=30)
            parts["events"] = self.events()[-8000:]
        return "".join(f"--- {name}\n{text}" for name, text in parts.items() if text)

    def _keep_logs_until(self, has_ended: threading.Event) -> None:
        while not has_ended.wait(0.5):
            self._keep_logs()

    def _keep_logs(self) -> None:
        """Link each container's log into `output`, because the kubelet deletes it with the pod."""
        with suppress(FileNotFoundError):
            for file in self.folder.glob("log/pods/*/*/*.log"):
                with suppress(FileExistsError):
                    os.link(file, self.folder / "output" / "_".join(file.parts[-3:]))

    def _log_files(self, pattern: str) -> builtins.list[Path]:
        self._keep_logs()
        return sorted(self.folder.glob(f"output/{pattern}"), key=lambda file: file.stat().st_mtime)


def eventually(condition: Callable[[], object], what: str) -> None:
    """Wait for a condition, and look seldom enough to leave the processors to the node."""
    wait_until(condition, TIMEOUT_S, what, pause_min_s=0.5)


def _path(kind: str) -> str:
    return f"/{_GROUPS.get(kind, 'api')}/v1{'' if kind in _OF_CLUSTER else f'/namespaces/{NAMESPACE}'}/{kind}"


def _output(log: Path) -> str:
    """Return a container's log without the time and the stream that begin each line."""
    return re.sub(r"^\S+ std\w+ [FP] ", "", log.read_text(errors="replace"), flags=re.MULTILINE)
