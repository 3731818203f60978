"""Labels the running mounters as up to date before an upgrade. The arguments are a namespace and a DaemonSet.

No upgrade replaces a mounter, since its mounts would end. But Helm 4's `--wait` waits until every pod of a DaemonSet is
up to date, even with the strategy OnDelete. Kubernetes counts a pod as such if its labels have either the hash or the
generation of the template. So each pod gets the present hash, for an upgrade that leaves the template alone, and the
next generation, for one that changes it.
"""

import json
import os
import ssl
import sys
from http.client import HTTPException, HTTPSConnection
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
HASH = "controller-revision-hash"


def call(method: str, path: str, body: object = None) -> Any:
    """Return the API server's answer, or None if the object does not exist."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(ACCOUNT / "ca.crt")
    host, port = os.environ["KUBERNETES_SERVICE_HOST"], int(os.environ["KUBERNETES_SERVICE_PORT"])
    token = (ACCOUNT / "token").read_text()
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/merge-patch+json"}
    connection = HTTPSConnection(host, port, timeout=30, context=context)
    try:
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        reply = connection.getresponse()
        if reply.status not in (200, 404):
            raise HTTPException(f"{method} {path}: {reply.status} {reply.reason}")
        return json.load(reply) if reply.status == 200 else None
    finally:
        connection.close()


def label_pods(namespace: str, name: str) -> None:
    apps, pods = f"/apis/apps/v1/namespaces/{namespace}", f"/api/v1/namespaces/{namespace}/pods"
    daemon_set = call("GET", f"{apps}/daemonsets/{name}")
    if daemon_set is None:
        return
    selector = daemon_set["spec"]["selector"]["matchLabels"]
    query = urlencode({"labelSelector": ",".join(f"{key}={value}" for key, value in selector.items())})
    revision = max(call("GET", f"{apps}/controllerrevisions?{query}")["items"], key=lambda each: each["revision"])
    generation = int(daemon_set["metadata"]["annotations"]["deprecated.daemonset.template.generation"])
    labels = {HASH: revision["metadata"]["labels"][HASH], "pod-template-generation": str(generation + 1)}
    for pod in call("GET", f"{pods}?{query}")["items"]:
        call("PATCH", f"{pods}/{pod['metadata']['name']}", {"metadata": {"labels": labels}})


if __name__ == "__main__":
    try:
        label_pods(*sys.argv[1:])
    except (OSError, HTTPException, KeyError, ValueError) as error:
        # Only the wait depends on the labels, so this must not block an upgrade or a rollback.
        print(f"Warning: the mounters were not labelled as up to date ({error!r}). With Helm 4, use --wait=legacy.")
