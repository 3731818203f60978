"""Builds the Dockerfile with buildah on a base of Debian packages, without a registry."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
NAME, TAG = "localhost/pyalluxio", "built"
BUILD_TOOLS = ("buildah", "mmdebstrap")
BUILD_TIMEOUT_S = 1500


@dataclass(frozen=True, slots=True)
class Image:
    root: Path  # its files
    archive: Path
    health_check: list[str]


def why_not_buildable() -> str | None:
    missing = [name for name in BUILD_TOOLS if shutil.which(name) is None]
    return f"not installed: {', '.join(missing)}" if missing else None


@contextmanager
def built(folder: Path) -> Iterator[Image]:
    def buildah(*words: str | Path) -> str:
        storage = ["--root", folder / "storage", "--runroot", folder / "run", "--storage-driver", "vfs"]
        return _run(["buildah", *storage, *words], {"BUILDAH_ISOLATION": "chroot", "TMPDIR": str(folder)}).strip()

    name = f"{NAME}:{TAG}"
    try:
        make_base(folder / "base.tar")
        base = buildah("from", "scratch")
        buildah("add", "--quiet", base, folder / "base.tar", "/")
        buildah("commit", "--quiet", "--rm", base, "localhost/base")
        # Only Docker's format has a health check.
        options = ["--format", "docker", "--pull-never", "--build-arg", "BASE=localhost/base"]
        buildah("build", *options, "--tag", name, ROOT)
        settings = json.loads(buildah("inspect", "--type", "image", name))["Docker"]["config"]
        root = Path(buildah("mount", buildah("from", "--pull-never", name)))
        buildah("push", "--quiet", name, f"docker-archive:{folder}/image.tar:{name}")
        yield Image(root, folder / "image.tar", settings["Healthcheck"]["Test"][1:])
    finally:
        shutil.rmtree(folder, ignore_errors=True)  # some GB


def make_base(target: Path, *options: str) -> None:
    """Write a minimal Debian that reaches packages as this machine does: with its authorities and pip's settings."""
    hooks = ['mkdir -p "$1/usr/local/share/ca-certificates"']
    hooks += [f"upload {file} {file}" for file in Path("/usr/local/share/ca-certificates").glob("*.crt")]
    hooks += ["upload /etc/pip.conf /etc/pip.conf"] if Path("/etc/pip.conf").exists() else []
    # What the slim images of Debian leave out, too.
    slim = [f"--dpkgopt=path-exclude=/usr/share/{name}/*" for name in ("doc", "info", "locale", "man")]
    early = [f"--essential-hook={hook}" for hook in hooks]
    _run(["mmdebstrap", "--variant=minbase", *slim, *early, *options, "bookworm", target])


def _run(command: list[str | Path], more: dict[str, str] | None = None) -> str:
    environ = {**os.environ, **(more or {})}
    done = subprocess.run(command, env=environ, capture_output=True, text=True, timeout=BUILD_TIMEOUT_S, check=False)
    assert done.returncode == 0, f"{command}: {done.stdout[-3000:]}{done.stderr[-3000:]}"
    return done.stdout
