"""As much of Kubernetes' API server, on loopback, as helm needs to `lookup` objects while it renders a chart."""

from __future__ import annotations

import contextlib
import json
import threading
from collections.abc import Iterator, Mapping
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import urlsplit

_KINDS = {
    "v1": ("Secret", "ConfigMap", "Service", "Pod", "ServiceAccount", "PersistentVolume"),
    "apps/v1": ("StatefulSet", "Deployment", "DaemonSet"),
    "batch/v1": ("Job",),
    "policy/v1": ("PodDisruptionBudget",),
    "networking.k8s.io/v1": ("NetworkPolicy",),
    "storage.k8s.io/v1": ("StorageClass", "CSIDriver"),
    "rbac.authorization.k8s.io/v1": ("ClusterRole", "ClusterRoleBinding"),
}
_OF_THE_CLUSTER = ("PersistentVolume", *_KINDS["storage.k8s.io/v1"], *_KINDS["rbac.authorization.k8s.io/v1"])


def _group_path(version: str) -> str:
    return "/api/v1" if version == "v1" else f"/apis/{version}"


def _plural(kind: str) -> str:
    return kind.lower() + ("es" if kind.endswith("s") else "s")


_DISCOVERY: dict[str, Any] = {
    "/version": {"major": "1", "minor": "33", "gitVersion": "v1.33.0"},
    "/api": {"kind": "APIVersions", "versions": ["v1"]},
    "/apis": {
        "kind": "APIGroupList",
        "groups": [
            {"name": version.removesuffix("/v1"), "versions": [{"groupVersion": version, "version": "v1"}]}
            for version in _KINDS
            if version != "v1"
        ],
    },
    **{
        _group_path(version): {
            "kind": "APIResourceList",
            "groupVersion": version,
            "resources": [
                {"name": _plural(kind), "namespaced": kind not in _OF_THE_CLUSTER, "kind": kind} for kind in kinds
            ],
        }
        for version, kinds in _KINDS.items()
    },
}
_NOT_FOUND = {"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "NotFound", "code": 404}


@contextlib.contextmanager
def options_for(objects: Mapping[str, Any]) -> Iterator[tuple[str, ...]]:
    """Serve `objects`; yield the options with which `helm template` asks for them."""
    answers = dict(_DISCOVERY)
    for each in objects.values():
        kind, version, metadata = each["kind"], each["apiVersion"], each["metadata"]
        scope = "" if kind in _OF_THE_CLUSTER else f"/namespaces/{metadata['namespace']}"
        path = f"{_group_path(version)}{scope}/{_plural(kind)}"
        answers[f"{path}/{metadata['name']}"] = {**each, "metadata": {**metadata, "uid": f"uid-{metadata['name']}"}}
        answers.setdefault(path, {"kind": f"{kind}List", "apiVersion": version, "items": []})["items"].append(each)

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            answer = answers.get(urlsplit(self.path).path)
            self.send_response(404 if answer is None else 200)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(answer or _NOT_FOUND).encode())

        def log_message(self, *_: Any) -> None:
            """Keep the output of tests clean."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            address = f"--kube-apiserver=http://127.0.0.1:{server.server_port}"
            yield address, "--dry-run=server", "--disable-openapi-validation", "--is-upgrade"
        finally:
            server.shutdown()
