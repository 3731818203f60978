"""Make the Python environment that `bin/alluxio` runs in: `environment.py ROOT CACHED FINGERPRINT [EXTRA]`.

Prints the folder of the complete environment on standard output; messages go to standard error.

Rules:

- It is `ROOT/.venv`; where that cannot be written, or belongs to another tool, it is CACHED (in the user's cache).
- One process at a time works on it, under a lock that pip's process shares: the pip of a killed set-up is waited for.
- pip installs exactly what the lock files in `ROOT/requirements` list, and checks each download against its hash.
- `.complete` is written last. Its first line is FINGERPRINT (the checksums of pyproject.toml and of the program's lock
  file, which `bin/alluxio` compares), its second the digest of the requirements for pip. Without it the environment is
  created again; with another digest pip updates it; with the same digest only the fingerprint is renewed.
- An EXTRA has its own stamp, `.complete-EXTRA`. While it is added, and if that fails, `.complete` stays: the program
  keeps working, and servers may be running in the environment.
- `.installing` exists while pip works. If it is found, pip was killed half-way, and has to install everything again: in
  place for an EXTRA, else from nothing.
- pip reads its configuration, index and proxy variables as always; only settings that install elsewhere are removed.

It uses only the standard library, since it runs before anything is installed.
"""

from __future__ import annotations

import fcntl
import hashlib
import os
import re
import shutil
import signal
import subprocess
import sys
import time
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NoReturn

import lock_files

MARKER = ".made-by-pyalluxio"
ELSEWHERE = ("PIP_TARGET", "PIP_PREFIX", "PIP_ROOT", "PYTHONHOME", "PYTHONPATH", "__PYVENV_LAUNCHER__")


def say(text: str) -> None:
    print(f"alluxio: {text}", file=sys.stderr, flush=True)


def fail(*lines: str) -> NoReturn:
    for line in lines:
        say(line)
    raise SystemExit(1)


def place(root: Path, cached: Path) -> Path:
    """Return the folder of the environment: in the clone when it may be ours, else in the user's cache."""
    inside = root / ".venv"
    if inside.exists():
        ours = (inside / MARKER).exists()
        if ours and os.access(inside, os.W_OK):
            return inside
    elif os.access(root, os.W_OK):
        return inside
    try:
        cached.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    except OSError as error:
        fail(
            f"Neither {root} nor {cached.parent} can be written ({error.strerror}): set XDG_CACHE_HOME to your own "
            "folder."
        )
    owner = cached.parent.stat().st_uid
    if owner != os.geteuid() or not os.access(cached.parent, os.W_OK):
        fail(
            f"{cached.parent} belongs to user id {owner}, not to {os.geteuid()}: set XDG_CACHE_HOME to your own folder."
        )
    return cached


def locked(environment: Path) -> int:
    """Return the descriptor of the held lock; waits for the process that holds it."""
    path = environment.with_name(".env-lock" if environment.name == ".venv" else environment.name + ".lock")
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT, 0o644)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        say("another process is setting up the Python environment; waiting for it ...")
        fcntl.flock(descriptor, fcntl.LOCK_EX)
    return descriptor


def requirements(root: Path, extras: list[str]) -> list[str]:
    return [line for name in (lock_files.RUNTIME, *extras) for line in lock_files.read(root, name)]


def digest_of(wanted: list[str]) -> str:
    version = ".".join(map(str, sys.version_info[:3]))
    return hashlib.sha256("\n".join([version, *wanted]).encode()).hexdigest()[:16]


def run(command: list[str], log: Path, lock: int) -> int:
    environ = {key: value for key, value in os.environ.items() if key not in ELSEWHERE}
    environ["PIP_USER"] = "0"
    with log.open("ab") as out:
        out.write(f"\n$ {' '.join(command)}\n".encode())
        out.flush()
        return subprocess.run(
            command, stdin=subprocess.DEVNULL, stdout=out, stderr=out, env=environ, pass_fds=(lock,), check=False
        ).returncode


def cause(log: Path) -> str:
    """Return pip's own last error line, without its prefix and with credentials in an index's address removed.

    pip reports "No matching distribution" even if it could not reach the index; then the real reason comes first.
    """
    text = log.read_text(errors="replace")
    errors = [line[7:] for line in text.splitlines() if line.startswith("ERROR: ")]
    last = errors[-1] if errors else "no error line in its output"
    unreachable = re.search(
        r"Failed to establish a new connection: [^'\"]*|\w*(?:Proxy|SSL|Timeout|NameResolution)Error\b", text
    )
    if unreachable is not None:
        last = f"its index cannot be reached ({unreachable.group()}); {last}"
    return re.sub(r"//[^/@\s]+@", "//***@", last).rstrip(".")


def install(environment: Path, wanted: list[str], log: Path, lock: int, *, again: bool) -> None:
    listed = environment / "requirements.txt"
    pip = [str(environment / "bin/python"), "-m", "pip", "install", "--disable-pip-version-check", "--no-input"]
    pip += ["--no-compile", "--prefer-binary", *(["--force-reinstall"] if again else [])]
    pip += [*lock_files.PIP_OPTIONS, str(listed)]
    listed.write_text("\n".join(wanted) + "\n")
    if run(pip, log, lock) == 0:
        return
    altered = re.search(r"DO NOT MATCH THE HASHES.*\n\s+(\S+)", log.read_text(errors="replace"))
    if altered is not None:
        fail(
            f"The download of {altered[1]} does not have the hash that its lock file names, so nothing was installed.",
            "It is damaged, or your index serves its own build: set PIP_INDEX_URL to PyPI or a true mirror of it.",
            f"pip's whole output: {log}",
        )
    unbuilt = re.search(r"Failed building wheel for (\S+)", log.read_text(errors="replace"))
    if unbuilt is not None:
        fail(
            f"{unbuilt[1]} has no wheel for Python {sys.version.split()[0]} on this system, and could not be compiled.",
            "Install a C compiler and Python's headers, or name an older Python with PYALLUXIO_PYTHON.",
            f"pip's whole output: {log}",
        )
    fail(
        f"pip could not install the libraries: {cause(log)}.",
        "Check the network, or set PIP_INDEX_URL, HTTPS_PROXY or pip's configuration file; then run the command again.",
        f"pip's whole output: {log}",
    )


def compile_libraries(environment: Path, log: Path, lock: int) -> None:
    """Compile the libraries on all cores, which pip does on one; their own tests are left out."""
    (packages,) = environment.glob("lib/python*/site-packages")
    names, cores = sorted(map(str, packages.iterdir())), os.cpu_count() or 1
    # What cannot be compiled is for another Python, and is not imported.
    # The named tools are a quarter of all text in an environment for tests, and only a few of their files are imported.
    left_out = "site-packages/(.*/tests|moto|mypy|mypyc|backrefs)/"
    command = [str(environment / "bin/python"), "-m", "compileall", "-q", "-q", "-x", left_out]
    with ThreadPoolExecutor(cores) as several:
        for core in range(cores):
            several.submit(run, [*command, *names[core::cores]], log, lock)


def make(root: Path, environment: Path, fingerprint: str, extras: list[str], lock: int) -> None:
    wanted = requirements(root, extras)
    digest = digest_of(wanted)
    stamp = environment / ".complete"
    asked = environment / f".complete-{'-'.join(extras)}" if extras else stamp
    python = environment / "bin/python"
    known = asked.read_text().split("\n") if asked.exists() and stamp.exists() and python.exists() else ["", ""]
    if known[:2] == [fingerprint, digest]:
        return
    log = environment / "setup.log"
    started = time.monotonic()
    if known[1] != digest:
        installing = environment / ".installing"
        version = ".".join(map(str, sys.version_info[:3]))
        base = stamp.read_text().split("\n")[1:2] if stamp.exists() else []
        works = base == [digest_of(requirements(root, []))]
        whole = stamp.exists() and python.exists() and is_same_python(python) and (works or not installing.exists())
        if whole:
            say(f"updating the Python environment in {environment} ...")
        else:
            shutil.rmtree(environment, ignore_errors=True)
            environment.mkdir(parents=True, mode=0o755)
            (environment / MARKER).touch()
            say(f"first use: setting up a Python {version} environment in {environment} (once, up to a minute) ...")
            if run([os.path.realpath(sys.executable), "-m", "venv", str(environment)], log, lock) != 0:
                fail(
                    f"Python {version} could not create an environment in {environment}.",
                    "Check the free space, and that the package python3-venv is installed; then run the command again.",
                    f"The whole output: {log}",
                )
        log.write_text("")
        say(f"installing {len(wanted)} libraries with pip ...")
        again = installing.exists()
        installing.touch()
        try:
            install(environment, wanted, log, lock, again=again)
            compile_libraries(environment, log, lock)
        except SystemExit as stop:
            # pip itself rolls back a failed update; but a signal (128 and more) stops it anywhere.
            if stop.code == 1 and not again:
                installing.unlink()
            raise
        installing.unlink()
        say(f"the environment is ready ({time.monotonic() - started:.0f} s).")
    packages = next(environment.glob("lib/python*/site-packages"))
    # Relative in the clone, so that the folder can be moved.
    source = os.path.relpath(root / "src", packages) if environment.parent == root else str(root / "src")
    (packages / "pyalluxio.pth").write_text(source + "\n")
    register(packages, root)
    for path, text in ((asked, digest), (stamp, digest_of(requirements(root, [])))):
        temporary = path.with_name(path.name + ".new")
        temporary.write_text(f"{fingerprint}\n{text}\n")
        temporary.replace(path)


def register(packages: Path, root: Path) -> None:
    """Register the entry points of pyproject.toml, as an installed wheel does: by them fsspec finds `alluxio://`."""
    groups = tomllib.loads((root / "pyproject.toml").read_text())["project"].get("entry-points", {})
    folder = packages / "pyalluxio-0.dist-info"
    folder.mkdir(exist_ok=True)
    lines: list[str] = []
    for group, names in groups.items():
        lines += [f"[{group}]", *(f"{name} = {place}" for name, place in names.items())]
    (folder / "entry_points.txt").write_text("\n".join(lines) + "\n")
    (folder / "METADATA").write_text("Metadata-Version: 2.1\nName: pyalluxio\nVersion: 0\n")
    # With this list pip can replace the clone's source by an installed wheel.
    files = ("pyalluxio.pth", *(f"{folder.name}/{name}" for name in ("METADATA", "RECORD", "entry_points.txt")))
    (folder / "RECORD").write_text("".join(f"{name},,\n" for name in files))


def is_same_python(python: Path) -> bool:
    """Return whether the environment's Python is this one's version, so that pip can work in it."""
    probe = [str(python), "-c", "import pip, sys; print(sys.version_info[:3])"]
    result = subprocess.run(probe, capture_output=True, text=True, check=False)
    return result.returncode == 0 and result.stdout.strip() == str(tuple(sys.version_info[:3]))


def main() -> None:
    root, cached, fingerprint, *extras = sys.argv[1:]
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    signal.signal(signal.SIGHUP, lambda *_: sys.exit(129))
    environment = place(Path(root), Path(cached))
    try:
        lock = locked(environment)
        make(Path(root), environment, fingerprint, extras, lock)
    except KeyboardInterrupt:
        say("interrupted; the next call restarts the set-up.")
        raise SystemExit(130) from None
    except OSError as error:
        fail(f"The Python environment in {environment} could not be created: {error}.")
    print(environment)


if __name__ == "__main__":
    main()
