"""Stand-ins for Kubernetes' two CSI sidecars, whose images need a registry. They run in the chart's pods."""

from __future__ import annotations

import argparse
import json
import os
import signal
import ssl
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import grpc

from pyalluxio.wire.gen import csi_pb2 as pb

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
PROVISIONED_BY = "pv.kubernetes.io/provisioned-by"
MODES = {"ReadWriteOnce": 1, "ReadWriteOncePod": 1, "ReadOnlyMany": 3, "ReadWriteMany": 5}
TIMEOUT_S = 120


def call(driver: grpc.Channel, method: str, request: Any) -> bytes:
    return driver.unary_unary(f"/csi.v1.{method}")(request.SerializeToString(), TIMEOUT_S, wait_for_ready=True)


def api(path: str, method: str = "GET", content: object = None) -> Any:
    """Call the API server with the rights that the chart gives the pod."""
    headers = {"Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}", "Content-Type": "application/json"}
    body = json.dumps(content).encode() if content else None
    url = f"https://{os.environ['KUBERNETES_SERVICE_HOST']}/{path}"
    context = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")
    request = urllib.request.Request(url, body, headers, method=method)
    with urllib.request.urlopen(request, timeout=TIMEOUT_S, context=context) as answer:
        return json.load(answer)


def register(name: str, path_on_node: str) -> None:
    """Tell the kubelet where the driver listens."""
    fields = enumerate(("CSIPlugin", name, path_on_node, "1.0.0"), 1)
    info = b"".join(bytes([number << 3 | 2, len(text)]) + text.encode() for number, text in fields)
    methods = {
        "GetInfo": grpc.unary_unary_rpc_method_handler(lambda *_: info),
        "NotifyRegistrationStatus": grpc.unary_unary_rpc_method_handler(lambda *_: b""),
    }
    service = grpc.method_handlers_generic_handler("pluginregistration.Registration", methods)
    server = grpc.server(ThreadPoolExecutor(1), [service])
    server.add_insecure_port(f"unix:///registration/{name}-reg.sock")
    server.start()
    server.wait_for_termination()


def provision(driver: grpc.Channel, name: str) -> None:
    """Create a volume for each new claim of the driver, and delete those that were released."""
    volumes = {each["metadata"]["name"]: each for each in api("api/v1/persistentvolumes")["items"]}
    for claim in api("api/v1/persistentvolumeclaims")["items"]:
        is_ours = claim["metadata"].get("annotations", {}).get("volume.kubernetes.io/storage-provisioner") == name
        if is_ours and f"pvc-{claim['metadata']['uid']}" not in volumes:
            create(driver, name, claim)
    for volume_name, volume in volumes.items():
        is_ours = volume["metadata"].get("annotations", {}).get(PROVISIONED_BY) == name
        spec = volume["spec"]
        if is_ours and volume["status"]["phase"] == "Released" and spec["persistentVolumeReclaimPolicy"] == "Delete":
            call(driver, "Controller/DeleteVolume", pb.DeleteVolumeRequest(volume_id=spec["csi"]["volumeHandle"]))
            api(f"api/v1/persistentvolumes/{volume_name}", "DELETE")


def create(driver: grpc.Channel, name: str, claim: Any) -> None:
    about, wanted = claim["metadata"], claim["spec"]
    kind = api(f"apis/storage.k8s.io/v1/storageclasses/{wanted['storageClassName']}")
    options = kind.get("mountOptions", [])
    of_claim = {f"csi.storage.k8s.io/pvc/{field}": about[field] for field in ("name", "namespace")}
    request = pb.CreateVolumeRequest(
        name=f"pvc-{about['uid']}",
        parameters=kind.get("parameters", {}) | of_claim,
        volume_capabilities=[
            {"mount": {"mount_flags": options}, "access_mode": {"mode": MODES[mode]}} for mode in wanted["accessModes"]
        ],
    )
    made = pb.CreateVolumeResponse.FromString(call(driver, "Controller/CreateVolume", request)).volume
    spec = {
        "accessModes": wanted["accessModes"],
        "capacity": wanted["resources"]["requests"],
        "claimRef": {field: about[field] for field in ("name", "namespace", "uid")},
        "csi": {"driver": name, "volumeHandle": made.volume_id},
        "mountOptions": options,
        "persistentVolumeReclaimPolicy": kind["reclaimPolicy"],
        "storageClassName": wanted["storageClassName"],
    }
    metadata = {"name": request.name, "annotations": {PROVISIONED_BY: name}}
    api("api/v1/persistentvolumes", "POST", {"metadata": metadata, "spec": spec})


def main() -> None:
    parser = argparse.ArgumentParser()
    for word in ("role", "--csi-address", "--kubelet-registration-path"):
        parser.add_argument(word)
    given, _ = parser.parse_known_args()
    driver = grpc.insecure_channel(f"unix://{given.csi_address}", [("grpc.max_reconnect_backoff_ms", 1000)])
    name = pb.PluginInfo.FromString(call(driver, "Identity/GetPluginInfo", pb.Empty())).name
    if given.role == "registrar":
        register(name, given.kubelet_registration_path)
    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda number, frame: stop.set())
    while not stop.wait(2):
        try:
            provision(driver, name)
        except (OSError, grpc.RpcError) as error:
            print(error, flush=True)


if __name__ == "__main__":
    main()
