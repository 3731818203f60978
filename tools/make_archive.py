"""Make `dist/pyalluxio-VERSION-linux-ARCH.tar.gz`: the program with all its libraries, for hosts without a network.

    make_archive.py [--python 3.12 ...] [--machine aarch64] [--out DIR]

Run it with the Python of a clone's environment; tools/make-archive.sh does, and creates that first if necessary. pip
fetches the libraries as wheels for each Python, whichever Python or processor this host has, so nothing is compiled.
Versions and hashes are those of the lock files. The downloads stay in `dist/wheels` and are reused until these change.
"""

from __future__ import annotations

import argparse
import hashlib
import os
import platform
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
from concurrent.futures import ThreadPoolExecutor
from io import BytesIO
from pathlib import Path

import lock_files
from pip._vendor.packaging.requirements import Requirement

ROOT = Path(__file__).resolve().parents[1]
PYTHONS = ("3.11", "3.12", "3.13", "3.14")
# The newest glibc that a host must have (Debian 10, RHEL 8); pip selects the wheel for the newest allowed one.
GLIBC_MINOR_MAX = 28
GLIBC_OF_NAMED = {"manylinux1": 5, "manylinux2010": 12, "manylinux2014": 17}

# The files packed beside the wheels. `conf` by name: a developer's own settings must not leave this host.
FOLDERS = ("bin", "deploy", "docs")
FILES = (
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "LICENSE",
    "NOTICE",
    "README.md",
    "SECURITY.md",
    "conf/alluxio-env.sh.template",
    "conf/alluxio-site.properties.template",
    "conf/log.properties",
    "tools/archive.sh",
    "tools/environment.sh",
    "tools/unpack.py",
)
LEFT_OUT = {"bin/test"}
WRITTEN = {"conf/masters": "localhost\n", "conf/workers": "localhost\n"}


def main() -> None:
    parser = argparse.ArgumentParser(description="Make an archive that runs without a network.")
    parser.add_argument(
        "--python", action="append", help=f"a supported Python version, repeatable (default: {PYTHONS})"
    )
    parser.add_argument("--machine", default=platform.machine(), help="x86_64 or aarch64 (default: this host's)")
    parser.add_argument("--out", type=Path, default=ROOT / "dist")
    options = parser.parse_args()
    pythons = options.python or list(PYTHONS)
    with ThreadPoolExecutor() as several:
        libraries = list(several.map(lambda python: libraries_for(python, options.machine), pythons))
    own = own_wheel()
    version = own.name.split("-")[1]
    wheels = {wheel.name: wheel for wheel in [own, *(wheel for found in libraries for wheel in found)]}
    digest = hashlib.sha256(b"".join(wheels[name].read_bytes() for name in sorted(wheels))).hexdigest()[:16]
    index = [f"linux-{options.machine} 2.{max(map(glibc_minor, wheels))} {digest}"]
    for python, found in zip(pythons, libraries, strict=True):
        index.append(" ".join([python, own.name, *sorted(wheel.name for wheel in found)]))
    options.out.mkdir(parents=True, exist_ok=True)
    archive = options.out / f"pyalluxio-{version}-linux-{options.machine}.tar.gz"
    pack(archive, f"pyalluxio-{version}", wheels, "\n".join(index) + "\n")
    print(f"{archive} ({archive.stat().st_size >> 20} MB, for Python {', '.join(pythons)})")


def pack(archive: Path, top: str, wheels: dict[str, Path], index: str) -> None:
    """Write the archive: one folder `top`, readable by all users, owned by the user who unpacks it."""
    files = [ROOT / name for name in FILES]
    for folder in FOLDERS:
        files += [file for file in sorted((ROOT / folder).rglob("*")) if file.is_file()]
    temporary = archive.with_name(f"{archive.name}.new")
    # Wheels are compressed already: a higher level costs time and saves nothing.
    with tarfile.open(temporary, "w:gz", compresslevel=1) as tar:
        for file in files:
            name = str(file.relative_to(ROOT))
            if name not in LEFT_OUT:
                tar.add(file, f"{top}/{name}", filter=for_everybody)
        for name, text in {**WRITTEN, "wheels/index": index}.items():
            entry = for_everybody(tarfile.TarInfo(f"{top}/{name}"))
            entry.size = len(text.encode())
            tar.addfile(entry, BytesIO(text.encode()))
        for name, wheel in sorted(wheels.items()):
            tar.add(wheel, f"{top}/wheels/{name}", filter=for_everybody)
    temporary.replace(archive)


def for_everybody(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = "root"
    entry.mode = 0o755 if entry.isdir() or entry.mode & 0o100 else 0o644
    return entry


def own_wheel() -> Path:
    """Return the wheel of this clone's program, made now."""
    folder = ROOT / "dist/wheels/own"
    shutil.rmtree(folder, ignore_errors=True)
    return build(ROOT, "wheel", folder)


def build(project: Path, target: str, folder: Path) -> Path:
    """Build the "wheel" or the "sdist" of a project with the locked build tools; return its file in `folder`."""
    tools = fetched("build", lock_files.read(ROOT, lock_files.BUILD), "install", "--no-compile", "--target")
    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as scratch:
        command = [sys.executable, "-m", "hatchling", "build", "--target", target, "--directory", scratch]
        subprocess.run(command, cwd=project, env={**os.environ, "PYTHONPATH": str(tools)}, check=True)
        (built,) = Path(scratch).iterdir()
        return shutil.move(built, folder / built.name)


def libraries_for(python: str, machine: str) -> list[Path]:
    """Return the wheels that the program needs with one Python."""
    # pip would judge the markers by the Python and the processor that it runs on.
    host = {"python_version": python, "python_full_version": f"{python}.0", "platform_machine": machine}
    needed = []
    for line in lock_files.read(ROOT, lock_files.RUNTIME):
        pin, separator, hashes = line.partition(" --hash=")
        requirement = Requirement(pin)
        if requirement.marker is None or requirement.marker.evaluate(host):
            needed.append(f"{requirement.name}{requirement.specifier}{separator}{hashes}")
    tag = "cp" + python.replace(".", "")
    options = ["--python-version", python, "--implementation", "cp", "--abi", tag, "--abi", "abi3", "--abi", "none"]
    for name in ("manylinux2014", *(f"manylinux_2_{minor}" for minor in range(GLIBC_MINOR_MAX, 4, -1))):
        options += ["--platform", f"{name}_{machine}"]
    return list(fetched(f"{python}-{machine}", needed, "download", *options, "--dest").glob("*.whl"))


def fetched(name: str, requirements: list[str], *pip_words: str) -> Path:
    """Return a folder that pip has filled with locked requirements, now or at an earlier time.

    pip_words  the command for pip, ending with the option that takes the folder
    """
    text = "\n".join(requirements) + "\n"
    folder = ROOT / "dist/wheels" / f"{name}-{hashlib.sha256(text.encode()).hexdigest()[:8]}"
    if not folder.exists():
        fetching = folder.with_name(f"{folder.name}.fetching")
        shutil.rmtree(fetching, ignore_errors=True)
        fetching.mkdir(parents=True)
        print(f"fetching the libraries ({name}) ...", flush=True)
        listed = fetching / "requirements.txt"
        listed.write_text(text)
        pip(*pip_words, str(fetching), "--only-binary", ":all:", *lock_files.PIP_OPTIONS, str(listed))
        fetching.rename(folder)
    return folder


def glibc_minor(wheel: str) -> int:
    """Return the N of the oldest glibc 2.N with which a wheel works; 0 for a pure Python one."""
    tags = wheel.removesuffix(".whl").split("-")[-1].split(".")
    found = [int(match[1]) for tag in tags if (match := re.match(r"manylinux_2_(\d+)_", tag))]
    found += [GLIBC_OF_NAMED[name] for tag in tags if (name := tag.split("_")[0]) in GLIBC_OF_NAMED]
    return min(found, default=0)


def pip(*words: str) -> None:
    command = [sys.executable, "-m", "pip", "--disable-pip-version-check", "--quiet", *words]
    if subprocess.run(command, check=False).returncode:
        raise SystemExit("pip failed, see above: check the network, or set PIP_INDEX_URL or HTTPS_PROXY.")


if __name__ == "__main__":
    main()
