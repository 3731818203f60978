"""The Node service: it checks the kubelet's requests, chooses the pod's token, and leaves the rest to the mounter.

It has no state, no privilege to mount, and no connection to the cluster. Each pod gets a mount of its own, since a
mount has one user; so volumes are not staged.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

import grpc

from pyalluxio.csi.server import Call, Services, capabilities, constant
from pyalluxio.csi.volume_options import folder_of, mount_options, require
from pyalluxio.errors import InvalidArgument, Status, Unauthenticated, Unavailable, from_status
from pyalluxio.wire.auth.credentials import check_form
from pyalluxio.wire.gen import csi_pb2 as pb

MOUNTER = "pyalluxio.csi.Mounter"
# The kubelet waits two minutes.
MOUNTER_TIMEOUT_S = 110.0
TOKENS = "csi.storage.k8s.io/serviceAccount.tokens"


class Node:
    """audience  of the service account's token that the cluster accepts; "" if it accepts none"""

    def __init__(self, node_id: str, mounter_socket: str, audience: str) -> None:
        self._node_id = node_id
        self._mounter_socket = mounter_socket
        self._audience = audience

    def services(self) -> Services:
        return {
            "csi.v1.Node": {
                "NodeGetCapabilities": capabilities(),
                "NodeGetInfo": constant(pb.NodeInfo(node_id=self._node_id)),
                "NodePublishVolume": Call(pb.NodePublishVolumeRequest, self.publish),
                "NodeUnpublishVolume": Call(pb.NodeUnpublishVolumeRequest, self.unpublish),
            }
        }

    async def publish(self, request: pb.NodePublishVolumeRequest) -> pb.Empty:
        """Mount a volume for a pod. The kubelet repeats this while the pod runs, with the current token."""
        has_capability = request.HasField("volume_capability")
        require(volume_id=request.volume_id, target_path=request.target_path, volume_capability=has_capability)
        mount = pb.MountRequest(
            target=request.target_path,
            path=folder_of(request.volume_id, request.volume_context),
            options=mount_options(request.volume_capability, read_only=request.readonly),
            token=token_of(request.secrets, request.volume_context, self._audience),
        )
        return await self._call_mounter("Mount", mount)

    async def unpublish(self, request: pb.NodeUnpublishVolumeRequest) -> pb.Empty:
        require(volume_id=request.volume_id, target_path=request.target_path)
        return await self._call_mounter("Unmount", pb.UnmountRequest(target=request.target_path))

    async def _call_mounter(self, name: str, request: Any) -> pb.Empty:
        # A channel of its own: a kept one would wait for its next attempt after the mounter's restart.
        options = [("grpc.use_local_subchannel_pool", 1)]
        async with grpc.aio.insecure_channel(f"unix:{self._mounter_socket}", options=options) as channel:
            try:
                await channel.unary_unary(f"/{MOUNTER}/{name}")(request.SerializeToString(), timeout=MOUNTER_TIMEOUT_S)
            except grpc.aio.AioRpcError as error:
                if error.code() is grpc.StatusCode.UNAVAILABLE:  # the mounter itself never answers with that
                    raise Unavailable(
                        f"No mounter answers at {self._mounter_socket}. Check the mounter's pod on {self._node_id}."
                    ) from None
                raise from_status(Status(error.code().value[0]), error.details() or "") from None
        return pb.Empty()


def token_of(secrets: Mapping[str, str], attributes: Mapping[str, str], audience: str) -> str:
    """Return the token in the volume's Secret, else that of the pod's service account; "" if there is neither.

    Raises:   InvalidArgument, Unauthenticated: one is meant but unusable. The pod must not get another user instead.
    """
    if secrets.keys() - {TOKENS}:
        if "token" not in secrets:
            raise InvalidArgument('The Secret in nodePublishSecretRef has no entry "token". Add it.')
        token = secrets["token"].removeprefix("\ufeff").strip()
    elif audience:
        try:
            # Newer kubelets can send the tokens among the secrets.
            token = str(json.loads(secrets.get(TOKENS) or attributes[TOKENS])[audience]["token"])
        except (KeyError, TypeError, ValueError):
            raise Unauthenticated(
                f"The kubelet has sent no token for the audience {audience}. Add it to the CSIDriver's tokenRequests."
            ) from None
    else:
        return ""
    check_form(token)
    return token
