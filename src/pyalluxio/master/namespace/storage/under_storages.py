"""The under storages behind the mount points, and the steps of operations in them."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from itertools import count

from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.concurrency.retry import now_s
from pyalluxio.conf import Configuration
from pyalluxio.errors import (
    REFUSALS,
    AlluxioError,
    AlreadyExists,
    FailedPrecondition,
    FileAlreadyExists,
    InvalidArgument,
    NotLeader,
    ReadOnly,
    UfsAccessDenied,
    UfsError,
    UfsFileDoesNotExist,
    UfsRefused,
    Unavailable,
    Unknown,
)
from pyalluxio.master.commit.confirmation import Fence
from pyalluxio.master.loop_budget import LoopBudget
from pyalluxio.master.namespace.storage import checked_deletes, folder_steps
from pyalluxio.master.namespace.storage.current_names import CurrentNames
from pyalluxio.master.namespace.storage.mounted_folder import CHECK_KEY, FolderRecord, MountedFolder, NotMounted
from pyalluxio.master.namespace.storage.published_files import PublishedFiles
from pyalluxio.master.namespace.storage.storage_health import StorageFailed, StorageHealth
from pyalluxio.master.namespace.storage.storage_throttles import StorageThrottles
from pyalluxio.master.ops import hidden_files, older_version
from pyalluxio.master.ops import ufs_steps as steps
from pyalluxio.master.ops.publication_state import Content
from pyalluxio.master.ops.rename import StoredFile
from pyalluxio.master.ops.ufs_steps import StepResult, UfsResults, UfsStep
from pyalluxio.master.state.mount_table import MAY_BE_EMPTY, MountInfo
from pyalluxio.path import is_temporary
from pyalluxio.ufs import ABSENT, Condition, ConditionFailed, fingerprint
from pyalluxio.ufs.call_times import OFFICIAL_NAMES, UfsCallTimes, timed
from pyalluxio.ufs.interface import MODE_UNKNOWN, CreateOptions, MkdirOptions, Ufs, UfsStatus
from pyalluxio.ufs.left_out_keys import advice_on_keys
from pyalluxio.ufs.limited import limited
from pyalluxio.ufs.limits import Limits, confirming, limits_of, urgently
from pyalluxio.ufs.local.local import LocalUfs
from pyalluxio.ufs.objects.object_store import ObjectUfs, after_copies, key_of
from pyalluxio.ufs.objects.objects import Stored
from pyalluxio.ufs.patience import Patience, briefly
from pyalluxio.ufs.registry import open as open_ufs
from pyalluxio.ufs.registry import require_allowed

log = logging.getLogger(__name__)

COMPARED_BYTES = 1 << 20
ROOT_KEY = "alluxio.master.mount.table.root.ufs"
OWNER_FAILURE_KEY = "alluxio.underfs.allow.set.owner.failure"


class UnderStorages:
    """One opened under storage for each mount id, opened at the first use and closed when the mount is removed."""

    def __init__(
        self,
        conf: Configuration,
        mount_by_id: Callable[[int], MountInfo | None],
        parents_of: Callable[[str], Sequence[steps.MakeDirectory]],
        folder_record: Callable[[int], FolderRecord],
        published: PublishedFiles,
        known_by: Callable[[str], Sequence[StoredFile]],
        names: CurrentNames,
    ) -> None:
        """
        parents_of     the directories above a path in the namespace, within its mount, top-down
        folder_record  the record of the folder that is mounted, by the mount's id
        known_by       some stored files at a path, by which it is recognized
        """
        self._conf = conf
        self._folder_record = folder_record
        self._published = published
        self._known_by = known_by
        self._names = names
        self._parents_of = parents_of
        self._mount_by_id = mount_by_id
        self._open: dict[int, Ufs] = {}
        self._health: dict[int, StorageHealth] = {}
        self.throttled: dict[int, StorageThrottles] = {}
        self.call_times: dict[int, UfsCallTimes] = {}  # by mount id

    def of_mount(self, mount_id: int) -> Ufs:
        """Return the under storage of a mount.

        Raises:   InvalidArgument: no such mount, or its scheme is not supported.
        """
        ufs = self._open.get(mount_id)
        if ufs is None:
            mount = self._mount_by_id(mount_id)
            if mount is None:
                raise InvalidArgument(f"There is no mount point with id {mount_id}.")
            ufs = self.open(mount.ufs_uri, dict(mount.properties))
            if isinstance(ufs, LocalUfs):
                is_checked = self._conf.boolean(CHECK_KEY)
                ufs = MountedFolder(mount.ufs_uri, self._folder_record(mount_id), is_checked=is_checked)
            times = self.call_times[mount_id] = UfsCallTimes(mount.ufs_uri, ufs.type_name)
            self._open[mount_id] = timed(limited(ufs, self.throttles(mount_id).limiter), times)
        return ufs

    def throttles(self, mount_id: int) -> StorageThrottles:
        """Return the limits of a mount, for all servers."""
        throttles = self.throttled.get(mount_id)
        if throttles is None:
            mount = self._mount_by_id(mount_id)
            if mount is None:
                return StorageThrottles(Limits())
            throttles = self.throttled[mount_id] = StorageThrottles(limits_of(dict(mount.properties), self._conf))
        return throttles

    def health(self, mount_id: int) -> StorageHealth:
        """Return whether the storage of a mount answers; requests for metadata go through this."""
        health = self._health.get(mount_id)
        if health is None:
            mount = self._mount_by_id(mount_id)
            uri = "" if mount is None else mount.ufs_uri
            patience, has_waiters = Patience.of(self._conf), self.throttles(mount_id).has_waiters
            probe = partial(urgently, lambda: self.of_mount(mount_id).status(uri))
            advice = "" if mount is None else advice_on_keys(mount.path, mount)
            health = StorageHealth(uri, probe, patience.outage_s, has_waiters, patience.throttling_s, advice)
            if mount is not None:
                self._health[mount_id] = health
        return health

    async def status(self, mount_id: int, ufs_path: str) -> UfsStatus | None:
        """Return what a storage has at a path. Raises StorageFailed, within seconds if the storage is away."""
        what = f"The status of {ufs_path} cannot be read"
        return await self.health(mount_id).ask(lambda: self.of_mount(mount_id).status(ufs_path), what)

    def outages(self) -> dict[int, str]:
        """Return why storages are unavailable, by mount."""
        return {mount_id: health.reason for mount_id, health in self._health.items() if health.is_away}

    def mounts_in_outage(self) -> list[int]:
        """Return the mounts whose answers may exceed their maximum age; a storage that refuses is not among them."""
        return [mount_id for mount_id, health in self._health.items() if health.has_outage]

    def type_of(self, mount_id: int) -> str:
        """Return `local`, `s3`, … for a mount that is in use, "" for others: no storage is opened for this."""
        ufs = self._open.get(mount_id)
        return "" if ufs is None else ufs.type_name

    def open(self, uri: str, properties: Mapping[str, str]) -> Ufs:
        """Open the under storage at a URI that is not mounted, or not yet; the caller closes it."""
        limits_of(properties, self._conf)  # so that a mount with an invalid limit is refused
        require_allowed(uri, self._conf)
        return open_ufs(uri, properties, self._conf)

    async def forget(self, mount_id: int) -> None:
        """Close the under storage of a mount that was removed."""
        self.call_times.pop(mount_id, None)
        self.throttled.pop(mount_id, None)
        ufs, health = self._open.pop(mount_id, None), self._health.pop(mount_id, None)
        if health is not None:
            await health.close()
        if ufs is not None:
            await ufs.close()

    async def close(self) -> None:
        for mount_id in [*self._open, *self._health, *self.throttled]:
            await self.forget(mount_id)

    async def carry_out(
        self, plan: Sequence[UfsStep], fence: Fence, *, is_repeated: bool = False, is_retried: bool = False
    ) -> UfsResults:
        """Carry out the steps of a plan in order; the fence is checked right before each change of a storage.

        is_repeated  an earlier leader may have carried them out without recording it
        is_retried   the caller tries again if the storage fails: such a failure is raised, whatever the step

        Raises:   the error of a step that must not fail; earlier steps are not undone.  NotLeader.
                  StorageFailed: the storage is away, and nothing was begun.
        """
        is_awaited, began_s = not (is_repeated or is_retried), now_s()
        if plan and is_awaited and _is_change_of_client(first := plan[0]):
            await self.health(first.mount_id).until_back(f'"{first.path}" cannot be changed')
        results: dict[str, StepResult] = {}
        refused: StepResult | None = None
        silent: dict[int, StepResult] = {}  # storages that did not answer, by mount: waits for each only once
        budget = LoopBudget()
        for step in plan:
            await budget.spend(step.path)
            if isinstance(step, steps.LookAgain) and step.mount_id in silent:
                results[step.path] = silent[step.mount_id]
                continue
            if refused is not None and isinstance(step, steps.SetAttributes):
                results[step.path] = refused
                continue
            if not isinstance(step, (steps.ReadFingerprint, steps.ListAll, steps.LookAgain)):
                await fence.confirm()
            if isinstance(step, steps.PublishTogether):
                with confirming(fence.confirm):
                    results |= await self._publish_together(step)
                continue
            try:
                with confirming(fence.confirm):
                    if is_awaited and _is_change_of_client(step) and self.of_mount(step.mount_id).is_object_store:
                        result = await self._outlast_outage(step, fence, began_s)
                    else:
                        result = await self._carry_out_one(step, fence, is_repeated=is_repeated)
            except NotMounted as error:
                if isinstance(step, steps.ListAll) and not is_retried:
                    raise FailedPrecondition(str(error)) from error  # clients would retry for minutes
                raise
            except (UfsError, Unknown, *REFUSALS):
                self.health(step.mount_id).note_failure()
                raise
            if result.may_pass or issubclass(result.error_class, REFUSALS):
                self.health(step.mount_id).note_failure()
            if is_retried and result.may_pass:
                raise UfsError(str(result.error))
            if result.error is not None and isinstance(step, steps.SetAttributes):
                refused = result
            if result.error is not None and isinstance(step, steps.LookAgain):
                silent[step.mount_id] = result
            earlier = results.get(step.path)
            results[step.path] = result if earlier is None else _merged(earlier, result)
        return UfsResults(results, is_last_attempt=is_repeated and not is_retried)

    async def _outlast_outage(self, step: UfsStep, fence: Fence, began_s: float) -> StepResult:
        """Carry out a client's step in a bucket. If it is the first to meet an outage, it waits like all later ones."""
        health, what, attempts = self.health(step.mount_id), f'"{step.path}" cannot be changed', count()

        async def attempt() -> StepResult:
            if is_again := next(attempts) > 0:
                await health.check_now(what)
                await fence.confirm()
            try:
                result = await self._carry_out_one(step, fence, is_repeated=False)
            except (UfsError, Unknown) as error:
                if isinstance(error, UfsError) or isinstance(error.__cause__, UfsError):
                    await health.check_now(what)
                raise
            if result.may_pass:
                await health.check_now(what)
            if is_again and result.error:  # a refusal says nothing about the attempt before
                return StepResult(error=result.error, error_class=result.error_class, may_pass=True)
            return result

        try:
            return await health.insist(attempt, began_s)
        except StorageFailed as error:
            if isinstance(step, steps.DeleteFile | steps.DeleteDirectory | steps.DeleteKnownDirectory):
                # A part may be gone, which the operation handles.
                return StepResult(error=str(error), error_class=StorageFailed, may_pass=True)
            raise

    async def _publish_together(self, step: steps.PublishTogether) -> dict[str, StepResult]:
        ufs, began_s = self.of_mount(step.mount_id), time.perf_counter()
        if not isinstance(ufs, LocalUfs):
            return {}
        times = self.call_times[step.mount_id]
        files = [file for file in step.files if file.mount_id == step.mount_id]
        statuses = await ufs.publish_all([(file.temp_ufs_path, file.ufs_path, _as_written(file)) for file in files])
        results: dict[str, StepResult] = {}
        for file, status in zip(files, statuses, strict=True):
            if status is not None:
                results[file.path] = StepResult(fingerprint=fingerprint_text(ufs, status))
                times.add(OFFICIAL_NAMES["rename_file"], began_s)
        return results

    async def _carry_out_one(self, step: UfsStep, fence: Fence, *, is_repeated: bool) -> StepResult:
        if isinstance(step, steps.ProbeMount):
            with briefly():
                return await self._probe(step)
        ufs = self.of_mount(step.mount_id)
        match step:
            case steps.MakeDirectory():
                make = partial(_make_directory, ufs, step, self._names)
                return await self._with_parents(ufs, step.path, fence, make)
            case steps.DeleteFile():
                return await _attempt(self._delete_file(ufs, step), step.ufs_path)
            case steps.DeleteDirectory():
                return await _attempt(self._delete_directory(ufs, step, fence), step.ufs_path)
            case steps.DeleteKnownDirectory():
                await _check_known(ufs, step)
                return await _attempt(_delete_all(ufs, step.ufs_path, fence), step.ufs_path)
            case steps.Rename():
                return await self._with_parents(
                    ufs, step.new_path, fence, lambda: self._rename(ufs, step, fence, is_repeated=is_repeated)
                )
            case steps.ReadFingerprint():
                status = await _status_within_mode(ufs, step)
                length_bytes = -1 if status is None else status.length_bytes
                text = fingerprint_text(ufs, status, step.content_hash)
                group = "" if step.group is None else await _given_group(ufs, step.ufs_path, status, step.group)
                is_opaque = status is not None and status.is_hash_opaque
                return StepResult(fingerprint=text, length_bytes=length_bytes, group=group, is_hash_opaque=is_opaque)
            case steps.ListAll():
                return await _list_all(ufs, step.ufs_path, should_be_empty=step.should_be_empty, follows_links=False)
            case steps.LookAgain():
                return await _look_again(ufs, step)
            case steps.SetAttributes():
                needs_owner = not self._allows_other_owners(step.mount_id)
                return await _set_attributes(ufs, step, self._names, is_repeated=is_repeated, needs_owner=needs_owner)
            case steps.PublishPersisted():
                return await self._with_parents(ufs, step.path, fence, lambda: _publish(ufs, step))
        raise InvalidArgument(f"The under storage does not support {type(step).__name__}.")

    def _allows_other_owners(self, mount_id: int) -> bool:
        """Return whether an owner that a storage refuses is set in the cluster alone.

        That is so in the default root folder: it serves no other program, and its host need not know the users.
        """
        mount = self._mount_by_id(mount_id)
        if mount is None:
            return False
        is_default_root = mount.path == paths.ROOT and not self._conf.is_set_by_user(ROOT_KEY)
        options = {name: value for name, value in mount.properties if name == OWNER_FAILURE_KEY}
        return is_default_root or self._conf.with_mount_options(options).boolean(OWNER_FAILURE_KEY)

    async def _delete_file(self, ufs: Ufs, step: steps.DeleteFile) -> None:
        is_own = True
        if step.unfinished_id is not None:
            own = self._published.own_at(step.path, step.unfinished_id)
            found = await ufs.status(step.ufs_path) if own else None
            is_own = found is not None and Content(found.length_bytes, found.content_hash or "") in own
        if is_own:
            await checked_deletes.delete_file(ufs, step)
        if isinstance(ufs, ObjectUfs) and step.keeps_parent:
            await self._keep_parent(ufs, step.path, step.ufs_path)

    async def _delete_directory(self, ufs: Ufs, step: steps.DeleteDirectory, fence: Fence) -> None:
        if not isinstance(ufs, ObjectUfs):
            await ufs.delete_directory(step.ufs_path, recursive=not step.was_empty, confirm=fence.confirm)
            return
        if step.was_empty:
            await ufs.delete_markers(step.ufs_path)
        else:
            await checked_deletes.delete_objects(ufs, step, fence)
        if step.keeps_parent and not is_temporary(step.path):
            await self._keep_parent(ufs, step.path, step.ufs_path)

    async def _keep_parent(self, ufs: ObjectUfs, path: str, ufs_path: str) -> None:
        """Keep the directory that has just lost a path in its bucket."""
        if not self._names.has_stored_sibling(path):
            await ufs.keep_parent(ufs_path)

    async def _with_parents(
        self, ufs: Ufs, path: str, fence: Fence, act: Callable[[], Awaitable[StepResult]]
    ) -> StepResult:
        """Carry out a step; if it fails because a directory above `path` is missing, create that and repeat the step.

        Another program may have deleted a directory there that clients still see and write to.
        """
        try:
            result = await act()
            if result.error is None or not await self._create_parents(ufs, path, fence):
                return result
        except NotLeader:
            raise
        except AlluxioError:
            if not await self._create_parents(ufs, path, fence):
                raise
        return await act()

    async def _create_parents(self, ufs: Ufs, path: str, fence: Fence) -> bool:
        """Create missing directories above a path in the storage; False if there are none, or it does not answer."""
        parents = () if isinstance(ufs, ObjectUfs) else self._parents_of(path)  # keys need none
        try:
            if not parents or await ufs.status(parents[-1].ufs_path) is not None:
                return False
            for parent in parents:
                await fence.confirm()
                await _make_directory(ufs, parent, self._names)
        except NotLeader:
            raise
        except AlluxioError as error:
            log.warning("The directories above %s cannot be created in its under storage: %s", path, error)
            return False
        log.warning("Created %s again, which had been deleted in its under storage.", parents[-1].ufs_path)
        return True

    async def _rename(self, ufs: Ufs, step: steps.Rename, fence: Fence, *, is_repeated: bool) -> StepResult:
        condition = None
        try:
            if isinstance(ufs, ObjectUfs) and not is_repeated and _is_one_object(step):
                # Both paths are examined only if the bucket does not have what the namespace shows.
                with suppress(AlreadyExists, UfsFileDoesNotExist):
                    return await self._move_object(ufs, step)
            source = await ufs.status(step.ufs_path)
            if step.is_directory and await ufs.is_rename_under_way(step.ufs_path, step.new_ufs_path):
                pass  # an earlier leader began it, after it had removed the target
            elif source is None and step.is_only_older and await _is_nothing_to_rename(ufs, step, is_repeated):
                return StepResult()
            elif source is None and (target := await ufs.status(step.new_ufs_path)) is not None:
                known_by = self._known_by(step.path)
                if target.is_directory == step.is_directory and await _has_files(
                    ufs, step.new_ufs_path, known_by, is_repeated=is_repeated
                ):
                    # An earlier leader did it, or an attempt whose reply was lost.
                    return StepResult(versions=folder_steps.versions(ufs, replace(target, stamp=""), target))
                raise FailedPrecondition(
                    f'"{step.path}" cannot be renamed to "{step.new_path}": its under storage no longer has '
                    f"{step.ufs_path}, and has another file at {step.new_ufs_path}. Sync the metadata of both paths."
                )
            elif source is None and (step.is_directory or (ufs.is_object_store and not is_temporary(step.path))):
                raise steps.PathVanished(
                    f"Failed to rename {step.ufs_path} to {step.new_ufs_path}: the under storage no longer has it."
                )
            elif isinstance(step.replaces, steps.DeleteKnownDirectory):
                await _check_known(ufs, step.replaces)
                await _delete_all(ufs, step.new_ufs_path, fence)
            elif step.replaces is not None:
                # A bucket's copy replaces an object. It may be that of an earlier attempt, and soon the only one.
                if step.is_directory or not ufs.is_object_store:
                    await ufs.delete_file(step.new_ufs_path)
            elif step.if_stored is not None and source is not None:
                condition = await _condition_of(ufs, step, source, is_repeated=is_repeated)
            elif step.is_target_free and source is not None and not source.is_directory:
                condition = await _check_free(ufs, step, source)
            if isinstance(ufs, LocalUfs) and source is not None:
                return await folder_steps.rename(ufs, step, source, condition)
            return StepResult(new_hashes=await _move(ufs, step, fence, condition))
        except (
            ConditionFailed,
            FailedPrecondition,
            FileAlreadyExists,
            InvalidArgument,
            NotLeader,
            steps.PathVanished,
            steps.Interrupted,
        ):
            raise
        except AlluxioError as error:
            failure = steps.failure(
                type(error), f"Failed to rename {step.ufs_path} to {step.new_ufs_path} in the under storage: {error}"
            )
            failure.leaves_copies = error.leaves_copies
            raise failure from error

    async def _move_object(self, ufs: ObjectUfs, step: steps.Rename) -> StepResult:
        new_hashes: list[steps.NewHash] = []
        condition = ABSENT if step.is_target_free and step.replaces is None else None
        may_be_directory = not self._names.is_current(step.new_path)
        known = self._names.take_just_written(step.path, key_of(step.ufs_path)) if ufs.type_name == "s3" else None
        found = await ufs.object_to_move(step.ufs_path, step.new_ufs_path, known, may_be_directory=may_be_directory)
        with _may_interrupt(ufs, step):
            status = await ufs.move_object(found, step.new_ufs_path, condition, partial(_note_hash, step, new_hashes))
            if not (is_temporary(step.path) or paths.is_below(step.new_path, paths.parent(step.path))):
                with after_copies():
                    await self._keep_parent(ufs, step.path, step.ufs_path)
        return StepResult(fingerprint=fingerprint_text(ufs, status), new_hashes=new_hashes)

    async def _probe(self, step: steps.ProbeMount) -> StepResult:
        """Check a URI to be mounted; the result's error is the reason if it cannot be."""
        try:
            if step.ufs_path is not None and await self.of_mount(step.mount_id).status(step.ufs_path) is not None:
                return StepResult(
                    error=f"{step.path} would hide {step.ufs_path}, which exists in the parent's under storage."
                )
            ufs = self.open(step.ufs_uri, dict(step.properties))
            try:
                status = await ufs.status(step.ufs_uri)
                if status is None and ufs.is_object_store and (MAY_BE_EMPTY, "true") in step.properties:
                    return StepResult()
                if status is None or not status.is_directory:
                    return StepResult(error=f"{step.ufs_uri} is not a directory of the under storage; create it first.")
                return _adopted(ufs, status)
            finally:
                await ufs.close()
        except AlluxioError as error:
            return StepResult(error=str(error), error_class=type(error))


def _is_change_of_client(step: UfsStep) -> bool:
    """Return whether a step begins an operation that cannot succeed without the storage, and that a client awaits."""
    if isinstance(step, steps.DeleteFile):
        return step.unfinished_id is None
    kinds = (steps.MakeDirectory, steps.ListAll, steps.DeleteDirectory, steps.DeleteKnownDirectory, steps.Rename)
    return isinstance(step, kinds)


def fingerprint_text(ufs: Ufs, status: UfsStatus | None, content_hash: str | None = None) -> str:
    """Return the fingerprint of a path; empty if it does not exist."""
    return (
        ""
        if status is None
        else fingerprint.text_of(ufs.type_name, folder_steps.as_recorded(ufs, status), content_hash)
    )


async def _make_directory(ufs: Ufs, step: steps.MakeDirectory, names: CurrentNames) -> StepResult:
    options = MkdirOptions(
        owner=step.owner, group=step.group, mode=step.mode, create_parents=False, is_sticky=step.is_sticky
    )
    try:
        if isinstance(ufs, ObjectUfs):
            if not step.is_implied:
                may_be_file = not (step.is_free or names.is_current(step.path))
                await ufs.mark_directory(step.ufs_path, may_be_file=may_be_file, xattr=dict(step.xattr))
            return StepResult(fingerprint=fingerprint_text(ufs, await ufs.status_of_directory(step.ufs_path)))
        made = await ufs.make_directory(step.ufs_path, options)
    except AlreadyExists as error:
        raise InvalidArgument(
            f"Cannot create directory {step.path}: the under storage has a file at {step.ufs_path}."
        ) from error
    except NotLeader:
        raise
    except AlluxioError as error:
        raise steps.failure(
            type(error), f"Cannot create directory {step.ufs_path} in the under storage: {error}"
        ) from error
    status = await ufs.status(step.ufs_path)
    if made or status is None:
        group = await _given_group(ufs, step.ufs_path, status, step.group)
        return StepResult(fingerprint=fingerprint_text(ufs, status), group=group)
    return _adopted(ufs, status)


async def _given_group(ufs: Ufs, ufs_path: str, status: UfsStatus | None, group: str) -> str:
    """Return the group that a new path has inherited from its folder; "" if it has the requested one, or another."""
    if status is None or status.group == group:
        return ""
    return status.group if await ufs.given_group(ufs_path) == status.group else ""


def _adopted(ufs: Ufs, status: UfsStatus) -> StepResult:
    """Return the attributes of an existing directory."""
    return StepResult(
        fingerprint=fingerprint_text(ufs, status),
        adopted=True,
        owner=status.owner,
        group=status.group,
        mode=None if status.mode == MODE_UNKNOWN else status.mode,
        last_modified_ms=status.last_modified_ms,
        xattr=status.xattr or None,
    )


async def _condition_of(ufs: Ufs, step: steps.Rename, source: UfsStatus, *, is_repeated: bool) -> Condition | None:
    """Return the condition of a rename for the storage. Raises ConditionFailed: the target shows that it fails."""
    there = await ufs.status(step.new_ufs_path) if step.if_stored or is_repeated else None
    if is_repeated and there is not None and await _is_free(ufs, step.new_ufs_path, step.ufs_path, source):
        return None  # the copy of an earlier attempt
    if not step.if_stored:
        return ABSENT
    known, now = fingerprint.parse(step.if_stored), fingerprint.parse(fingerprint_text(ufs, there))
    if there is None or known is None or now is None or not known.matches_version(now):
        raise ConditionFailed(f"Another program has replaced or deleted {step.new_ufs_path}.")
    return Condition(there.content_hash)


async def _move(ufs: Ufs, step: steps.Rename, fence: Fence, condition: Condition | None) -> list[steps.NewHash]:
    """Rename in the storage, with all of its own checks."""
    new_hashes: list[steps.NewHash] = []
    of_bucket = {"on_new_hash": partial(_note_hash, step, new_hashes)} if isinstance(ufs, ObjectUfs) else {}
    with _may_interrupt(ufs, step):
        if step.is_directory:
            await ufs.rename_directory(step.ufs_path, step.new_ufs_path, confirm=fence.confirm, **of_bucket)
        else:
            await ufs.rename_file(step.ufs_path, step.new_ufs_path, condition=condition, **of_bucket)
    return new_hashes


def _is_one_object(step: steps.Rename) -> bool:
    """Return whether a rename moves one object, and needs to know nothing about the one at its target."""
    return not (
        step.is_directory or isinstance(step.replaces, steps.DeleteKnownDirectory) or step.if_stored is not None
    )


def _note_hash(step: steps.Rename, new_hashes: list[steps.NewHash], old: Stored, new: Stored) -> None:
    name = old.key[len(key_of(step.ufs_path)) + 1 :]
    new_hashes.append(steps.NewHash(name, old.content_hash or "", new.content_hash or "", new.is_hash_opaque))


@contextmanager
def _may_interrupt(ufs: Ufs, step: steps.Rename) -> Iterator[None]:
    """Surround a rename. A bucket copies and then deletes, so its failure may leave any part of that done."""
    try:
        yield
    except Unavailable as error:  # also if the leadership cannot be confirmed between two of its requests
        if not ufs.is_object_store or isinstance(error, NotLeader):
            raise
        raise steps.Interrupted(
            f"Failed to rename {step.ufs_path} to {step.new_ufs_path} in the under storage: {error} The master "
            "completes the rename if the storage answers again soon."
        ) from error


async def _delete_all(ufs: Ufs, ufs_path: str, fence: Fence) -> bool:
    return await ufs.delete_directory(ufs_path, recursive=True, confirm=fence.confirm)


async def _list_all(
    ufs: Ufs, ufs_path: str, *found: str, should_be_empty: bool = False, follows_links: bool = True
) -> StepResult:
    names, directories, fingerprints = list(found), set(), {}
    budget = LoopBudget()
    async for name, status in (
        ufs.list_recursive(ufs_path) if follows_links else folder_steps.list_without_links(ufs, ufs_path)
    ):
        await budget.spend(name)
        names.append(name)
        if status.is_directory:
            directories.add(name)
        else:
            fingerprints[name] = fingerprint_text(ufs, status)
        if should_be_empty and not is_temporary(name.partition("/")[0]):
            break
    return StepResult(names=tuple(names), directories=frozenset(directories), fingerprints=fingerprints)


async def _look_again(ufs: Ufs, step: steps.LookAgain) -> StepResult:
    try:
        if await ufs.status(step.ufs_path) is None:
            return StepResult()
        return await _list_all(ufs, step.ufs_path, "") if step.is_directory else StepResult(names=("",))
    except NotLeader:
        raise
    except AlluxioError as error:
        return _failed(error)


async def _attempt(deletion: Awaitable[object], ufs_path: str) -> StepResult:
    """Await a deletion whose failure the operation handles: it is returned with the path."""
    try:
        await deletion
    except NotLeader:
        raise
    except AlluxioError as error:
        log.warning("Could not delete %s in the under storage: %s", ufs_path, error)
        return _failed(error)
    return StepResult()


async def _has_files(ufs: Ufs, ufs_path: str, known_by: Sequence[StoredFile], *, is_repeated: bool) -> bool:
    """Return whether the files of a renamed directory are at its target.

    is_repeated  the rename was begun before. Some buckets give a copy another hash: then its length is sufficient.
    """
    for file in known_by:
        found = await ufs.status(f"{ufs_path}/{file.name}" if file.name else ufs_path)
        if found is None:
            return False
        here, there = fingerprint.parse(file.fingerprint), fingerprint.of_status(ufs.type_name, found)
        is_same_length = is_repeated and ufs.is_object_store and found.length_bytes == file.length_bytes
        if here is None or not (here.matches_content(there) or is_same_length):
            return False
    return bool(known_by) or is_repeated


async def _is_nothing_to_rename(ufs: Ufs, step: steps.Rename, is_repeated: bool) -> bool:
    """Return whether another program deleted the older version that was to be renamed; the target is removed then."""
    if not is_repeated and isinstance(step.replaces, steps.DeleteFile):
        await ufs.delete_file(step.new_ufs_path)
        return True
    return await ufs.status(step.new_ufs_path) is None  # an earlier leader may have renamed it


async def _check_free(ufs: Ufs, step: steps.Rename, source: UfsStatus) -> Condition | None:
    """Refuse to replace a file that the master does not know; return the condition that lets a bucket do the same."""
    if await ufs.status(step.new_ufs_path) is None:
        return ABSENT if ufs.is_object_store else None
    if not await _is_free(ufs, step.new_ufs_path, step.ufs_path, source):
        if step.is_hidden:
            raise hidden_files.refusal(step.new_path, step.new_ufs_path)
        raise FileAlreadyExists(
            f'"{step.path}" cannot be renamed to "{step.new_path}": its under storage has another file at '
            f"{step.new_ufs_path}, which is unknown here. Sync the metadata of that path first."
        )
    return None


async def _status_within_mode(ufs: Ufs, step: steps.ReadFingerprint) -> UfsStatus | None:
    status = await ufs.status(step.ufs_path)
    if status is None or step.mode is None or ufs.is_object_store or status.mode == MODE_UNKNOWN:
        return status
    if not status.mode & 0o777 & ~step.mode:
        return status
    with suppress(AlluxioError):  # some file systems have one mode for all files
        await ufs.set_mode(step.ufs_path, status.mode & step.mode)
    return await ufs.status(step.ufs_path)


async def _check_known(ufs: Ufs, step: steps.DeleteKnownDirectory) -> None:
    """Refuse to delete a directory with files that the master does not know.

    Source:  tests with 2.9.6; differs: it deletes the known files before it refuses the rest.
    """
    budget = LoopBudget()
    async for name, _ in ufs.list_recursive(step.ufs_path):
        await budget.spend(name)
        if name not in step.known and not is_temporary(f"/{name}"):
            raise FailedPrecondition(
                f"{step.path} is not replaced: its under storage has {step.ufs_path}/{name}, which is unknown here. "
                "Sync the metadata, or delete that path unchecked (rm -U) first."
            )


async def _set_owner(ufs: Ufs, step: steps.SetAttributes, *, is_needed: bool) -> None:
    try:
        await ufs.set_owner(step.ufs_path, step.owner or "", step.group or "")
    except UfsAccessDenied as error:
        if is_needed:
            advice = f"With {OWNER_FAILURE_KEY}=true, the cluster alone keeps such an owner"
            raise UfsAccessDenied(f"{str(error).rstrip('.')}. {advice}") from error
        log.debug("%s keeps its owner in the storage: %s", step.ufs_path, error)


async def _set_attributes(
    ufs: Ufs, step: steps.SetAttributes, names: CurrentNames, *, is_repeated: bool, needs_owner: bool
) -> StepResult:
    if isinstance(ufs, ObjectUfs) and names.is_current(step.path):
        await asyncio.sleep(0)  # a tree has a step for each path, and other calls must get their turn
        # The inode takes only owner, group and mode from this, which are the same for the whole bucket.
        return StepResult(fingerprint=fingerprint_text(ufs, await ufs.status_of_directory(step.ufs_path)))
    if ufs.is_object_store:  # objects have no owner or mode of their own
        return StepResult(fingerprint=fingerprint_text(ufs, await ufs.status(step.ufs_path)))
    is_of_mode = False
    try:
        if step.skips_link and isinstance(ufs, LocalUfs) and await ufs.is_link(step.ufs_path):
            return StepResult(is_skipped=True)
        before = await ufs.status(step.ufs_path) if isinstance(ufs, LocalUfs) else None
        if step.owner is not None or step.group is not None:
            await _set_owner(ufs, step, is_needed=needs_owner)
        is_of_mode = True
        if step.mode is not None:
            await ufs.set_mode(step.ufs_path, step.mode, sticky=step.sticky)
    except UfsFileDoesNotExist as error:
        return StepResult(error=str(error), is_of_mode=is_of_mode, has_vanished=True)
    except AlluxioError as error:
        return _failed(error, is_of_mode=is_of_mode)
    after = await ufs.status(step.ufs_path)
    if is_repeated and before is not None:  # an earlier leader's attempt has set the change time
        before = replace(before, stamp="")
    return StepResult(fingerprint=fingerprint_text(ufs, after), versions=folder_steps.versions(ufs, before, after))


def _as_written(step: steps.PublishPersisted) -> CreateOptions:
    return CreateOptions(step.owner, step.group, step.mode, length_bytes=step.length_bytes)


async def _publish(ufs: Ufs, step: steps.PublishPersisted) -> StepResult:
    published: UfsStatus | None = None
    try:
        if isinstance(ufs, LocalUfs):
            status = await ufs.publish(step.temp_ufs_path, step.ufs_path, _as_written(step))
            if status is not None:
                return StepResult(fingerprint=fingerprint_text(ufs, status))
        written = await ufs.status(step.temp_ufs_path)
        if written is not None:
            if step.length_bytes not in (-1, written.length_bytes):
                return StepResult(
                    error=f"{step.temp_ufs_path} has {written.length_bytes} bytes instead of {step.length_bytes}."
                )
            if not ufs.is_object_store:
                await _set_owner_and_mode(ufs, step)
            if step.temp_ufs_path != step.ufs_path:
                condition = await _condition_for(ufs, step, written)
                of_folder = {"rewrite": step.rewrite} if isinstance(ufs, LocalUfs) else {}
                await ufs.rename_file(step.temp_ufs_path, step.ufs_path, condition=condition, **of_folder)
                published = written
        status = await ufs.status(step.ufs_path)
        group = await _given_group(ufs, step.ufs_path, status, step.group)
    except ConditionFailed:
        return StepResult(error=f"{step.ufs_path} is another program's file, which is kept.", is_taken=True)
    except AlluxioError as error:
        if published is None:
            return _failed(error)
        # The file has its final name. If this counted as a failure, it would stay there after a rename or delete.
        log.warning("%s was persisted, but its under storage no longer answers: %s", step.path, error)
        status, group = published, ""
    is_missing = status is None or status.is_directory or step.length_bytes not in (-1, status.length_bytes)
    if is_missing or (published is None and _is_older_version(ufs, step, status)):
        return StepResult(error=f"Neither {step.temp_ufs_path} nor {step.ufs_path} has the file.")
    return StepResult(fingerprint=fingerprint_text(ufs, status), group=group)


async def _condition_for(ufs: Ufs, step: steps.PublishPersisted, written: UfsStatus) -> Condition:
    """Return the condition that the final path of a written file is free, or still has the cluster's own file.

    Raises:   ConditionFailed: it has another program's.
    """
    there = await ufs.status(step.ufs_path)
    if there is None:
        return ABSENT
    if _is_older_version(ufs, step, there) or await _is_free(ufs, step.ufs_path, step.temp_ufs_path, written):
        return Condition(there.content_hash)
    raise ABSENT.failure(step.ufs_path)


def _is_older_version(ufs: Ufs, step: steps.PublishPersisted, there: UfsStatus | None) -> bool:
    return there is not None and older_version.is_same(step.older_version, fingerprint_text(ufs, there))


async def _is_free(ufs: Ufs, ufs_path: str, source_ufs_path: str, written: UfsStatus) -> bool:
    """Return whether the final path is free, or has the same bytes from an earlier attempt.

    A leader that fails after publishing a file, but before recording it, leaves one; its worker then writes it again.
    """
    there = await ufs.status(ufs_path)
    if there is None:
        return True
    length_bytes = written.length_bytes
    if there.is_directory or there.length_bytes != length_bytes:
        return False
    if ufs.is_object_store and written.content_hash == there.content_hash is not None:
        return True  # it is a hash of the content; that of a file system depends on times
    offset = 0
    while offset < length_bytes:
        ours = await ufs.read(source_ufs_path, offset, COMPARED_BYTES)
        if not ours or ours != await ufs.read(ufs_path, offset, COMPARED_BYTES):
            return False
        offset += len(ours)
    return True


async def _set_owner_and_mode(ufs: Ufs, step: steps.PublishPersisted) -> None:
    """Set owner and mode of a written file from its inode; errors are only logged, as in 2.9."""
    try:
        await ufs.set_mode(step.temp_ufs_path, step.mode)
        await ufs.set_owner(step.temp_ufs_path, step.owner, step.group)
    except AlluxioError as error:
        log.warning("Could not set owner and mode of %s: %s", step.ufs_path, error)


def _failed(error: AlluxioError, *, is_of_mode: bool = False) -> StepResult:
    """Return the result of a step whose failure the operation handles."""
    return StepResult(
        error=str(error),
        error_class=type(error),
        may_pass=isinstance(error, UfsError),
        is_of_mode=is_of_mode,
        is_refused=isinstance(error, (UfsRefused, ReadOnly)),
    )


def _merged(earlier: StepResult, later: StepResult) -> StepResult:
    """Merge the results of two steps for one path; the later one takes precedence."""
    for result in (later, earlier):
        if result.error is not None:
            return StepResult(error=result.error, error_class=result.error_class)
    return later if later.fingerprint or not earlier.fingerprint else earlier
