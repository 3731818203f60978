"""The images of the node, assembled in seconds from a kept layer of libraries and a new one with the checkout.

They have the Dockerfile's packages, folders and settings. Building the Dockerfile itself takes minutes after each
change of the source, so only test_image.py does that.
"""

from __future__ import annotations

import functools
import hashlib
import io
import json
import platform
import re
import shlex
import subprocess
import tarfile
import tempfile
import tomllib
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from pyalluxio import __version__
from tests.support.hosts.image import ROOT, make_base

KEPT = ROOT / ".peer/kubernetes/layers"
IMAGE = f"pyalluxio:{__version__}"  # the chart's default
PAUSE, PROVISIONER, REGISTRAR = "pause:test", "provisioner:test", "registrar:test"
PLACEHOLDER = "placeholder"

_DOCKERFILE = (ROOT / "Dockerfile").read_text().replace("\\\n", "")
_COMMAND = "#!/opt/alluxio/bin/python\nimport sys\nfrom pyalluxio.__main__ import main\nsys.exit(main())\n"
_OCI = "application/vnd.oci.image"


def declared(instruction: str) -> list[str]:
    """Return the arguments of an instruction in the Dockerfile's last stage."""
    return re.findall(rf"^{instruction} (.*)", _DOCKERFILE.rpartition("\nFROM ")[2], re.MULTILINE)


def health_check() -> list[str]:
    return json.loads(declared("HEALTHCHECK")[0].partition(" CMD ")[2])


def libraries() -> Path:
    """Return a root file system with Debian and the libraries. It is made once for the same inputs."""
    requirements = ROOT / "requirements/runtime.txt"
    packages = re.findall(r"--no-install-recommends ([^&\n]*)", _DOCKERFILE)[0].split()
    steps = [
        "python3 -m venv /opt/alluxio",
        "/opt/alluxio/bin/pip install --no-cache-dir --only-binary :all: --require-hashes --no-deps -r /tmp/needed",
        "/opt/alluxio/bin/pip uninstall -y pip setuptools",
        *declared("RUN"),
    ]
    folder = KEPT / hashlib.sha256(repr((packages, steps, requirements.read_text())).encode()).hexdigest()[:16]
    if not (folder / "root").exists():
        folder.mkdir(0o700, parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=folder) as scratch:
            layer = Path(scratch, "root")
            make_base(
                layer,
                f"--include={','.join(packages)},python3-venv",
                f"--customize-hook=upload {requirements} /tmp/needed",
                f'--customize-hook=chroot "$1" sh -c {shlex.quote(" && ".join(steps))}',
            )
            layer.rename(folder / "root")
    return folder / "root"


def write_archive(file: Path) -> None:
    """Write all images as one OCI archive. They share their layers, and differ in what they start.

    The first layer has only the file `PLACEHOLDER`. The node mounts `libraries()` over it, to save unpacking them.
    """
    placeholder = io.BytesIO()
    with tarfile.open(fileobj=placeholder, mode="w") as archive:
        _add(archive, PLACEHOLDER, b"")
    settings = {"Env": declared("ENV"), "User": declared("USER")[0], "WorkingDir": declared("WORKDIR")[0]}
    entrypoints = {
        IMAGE: json.loads(declared("ENTRYPOINT")[0]),
        PAUSE: ["sleep", "infinity"],
        PROVISIONER: ["tini", "--", "python", "/sidecars.py", "provisioner"],
        REGISTRAR: ["tini", "--", "python", "/sidecars.py", "registrar"],
    }
    with tarfile.open(file, "w") as archive:

        def blob(kind: str, content: bytes | Mapping[str, Any]) -> dict[str, Any]:
            data = content if isinstance(content, bytes) else json.dumps(content).encode()
            digest = hashlib.sha256(data).hexdigest()
            _add(archive, f"blobs/sha256/{digest}", data)
            return {"mediaType": f"{_OCI}.{kind}", "digest": f"sha256:{digest}", "size": len(data)}

        layers = [blob("layer.v1.tar", placeholder.getvalue()), blob("layer.v1.tar", _checkout())]
        common = {
            "os": "linux",
            "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()],
            "rootfs": {"type": "layers", "diff_ids": [layer["digest"] for layer in layers]},
        }
        manifests = []
        for name, entrypoint in entrypoints.items():
            config = blob("config.v1+json", {**common, "config": {**settings, "Entrypoint": entrypoint}})
            manifest = blob("manifest.v1+json", {"schemaVersion": 2, "config": config, "layers": layers})
            manifests.append({**manifest, "annotations": {"io.containerd.image.name": f"docker.io/library/{name}"}})
        _add(archive, "oci-layout", b'{"imageLayoutVersion": "1.0.0"}')
        _add(archive, "index.json", json.dumps({"schemaVersion": 2, "manifests": manifests}).encode())


@functools.cache
def _checkout() -> bytes:
    """Return the layer with what pip would install of this checkout, and with the sidecars."""
    package = ROOT / "src/pyalluxio"
    # With Debian's Python, as in the image. Nothing can be compiled on a read-only file system.
    subprocess.run(["/usr/bin/python3", "-m", "compileall", "-q", package], timeout=600, check=True)
    groups = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["entry-points"]
    points = "".join(
        f"[{group}]\n" + "".join(f"{name} = {target}\n" for name, target in named.items())
        for group, named in groups.items()
    )
    root = libraries()
    (site,) = (each.relative_to(root) for each in root.glob("opt/alluxio/lib/*/site-packages"))
    about = f"{site}/pyalluxio-{__version__}.dist-info"
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w", format=tarfile.GNU_FORMAT) as archive:
        archive.add(package, f"{site}/pyalluxio")
        archive.add(Path(__file__).with_name("sidecars.py"), "sidecars.py")
        _add(archive, "opt/alluxio/bin/alluxio", _COMMAND.encode())
        _add(archive, f"{about}/METADATA", f"Name: pyalluxio\nVersion: {__version__}\n".encode())
        _add(archive, f"{about}/entry_points.txt", points.encode())
    return layer.getvalue()


def _add(archive: tarfile.TarFile, name: str, data: bytes) -> None:
    entry = tarfile.TarInfo(name)
    entry.size, entry.mode = len(data), 0o755
    archive.addfile(entry, io.BytesIO(data))
