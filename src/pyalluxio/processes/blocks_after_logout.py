"""Checks whether the blocks in /dev/shm survive a logout.

When the last session of a user ends, systemd-logind deletes the user's files in /dev/shm (RemoveIPC, on by default in
most distributions), also those of a running worker. System users and lingering users are exempt.
"""

from __future__ import annotations

import re
from pathlib import Path

from pyalluxio.conf import Configuration
from pyalluxio.worker.disk.tier_config import tier_directories

SHARED_MEMORY = "/dev/shm/"
SYSTEM_ID_MAX = 999
_FOLDERS = ("etc/systemd", "run/systemd", "usr/local/lib/systemd", "usr/lib/systemd")


def warning(conf: Configuration, root: Path = Path("/")) -> str:
    """Return the effect of a logout on the blocks of a worker, with the fix; "" if there is none.

    root  the root folder of this host's files
    """
    folders = [each.path for each in tier_directories(conf) if each.path.startswith(SHARED_MEMORY)]
    if not folders or not _deletes_files_of(conf.machine.user_id, conf.machine.user_name, root):
        return ""
    name = conf.machine.user_name
    return (
        f"systemd-logind will delete the blocks in {folders[0]} when {name} logs out: run `loginctl enable-linger` as "
        f"{name}, or `loginctl enable-linger {name}` as root, or keep them in a separate tmpfs on /mnt/ramdisk."
    )


def _deletes_files_of(user_id: int, user_name: str, root: Path) -> bool:
    if not (root / "run/systemd/system").is_dir() or user_id <= _system_id_max(root):
        return False
    return not (root / "var/lib/systemd/linger" / user_name).exists() and _removes_ipc(root)


def _system_id_max(root: Path) -> int:
    found = re.findall(r"^\s*SYS_UID_MAX\s+(\d+)", _text(root / "etc/login.defs"), re.MULTILINE)
    return int(found[-1]) if found else SYSTEM_ID_MAX


def _removes_ipc(root: Path) -> bool:
    """Read the setting as logind does: the first main file there is, then every drop-in by its name."""
    files = [root / folder / "logind.conf" for folder in _FOLDERS]
    main = next((file for file in files if file.exists()), files[0])
    drop_ins: dict[str, Path] = {}
    for folder in reversed(_FOLDERS):
        drop_ins |= {file.name: file for file in (root / folder / "logind.conf.d").glob("*.conf")}
    text = "\n".join(_text(file) for file in (main, *(drop_ins[name] for name in sorted(drop_ins))))
    settings = re.findall(r"^[ \t]*RemoveIPC[ \t]*=[ \t]*(\w*)", text, re.MULTILINE)
    # The main file names the distribution's default in a comment.
    default = re.findall(r"^#[ \t]*RemoveIPC[ \t]*=[ \t]*(\w+)", text, re.MULTILINE) or ["yes"]
    return (settings or default)[-1].lower() not in ("no", "n", "false", "f", "off", "0")


def _text(file: Path) -> str:
    try:
        return file.read_text(encoding="utf-8", errors="replace")
    except OSError:
        return ""
