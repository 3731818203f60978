"""When the jobs have ended, cluster and bucket hold what was acknowledged, and nothing else."""

from __future__ import annotations

import contextlib
import time

from tests.support.soak import errors
from tests.support.soak.jobs import compare
from tests.support.soak.programs import DOORS, digest
from tests.support.soak.team import OWNER, USERS, WORKERS, Team
from tests.support.waiting import pace

# Files are persisted, and what failed writes have left is removed.
REST_S = 180.0
# The leader keeps the hidden file of a writer that has died or was cut off for up to so long, in case it returns.
KEPT_S = 22 * 60.0
WRITE_S = 30.0
PROBE = "/.alluxio_probe."


async def check_at_rest(team: Team) -> None:
    ends_s = time.monotonic() + REST_S
    while (found := await _differences(team)) and time.monotonic() < ends_s:
        team.note(f"not at rest: {found[:5]}")
        await pace(5.0)
    team.check(not found, f"after {REST_S:g} s at rest: {found}")
    objects = team.objects()
    for number, key in enumerate(sorted(team.contents)):
        if key in objects or key not in team.only_cached:
            stored = digest(team.stored(key)) if key in objects else None
            team.check(stored in team.contents[key], f"the bucket has {stored} at {key}, not {team.contents[key]}")
            team.contents[key] = {stored}
        if not key.startswith("samples/"):  # the epochs have read those
            await compare(team, USERS[number // len(DOORS) % len(USERS)], DOORS[number % len(DOORS)], key)


async def _differences(team: Team) -> list[str]:
    inodes, objects = await team.step(OWNER, "inodes", "python"), team.objects()
    for key in [key for key in objects if PROBE in key]:
        stored_s = team.s3.client.head_object(Bucket="lake", Key=key)["LastModified"].timestamp()
        if _was_interrupted(team, stored_s, {errors.KILLED}):
            del objects[key]
    found = [f"no job knows the object {key}" for key in objects.keys() - team.contents.keys()]
    for inode in inodes:
        key, state = inode["path"].removeprefix("/lake/"), inode["persistence_state"]
        if inode["is_completed"] and state == "NOT_PERSISTED" and key in team.only_cached:
            objects[key] = inode["length"]
        elif not inode["is_completed"] or state != "PERSISTED":
            found.append(f"unfinished: {inode}")
        elif objects.get(key) != inode["length"] and not key.startswith("inbox/"):  # only a look renews those
            found.append(f"the bucket has {objects.get(key)} bytes for {inode}")
    known = {str(block) for inode in inodes for block in inode["block_ids"]}
    for host in WORKERS:
        files = [file for file in team.disk(host).glob("**/alluxioworker/**/*") if file.is_file()]
        blocks = [file for file in files if file.name[0].isdigit() or ".tmp_blocks" in file.parts]
        assert blocks or not known or host != "h1", f"the blocks of {host} were not found"
        blocks += [file for file in files if file.name.startswith(".new-")]
        for file in (file for file in blocks if file.name.partition(".")[0] not in known):
            with contextlib.suppress(FileNotFoundError):
                written_s, writers = file.stat().st_mtime, {errors.MOUNT, errors.ENDPOINT, errors.NETWORK}
                if time.time() - written_s > KEPT_S or not _was_interrupted(team, written_s, writers):
                    found.append(f"{host} keeps {file.name} of {time.ctime(written_s)}: {file.read_bytes()[:16]}")
    listed = await team.step(OWNER, "files", "python")
    found += [f"only cluster or bucket lists {each}" for each in listed.items() ^ objects.items()]
    uploads = team.s3.client.list_multipart_uploads(Bucket="lake").get("Uploads", ())
    keys = {each["Key"] for each in uploads if _has_parts(team, each)}
    keys -= team.may_have_uploads  # the manual leaves those to a lifecycle rule
    return found + [f"the bucket keeps an upload of {key}" for key in keys]


def _was_interrupted(team: Team, epoch_s: float, parts: set[str]) -> bool:
    """Return whether one of these parts has failed during a write at that time."""
    began_s = time.monotonic() - (time.time() - epoch_s)
    return any(parts & {*event.failing} and event.overlaps(began_s, began_s + WRITE_S) for event in team.events)


def _has_parts(team: Team, upload: dict) -> bool:
    """One without parts costs nothing, and nobody can abort it if the reply with its id was lost."""
    try:
        return "Parts" in team.s3.client.list_parts(Bucket="lake", Key=upload["Key"], UploadId=upload["UploadId"])
    except team.s3.client.exceptions.NoSuchUpload:
        return False
