"""Finding the commands of the program, and what they print."""

from __future__ import annotations

import click

from pyalluxio.cli import main
from pyalluxio.cli.lazy import LazyGroup


def commands_of(group: LazyGroup, path: tuple[str, ...] = ()) -> list[tuple[str, ...]]:
    import click

    found = []
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        assert command is not None
        found.append((*path, name))
        if isinstance(command, LazyGroup):
            found += commands_of(command, (*path, name))
    return found


# What these are for is something else than to show something.
ACTS = {
    ("alluxio-start.sh",),
    ("alluxio-stop.sh",),
    ("completion",),
    ("csi", "controller"),
    ("csi", "mounter"),
    ("csi", "node"),
    ("help",),
    ("alluxio-fuse", "mount"),
    ("alluxio-fuse", "umount"),
    ("alluxio-fuse", "unmount"),
    ("fuse", "continue"),
    ("fuse", "mount"),
    ("fuse", "umount"),
    ("fuse", "unmount"),
    ("fuse", "upgrade"),
    ("mount.fuse.alluxio",),
    ("killAll",),
    ("quickstart",),
    ("up",),
    ("down",),
    ("invite",),
    ("join",),
    ("leave",),
    ("quota", "remove"),
    ("cache", "format"),
    ("cache", "free"),
    ("cache", "ttl"),
    ("exec", "basicIOTest"),
    ("exec", "testJournalCrash"),
    ("fsadmin", "decommissionWorker"),
    ("fsadmin", "enableWorker"),
    ("fsadmin", "metrics", "clear"),
    ("fsadmin", "pathConf", "add"),
    ("fsadmin", "pathConf", "remove"),
    ("fsadmin", "ufs"),
    ("fsadmin", "updateConf"),
    ("info", "collect"),
    ("init", "bootstrap-conf"),
    ("init", "check-members"),
    ("init", "clear-os-cache"),
    ("init", "copy-dir"),
    ("init", "first-start"),
    ("init", "format"),
    ("init", "secure"),
    ("init", "secure-host"),
    ("init", "validate-host"),
    ("auth", "certificate", "create"),
    ("auth", "certificate", "restore"),
    ("auth", "certificate", "revoke"),
    ("auth", "token", "revoke"),
    ("journal", "checkpoint"),
    ("job", "load"),
    ("journal", "force-quorum"),
    ("journal", "format"),
    ("journal", "read"),
    ("journal", "restore"),
    ("process", "enable-worker"),
    ("process", "remove-worker"),
    ("process", "check"),
    ("process", "restart"),
    ("process", "run"),
    ("process", "stop"),
    ("quorum", "add"),
    ("quorum", "elect"),
    ("quorum", "remove"),
}
ACTS_OF_FS = {
    *("cat", "chgrp", "chmod", "chown", "copyFromLocal", "copyToLocal", "free", "head", "help", "load", "mkdir"),
    *("pin", "rm", "setTtl", "setfacl", "tail", "test", "touch", "unmount", "unpin", "unsetTtl"),
    "updateMount",
}


def command_at(words: tuple[str, ...]) -> click.Command:
    command: click.Command = main.program()
    for word in words:
        assert isinstance(command, LazyGroup)
        found = command.get_command(click.Context(command), word)
        assert found is not None
        command = found
    return command


def own_name(words: tuple[str, ...]) -> tuple[str, ...]:
    """Return the shortest name of a command that is at several places, such as `fsadmin journal quorum info`."""
    at = [words.index(group) for group in ("quorum", "journal") if group in words]
    return words[at[0] if at else 0 :]


def shows_something(words: tuple[str, ...]) -> bool:
    return not (own_name(words) in ACTS or (words[0] == "fs" and words[1:] and words[1] in ACTS_OF_FS))
