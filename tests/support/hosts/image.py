"""The image that test containers start from: built from the Dockerfile, or this checkout with its settings."""

from __future__ import annotations

import compileall
import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
SYSTEM = ("bin", "lib", "lib64", "sbin", "usr")
BUILD_TOOLS = ("buildah", "mmdebstrap")
BUILD_TIMEOUT_S = 1500


@dataclass(frozen=True, slots=True)
class Image:
    """A root file system and its settings.

    folders  by their path in the container; mounted read-only
    etc      copied for each container
    """

    folders: dict[str, Path]
    etc: Path
    entrypoint: list[str]
    environ: dict[str, str]
    user: tuple[int, int]
    health_check: list[str]
    working_folder: str


def of_checkout(folder: Path) -> Image:
    """Return this machine's programs and the tests' Python, with the settings that the Dockerfile declares."""
    text = (ROOT / "Dockerfile").read_text().rpartition("\nFROM ")[2]

    def declared(instruction: str) -> list[str]:
        return re.findall(rf"^{instruction} (.*)", text, re.MULTILINE)

    # Nothing can be compiled on a read-only file system.
    compileall.compile_dir(ROOT / "src", quiet=2)
    programs, etc = folder / "programs", folder / "etc"
    for made in (programs, etc):
        made.mkdir(parents=True)
    for name, words in {"python": "", "alluxio": " -P -m pyalluxio"}.items():
        (programs / name).write_text(f'#!/bin/sh\nexec {sys.executable}{words} "$@"\n')
        (programs / name).chmod(0o755)
    (etc / "passwd").write_text("root:x:0:0::/root:/bin/sh\nalluxio:x:1000:1000::/var/lib/alluxio:/bin/sh\n")
    (etc / "group").write_text("root:x:0:\nalluxio:x:1000:\n")
    (etc / "nsswitch.conf").write_text("hosts: files dns\n")
    (etc / "alluxio").mkdir()
    # The client for buckets does not start without authorities, even for plain HTTP.
    (etc / "ssl/certs").mkdir(parents=True)
    shutil.copy("/etc/ssl/certs/ca-certificates.crt", etc / "ssl/certs")
    own = (Path(sys.base_prefix), Path(sys.prefix), ROOT / "src")
    folders = {**_system(Path("/")), **{str(path): path for path in own}, "/opt/alluxio/bin": programs}
    uid, gid = declared("USER")[0].split(":")
    return Image(
        folders,
        etc,
        json.loads(declared("ENTRYPOINT")[0]),
        dict(line.split("=", 1) for line in declared("ENV")),
        (int(uid), int(gid)),
        json.loads(declared("HEALTHCHECK")[0].partition(" CMD ")[2]),
        declared("WORKDIR")[0],
    )


def why_not_buildable() -> str | None:
    missing = [name for name in BUILD_TOOLS if shutil.which(name) is None]
    return f"not installed: {', '.join(missing)}" if missing else None


@contextmanager
def built(folder: Path) -> Iterator[tuple[Image, Path]]:
    """Build the Dockerfile on a base of Debian packages, without a registry; yield the image and its root folder."""

    def buildah(*words: str | Path) -> str:
        storage = ["--root", folder / "storage", "--runroot", folder / "run", "--storage-driver", "vfs"]
        return _run(["buildah", *storage, *words], {"BUILDAH_ISOLATION": "chroot", "TMPDIR": str(folder)}).strip()

    try:
        make_base(folder / "base.tar")
        base = buildah("from", "scratch")
        buildah("add", "--quiet", base, folder / "base.tar", "/")
        buildah("commit", "--quiet", "--rm", base, "localhost/base")
        # Only Docker's format has a health check.
        options = ["--format", "docker", "--pull-never", "--build-arg", "BASE=localhost/base"]
        buildah("build", *options, "--tag", "localhost/pyalluxio", ROOT)
        settings = json.loads(buildah("inspect", "--type", "image", "localhost/pyalluxio"))["Docker"]["config"]
        root = Path(buildah("mount", buildah("from", "--pull-never", "localhost/pyalluxio")))
        uid, gid = settings["User"].split(":")
        image = Image(
            {**_system(root), "/opt": root / "opt"},
            root / "etc",
            settings["Entrypoint"],
            dict(line.split("=", 1) for line in settings["Env"]),
            (int(uid), int(gid)),
            settings["Healthcheck"]["Test"][1:],
            settings["WorkingDir"],
        )
        yield image, root
    finally:
        shutil.rmtree(folder, ignore_errors=True)  # some GB


def make_base(archive: Path, *options: str) -> None:
    """Write a minimal Debian that reaches packages as this machine does: with its authorities and pip's settings."""
    hooks = ['mkdir -p "$1/usr/local/share/ca-certificates"']
    hooks += [f"upload {file} {file}" for file in Path("/usr/local/share/ca-certificates").glob("*.crt")]
    hooks += ["upload /etc/pip.conf /etc/pip.conf"] if Path("/etc/pip.conf").exists() else []
    # What the slim images of Debian leave out, too.
    slim = [f"--dpkgopt=path-exclude=/usr/share/{name}/*" for name in ("doc", "info", "locale", "man")]
    early = [f"--essential-hook={hook}" for hook in hooks]
    _run(["mmdebstrap", "--variant=minbase", *slim, *early, *options, "bookworm", archive])


def _run(command: list[str | Path], more: dict[str, str] | None = None) -> str:
    environ = {**os.environ, **(more or {})}
    done = subprocess.run(command, env=environ, capture_output=True, text=True, timeout=BUILD_TIMEOUT_S, check=False)
    assert done.returncode == 0, f"{command}: {done.stdout[-3000:]}{done.stderr[-3000:]}"
    return done.stdout


def _system(root: Path) -> dict[str, Path]:
    return {f"/{name}": root / name for name in SYSTEM if (root / name).exists()}
