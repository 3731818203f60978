"""What the author of a volume may ask for. Mounts run as root on the node, so anything more would be root's."""

from __future__ import annotations

import json

import pytest

from pyalluxio.csi.node import TOKENS, token_of
from pyalluxio.csi.volume_options import folder_of, mount_options
from pyalluxio.errors import InvalidArgument, NotFound, Unauthenticated
from pyalluxio.fuse.kernel import options
from pyalluxio.wire.gen.csi_pb2 import VolumeCapability

JWT = "aGVhZA.Ym9keQ.c2ln"
OF_KUBELET = {TOKENS: json.dumps({"ours": {"token": JWT}, "other": {"token": "a.b.c"}})}


def capability(*flags: str, mode: str = "MULTI_NODE_MULTI_WRITER") -> VolumeCapability:
    return VolumeCapability(mount={"mount_flags": flags}, access_mode={"mode": mode})


@pytest.mark.parametrize(
    "flag",
    [
        "conf=/etc",
        "ro, log=/etc",
        "staging=/etc",
        "impersonate",
        "all_squash",
        "suid",
        "alluxio.master.hostname=elsewhere",
        "alluxio.security.token.file=token",
        "alluxio.user.ufs.fallback.enabled=true",
        "write_type=${alluxio.home}",
        "attr_timeout=soon",
        "ro=1",
        "logs=${alluxio.home}",
        "logs=*.log:",
        "logs=*.log,whole_appends",
    ],
)
def test_options_beyond_the_mount_are_refused(flag: str) -> None:
    with pytest.raises(InvalidArgument):
        mount_options(capability("noexec", flag))


def test_a_volume_can_name_its_logs() -> None:
    assert options.parse(mount_options(capability("logs=*.out:runs/*"))).logs == "*.out:runs/*"


def test_options_apply_but_cannot_undo_a_read_only_mode() -> None:
    wanted = options.parse(mount_options(capability("rw", "uid=1000,attr_timeout=600", mode="MULTI_NODE_READER_ONLY")))
    assert (wanted.uid, wanted.gid, wanted.attr_timeout, wanted.kernel_flags) == (1000, None, 600, {"ro"})
    assert not options.parse([*mount_options(capability()), "allow_other"]).kernel_checks_permissions
    assert options.parse([*mount_options(capability("default_permissions")), "allow_other"]).kernel_checks_permissions


def test_a_volume_is_no_block_device() -> None:
    with pytest.raises(InvalidArgument, match="Filesystem"):
        mount_options(VolumeCapability(block={}, access_mode={"mode": "SINGLE_NODE_WRITER"}))


@pytest.mark.parametrize("path", ["", "data", "alluxio://other:19998/a", "//other/a", "/a/../b", "/a?b", "/a\0", "-o"])
def test_a_path_cannot_name_another_cluster_or_folder(path: str) -> None:
    with pytest.raises(InvalidArgument):
        folder_of("/valid", {"path": path})


def test_the_folder_is_the_attribute_or_the_id() -> None:
    """A misspelt attribute must not mount another folder."""
    assert folder_of("/a", {"path": "/b/", "storage.kubernetes.io/csiProvisionerIdentity": "1"}) == "/b"
    assert (folder_of("/a", OF_KUBELET), folder_of("pv", {"path": "/"})) == ("/a", "/")
    with pytest.raises(InvalidArgument, match="alluxioPath"):
        folder_of("/a", {"alluxioPath": "/b"})
    with pytest.raises(NotFound, match="volumeAttributes"):
        folder_of("pv", {})


def test_which_token_a_pod_gets() -> None:
    """A Secret that is unusable must not silently give the pod another user."""
    assert token_of({}, OF_KUBELET, "ours") == token_of(OF_KUBELET, {}, "ours") == JWT
    assert token_of({"token": "\ufeffx.y.z\r\n", **OF_KUBELET}, {}, "ours") == "x.y.z"
    assert token_of({}, OF_KUBELET, "") == ""
    with pytest.raises(InvalidArgument, match='no entry "token"'):
        token_of({"Token": JWT}, OF_KUBELET, "ours")
    for secrets, audience in (({"token": ""}, "ours"), ({}, "third"), ({TOKENS: "[]"}, "ours")):
        with pytest.raises(Unauthenticated):
            token_of(secrets, OF_KUBELET, audience)
