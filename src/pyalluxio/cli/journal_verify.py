"""`alluxio journal verify`: check a journal or a backup for damage. Reads all of it and changes nothing."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import click

from pyalluxio.cli.cluster import cluster_folder
from pyalluxio.cli.forms import form_options, printable, show
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.errors import JournalCorrupt
from pyalluxio.schemes import scheme_of


@click.command(context_settings=HELP_NAMES)
@click.argument("backup", required=False)
@click.option("--input-dir", "folder", type=click.Path(path_type=Path), help="A journal folder, or a copy of one.")
@form_options()
@click.pass_obj
def verify(invocation: Invocation, backup: str | None, folder: Path | None, form: str) -> None:
    """Check a backup, or the journal of this host's master, for damage.

    Every checksum is compared, every entry decoded. BACKUP is a file on this host or in an under storage.

    \b
    Examples:
      alluxio journal verify /var/backups/alluxio-backup-2026-12-17-1781234567890.gz
      alluxio journal verify s3://bucket/backups/alluxio-backup-2026-12-17-1781234567890.gz
      alluxio journal verify
    """
    if backup is not None and folder is not None:
        raise click.UsageError("BACKUP and --input-dir cannot be combined: give one of them.")
    if backup is not None:
        content = _verify_backup(invocation, backup)
        show(form, content, lambda: _words_of_backup(content))
    else:
        content = _verify_journal(invocation, folder or cluster_folder.journal_folder(invocation))
        show(form, content, lambda: _words_of_journal(content))


def _verify_backup(invocation: Invocation, source: str) -> dict[str, Any]:
    import asyncio

    from pyalluxio.journal.backup import inspect
    from pyalluxio.master.backup.restore import opened

    if not scheme_of(source):
        source = str(Path(source).absolute())
    with asyncio.run(opened(source, invocation.configuration("master"))) as file:
        found = inspect(file, source)
    return {
        "source": source,
        "clusterId": found.cluster_id,
        "rootOwner": found.root_owner,
        "entries": found.entry_count,
        "directories": found.directory_count,
        "files": found.file_count,
        "blocks": found.block_count,
        "mountPoints": found.mount_count,
        "missingKeys": found.missing_keys,
    }


def _words_of_backup(found: Mapping[str, Any]) -> Iterable[str]:
    yield (
        f"{found['source']} is intact: {found['entries']:,} entries, {found['directories']:,} directories, "
        f"{found['files']:,} files, {found['blocks']:,} blocks, {found['mountPoints']:,} mount points."
    )
    yield f"It is from cluster {found['clusterId'] or '(without an id)'}, and / belongs to {found['rootOwner']}."
    yield from map(printable, found["missingKeys"])


def _verify_journal(invocation: Invocation, folder: Path) -> dict[str, Any]:
    from pyalluxio.journal import codec
    from pyalluxio.journal.disk import official_snapshot
    from pyalluxio.journal.disk.dump import JournalDump
    from pyalluxio.journal.entries import PrimacyMarker
    from pyalluxio.processes.setup import official_journal
    from pyalluxio.raft.messages import EntryKind

    dump = JournalDump.of(folder)
    first = last = next_number = None
    change_count = 0
    for entry in dump.entries():
        first, last = entry.index if first is None else first, entry
        if entry.kind is not EntryKind.DATA:
            continue
        for number, change in codec.decode_batch(entry.data):
            # A lower number is a change that an official leader has repeated; every reader skips it.
            if isinstance(change, PrimacyMarker) or (next_number is not None and number < next_number):
                continue
            if next_number is not None and number != next_number:
                raise JournalCorrupt(
                    f"Entry {entry.index} of {folder} holds change {number}, where {next_number} should follow. Take "
                    "this member's journal from another member."
                )
            next_number = number + 1
            change_count += 1
    if first and official_snapshot.before(dump.folder, first) is not None:
        official_journal.require_state(invocation.configuration("master"), dump.folder, first)
    return {
        "folder": str(folder),
        "firstEntry": first,
        "lastEntry": None if last is None else last.index,
        "lastTerm": None if last is None else last.term,
        "changes": change_count,
        "incompleteRecord": None if dump.torn_tail is None else str(dump.torn_tail),
    }


def _words_of_journal(found: Mapping[str, Any]) -> Iterable[str]:
    if found["lastEntry"] is None:
        yield f"The journal in {found['folder']} is intact, and empty."
        return
    yield (
        f"The journal in {found['folder']} is intact: entries {found['firstEntry']:,} to {found['lastEntry']:,}, the "
        f"last one of term {found['lastTerm']}, with {found['changes']:,} changes."
    )
    if found["firstEntry"]:
        yield "Earlier ones are in the snapshots of the namespace."
    if torn := found["incompleteRecord"]:
        yield f"Its last record is incomplete, as after a crash: {torn}. The next start removes it."
