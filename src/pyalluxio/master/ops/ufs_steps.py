"""The steps of an operation on the under storage before its transaction, and their results.

Operations do not access storages. One that needs to has a `plan`, which checks and returns steps; the shell locks the
paths, carries out the steps in order, and calls `run` with the results. Steps are idempotent: repeating one succeeds.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from msgspec import Struct, field

from pyalluxio.errors import AlluxioError, Unavailable, Unknown, refusal_among
from pyalluxio.schemes import is_bucket
from pyalluxio.ufs.fingerprint import Rewrite


class MakeDirectory(Struct, frozen=True):
    """Create one directory, whose parent must exist.

    If it cannot be created because a directory is there, its attributes are adopted; a file there is INVALID_ARGUMENT,
    anything else UNKNOWN. In a bucket this stores a marker, without a look at the parent or at an existing directory.

    is_implied  it is only needed for a path below it. A bucket gets no request then: that path will imply it
    is_free     the listing of its parent had no file with this name
    xattr       the attributes of the marker, if a client of the S3 endpoint writes that as an object
    """

    path: str
    ufs_path: str
    mount_id: int
    owner: str
    group: str
    mode: int
    is_implied: bool = False
    is_free: bool = False
    xattr: tuple[tuple[str, bytes], ...] = ()
    is_sticky: bool = False


class DeleteFile(Struct, frozen=True):
    """Delete a file; a missing one is not an error. A failure becomes the result's `error`.

    unfinished_id  the file is still being written through: only the object that its worker has stored is deleted
    keeps_parent   in a bucket, its directory gets a marker if nothing else is in it
    fingerprint    only this version is deleted, and another one is the error OtherVersionKept; "": any version
    length_bytes   probably that of this version
    """

    path: str
    ufs_path: str
    mount_id: int
    unfinished_id: int | None = None
    keeps_parent: bool = True
    fingerprint: str = ""
    length_bytes: int = 0


class DeleteDirectory(Struct, frozen=True):
    """Delete a directory with everything in it, if it exists. A failure becomes the result's `error`.

    keeps_parent  as in `DeleteFile`
    was_empty     it was just listed without any content: nothing that is newer is deleted with it
    listed        the fingerprints of the files that were just listed, by path. In a bucket, any other object ends the
                  deletion with the error OtherVersionKept. None: nothing was listed
    """

    path: str
    ufs_path: str
    mount_id: int
    keeps_parent: bool = True
    was_empty: bool = False
    listed: Mapping[str, str] | None = None


class DeleteKnownDirectory(Struct, frozen=True):
    """Delete a directory with everything in it, if all of that is in `known`, as relative paths.

    Anything else is another program's data that the master has not seen: FAILED_PRECONDITION, and nothing is deleted. A
    missing directory is not an error. Other failures become the result's `error`.
    """

    path: str
    ufs_path: str
    mount_id: int
    known: frozenset[str]


class Rename(Struct, frozen=True):
    """Rename a file or directory within one mount; a failure is UNKNOWN, and names both under-storage paths.

    If the source is missing and the target exists, this is success if the target has the source's files: an earlier
    attempt moved them. Otherwise it is FAILED_PRECONDITION, and nothing changes. If the source exists, the target is
    deleted first, as `replaces` says, unless one object replaces another. The result's `fingerprint` is that of the
    renamed file, if the storage has reported it.

    is_target_free  nothing that was stored is at the target in the namespace. If the storage has a file there
                    nevertheless, it is another program's data: FileAlreadyExists, and nothing changes.
    is_hidden       the namespace has a file at the target, which hides the other program's
    is_only_older   the storage has at most an older version of the file, or the directory has only files that are not
                    stored yet: if the source is missing, there is nothing to rename
    if_stored       the writer's condition for the target: the fingerprint of a file, or "" for no file; else
                    ConditionFailed, and nothing changes. None: it has no condition
    rewrite         in a folder, the source only brings new content for the target
    """

    path: str
    ufs_path: str
    new_path: str
    new_ufs_path: str
    mount_id: int
    is_directory: bool
    replaces: DeleteFile | DeleteKnownDirectory | None = None
    is_target_free: bool = False
    is_hidden: bool = False
    is_only_older: bool = False
    if_stored: str | None = None
    rewrite: Rewrite | None = None


class ReadFingerprint(Struct, frozen=True):
    """Read the length and fingerprint of a written file; a given `content_hash` replaces the storage's.

    group  the group of a new file in the namespace: the result's `group` is set if the file has inherited another one
    mode   of a temporary file: the stored one loses any further bits first, since its writer may have missed a `chmod`
    """

    path: str
    ufs_path: str
    mount_id: int
    content_hash: str | None = None
    group: str | None = None
    mode: int | None = None


class ListAll(Struct, frozen=True):
    """List what a deletion of a directory would remove; the result for a missing one, or a symbolic link, is empty.

    The result's `names` are relative paths, `directories` contains those that are directories, and `fingerprints` has
    those of the files.

    should_be_empty  the listing ends with the first name that is not temporary
    """

    path: str
    ufs_path: str
    mount_id: int
    should_be_empty: bool = False


class LookAgain(Struct, frozen=True):
    """List what a failed deletion has left of a file, or of a directory and everything below it.

    The result is like that of `ListAll`, with "" among the names if the path itself exists. If the storage does not
    answer, this becomes the result's `error`.
    """

    path: str
    ufs_path: str
    mount_id: int
    is_directory: bool


class SetAttributes(Struct, frozen=True):
    """Change owner and group, and then the mode, of a file or directory; None keeps a part.

    Object stores are skipped. The result's `fingerprint` is that after the change, "" for an object store; a failure
    becomes the result's `error`, also for all later steps of this kind, which are not tried; `is_of_mode` means that
    the mode was refused.

    skips_link  the path lies inside a named tree, where a symbolic link stays as it is
    sticky      the sticky bit of a directory, which is set together with the mode
    """

    path: str
    ufs_path: str
    mount_id: int
    owner: str | None
    group: str | None
    mode: int | None
    skips_link: bool = False
    sticky: bool | None = None


class PublishPersisted(Struct, frozen=True):
    """Set the attributes of a file that a worker wrote, and rename it to its final name.

    The file at `temp_ufs_path` must have `length_bytes`, unless that is -1; it gets owner, group and mode and is
    renamed to `ufs_path`. The two are equal if the store writes in place. An existing file at `ufs_path` is only
    replaced if it is the `older_version`, or identical, byte for byte, as an earlier attempt leaves it; any other file
    is another program's data, is kept, and is an `error` with `is_taken`. If the temporary file is missing and the
    final one has the right length, this is success, unless it is the older version. The result's `fingerprint` is that
    of the final file; a failure becomes the result's `error`.

    older_version  the fingerprint of the file that this one replaces; "" if it replaces none
    rewrite        as in `Rename`
    """

    path: str
    ufs_path: str
    mount_id: int
    temp_ufs_path: str
    length_bytes: int
    owner: str
    group: str
    mode: int
    older_version: str = ""
    rewrite: Rewrite | None = None


class PublishTogether(Struct, frozen=True):
    """Publish those files of one local mount that need nothing but a rename; `path` is that of the first.

    Only the published ones get a result, each at its own path.
    """

    path: str
    mount_id: int
    files: tuple[PublishPersisted, ...]


class ProbeMount(Struct, frozen=True):
    """Probe a URI that is to be mounted with these options.

    It must be a directory, and there must be nothing at `ufs_path` of the mount `mount_id`, which contains the path
    until now; None if that need not be checked. The result is `adopted` with the directory's attributes and
    fingerprint, or has the `error`.
    """

    path: str
    ufs_path: str | None
    mount_id: int
    ufs_uri: str
    properties: tuple[tuple[str, str], ...]


UfsStep = (
    MakeDirectory
    | DeleteFile
    | DeleteDirectory
    | DeleteKnownDirectory
    | Rename
    | ReadFingerprint
    | ListAll
    | LookAgain
    | SetAttributes
    | PublishPersisted
    | PublishTogether
    | ProbeMount
)


def replaced_paths(steps: Iterable[UfsStep]) -> list[str]:
    """Return the paths at or below which steps store objects, or remove those of complete files."""
    found = []
    for step in steps:
        if isinstance(step, Rename):
            found += [step.path, step.new_path]
        elif isinstance(step, PublishPersisted) or (isinstance(step, DeleteFile) and step.unfinished_id is None):
            found.append(step.path)
    return found


def is_bucket_step(step: UfsStep) -> bool:
    """Return whether a step works on a path in an object store."""
    return not isinstance(step, PublishTogether) and is_bucket(step.ufs_path or "")


class NewHash(Struct, frozen=True, gc=False):
    """A file that got another hash or stamp by a rename; `name` is relative to the renamed path, "" is itself."""

    name: str
    before: str
    after: str
    is_opaque: bool
    stamp: str = ""


class StepResult(Struct, frozen=True):
    """The result of one step.

    adopted       MakeDirectory found a directory: owner, group, mode, times and attributes are those of the storage
    group         of a new path: the one inherited from its folder; "" if it is the requested one
    length_bytes  ReadFingerprint: of the file; -1 if unknown
    error         a failure that the operation handles, as a readable reason
    error_class   of the error that `error` quotes
    may_pass      the storage itself failed, and may succeed at another attempt
    is_of_mode    SetAttributes: the storage refused the mode, not the owner or group
    has_vanished  SetAttributes: it failed because the storage no longer has the path
    is_skipped    SetAttributes: the path is a symbolic link
    is_refused    PublishPersisted: the storage is full or read-only
    is_taken      PublishPersisted: another program's file or directory has the name
    """

    fingerprint: str = ""
    adopted: bool = False
    owner: str = ""
    group: str = ""
    mode: int | None = None
    last_modified_ms: int | None = None
    xattr: Mapping[str, bytes] | None = None
    names: tuple[str, ...] = ()
    directories: frozenset[str] = frozenset()
    fingerprints: Mapping[str, str] | None = None
    length_bytes: int = -1
    error: str | None = None
    error_class: type[AlluxioError] = Unknown
    may_pass: bool = False
    is_of_mode: bool = False
    has_vanished: bool = False
    is_skipped: bool = False
    is_refused: bool = False
    is_taken: bool = False
    is_hash_opaque: bool = False  # ReadFingerprint: as in `UfsStatus`
    new_hashes: Sequence[NewHash] = ()  # Rename
    # Rename, SetAttributes: the fingerprints of a file in a folder right before and after the step
    versions: tuple[str, str] | None = None


def failure(cause: type[AlluxioError], text: str) -> AlluxioError:
    """Return the error of a failed step: the storage's final answer if the cause is one, else Unknown as in 2.9."""
    return refusal_among([cause], text) or Unknown(text)


class PathVanished(Unknown):
    """A path to be renamed or changed, or one below it, does not exist in the under storage.

    The metadata has to be synced; then the same call can succeed, for what exists only in the cluster.
    """


class Interrupted(Unavailable):
    """The under storage failed in the middle of a step. The intent stays, and the leader completes the operation."""


class StalePlan(Unavailable):
    """The namespace changed between plan and run, despite the locks: plan again."""

    @classmethod
    def at(cls, path: str) -> StalePlan:
        return cls(f'Path "{path}" changed while the under storage was being prepared; try again.')


class UfsResults(Struct):
    """The results of a plan's steps, by path."""

    by_path: dict[str, StepResult] = field(default_factory=dict)
    is_last_attempt: bool = False  # at completing an unfinished operation

    def at(self, path: str) -> StepResult:
        """Return the result for a path.

        Raises:  StalePlan: no step was planned for it.
        """
        result = self.by_path.get(path)
        if result is None:
            raise StalePlan.at(path)
        return result

    def group_at(self, path: str) -> str | None:
        """Return the group that a new path has inherited from its folder; None if it has the requested one."""
        result = self.by_path.get(path)
        return None if result is None or result.adopted else result.group or None

    def done_at(self, path: str) -> StepResult:
        """Return the result for a path whose step must have succeeded.

        Raises:  StalePlan: no step was planned for it.  `failure`: it failed.
        """
        result = self.at(path)
        if result.error is not None:
            raise failure(result.error_class, f'The under storage of "{path}" could not be changed: {result.error}')
        return result


NO_RESULTS = UfsResults()
