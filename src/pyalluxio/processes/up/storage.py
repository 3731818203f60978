"""The storage that a user names: its path in the cluster, and whether it can be read, before anything is started."""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
from collections.abc import Coroutine, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar
from urllib.parse import urlsplit

from pyalluxio import path as paths
from pyalluxio.concurrency.shielding import wait_for
from pyalluxio.conf.masked import shown_address, without_user
from pyalluxio.conf.table import is_secret
from pyalluxio.errors import (
    AlluxioError,
    ConfigurationError,
    DeadlineExceeded,
    InvalidArgument,
    NotDirectory,
    NotFound,
    ObjectArchived,
    UfsAccessDenied,
    UfsFileChanged,
)
from pyalluxio.master.state.mount_table import MAY_BE_EMPTY, normalise_uri, split_uri
from pyalluxio.passwords import without_passwords
from pyalluxio.path import printable
from pyalluxio.processes.up import environment
from pyalluxio.schemes import is_bucket, scheme_of
from pyalluxio.ufs import registry
from pyalluxio.ufs.interface import UnsortedListing
from pyalluxio.ufs.patience import briefly

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration
    from pyalluxio.ufs import Ufs

ANONYMOUS = "alluxio.underfs.object.store.anonymous.enabled"
ENDPOINT, REGION = "alluxio.underfs.s3.endpoint", "alluxio.underfs.s3.region"
PROFILE = "alluxio.underfs.s3.profile"
NO_OWNER = {"alluxio.underfs.s3.inherit.acl": "false"}  # it would cost a request, and a permission
ADDRESSES = (ENDPOINT, "fs.gs.storage.root.url", "fs.azure.abfs.endpoint")
AGE = "alluxio.underfs.metadata.max.age"
AGES = (AGE, "alluxio.underfs.listing.max.age")
CHECK_TIMEOUT_S, SEARCH_TIMEOUT_S = 20.0, 5.0
EXAMPLES_TRIED = 5
MISSING_NAME = ".alluxio_read_test"
TABLES = (".parquet", ".csv", ".csv.gz")
EXAMPLE_BYTES_MAX = 128 << 20  # a first read should take seconds

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Storage:
    """A storage as the cluster mounts it.

    example  a file in it for the printed lines, relative to `path`; "" if none was found
    given    the options that its user has set, as opposed to those from the shell and the installation; None if an
             older version or `fs mount` has added the storage
    """

    uri: str
    path: str
    options: dict[str, str] = field(default_factory=dict, repr=False)
    is_read_only: bool = False
    example: str = ""
    given: dict[str, str] | None = field(default=None, repr=False)

    def __str__(self) -> str:
        return printable(without_passwords(self.uri.rstrip("/") or "/"))

    @property
    def place(self) -> list[str | None]:
        """The address of its service. A bucket of the same name in another one has other content."""
        return [self.options.get(key) for key in ADDRESSES]

    @property
    def uses_shell(self) -> bool:
        """Whether it needs the credentials that the servers have inherited from a shell."""
        has_own = PROFILE in self.options or self.options.get(ANONYMOUS) == "true" or any(map(is_secret, self.options))
        return not (has_own or self.uri.startswith("/"))

    @property
    def is_empty(self) -> bool:
        """Whether it was added without any objects, and no file has been found in it since."""
        return MAY_BE_EMPTY in self.options and not self.example

    def path_of(self, uri: str) -> str:
        """Return the path of a URI in it."""
        return f"{self.path}/{uri[len(self.uri) :].strip('/')}".rstrip("/")

    def has_options_of(self, other: Storage) -> bool:
        return (self.options, self.is_read_only) == (other.options, other.is_read_only)


def uri_of(text: str) -> str:
    """Return the URI of a storage as the mount table has it. Raises InvalidArgument."""
    scheme, separator, rest = text.partition("://")
    if not text:
        raise InvalidArgument("The storage is an empty word: name a bucket or a folder, such as s3://my-bucket.")
    if not separator or scheme.lower() == "file":
        return str(Path(rest if separator else text).expanduser().resolve())
    return normalise_uri(environment.with_azure_account(f"{scheme.lower()}://{rest}"))


def path_of(uri: str, name: str | None) -> str:
    """Return where a storage is mounted: so that a bucket keeps its name and its keys at the S3 endpoint.

    Raises:   InvalidArgument: the endpoint cannot serve that name.
    """
    head, below = split_uri(uri)
    if is_bucket(uri):
        own, below = head.partition("://")[2].partition("@")[0], below.rstrip("/")
    else:
        own, below = re.sub(r"[^\w.-]+", "-", below.rpartition("/")[2], flags=re.ASCII).strip(".-") or "root", ""
    name = own if name is None else name
    if name == "api" or not re.fullmatch(r"\w[\w.-]{0,254}", name, flags=re.ASCII):
        raise InvalidArgument(
            f'The S3 endpoint cannot serve a bucket called "{printable(name)}": choose a name with --name, of letters, '
            "digits, dots and dashes."
        )
    for part in filter(None, below.split("/")):
        if problem := paths.problem_of_name(part):
            raise InvalidArgument(f'"{printable(part)}" cannot be a folder ({problem}): name the one above it.')
    return f"/{name}{below}"


def prepared(storage: Storage, conf: Configuration, own_port: int, address: Mapping[str, str] | None = None) -> Storage:
    """Return a storage with the options that its mount needs, and an example; it is read, and never written.

    own_port  that of the cache's own S3 endpoint
    address   the options with its last address and region, for a shell that names none

    Raises:   AlluxioError: it cannot be used, in one sentence.
    """
    storage = replace(storage, options=environment.options_for(storage.uri) | storage.options)
    if scheme_of(storage.uri) not in ("s3", "s3a"):
        return checked(replace(storage, options={**(address or {}), **storage.options}), conf)
    storage, lack = _run(storage, _with_s3_options(storage, conf, own_port, address or {}))
    try:
        return checked(storage, conf)
    except UfsAccessDenied:
        if lack is None:
            raise
        raise lack from None


def checked(storage: Storage, conf: Configuration) -> Storage:
    """Return a storage with an example, after listing it and reading a byte. Raises like `prepared`."""
    with briefly():
        return _run(storage, _checked(storage, conf))


def _run(storage: Storage, work: Coroutine[Any, Any, T]) -> T:
    # Not `asyncio.run`, which would wait for the thread of a request that hangs.
    with contextlib.closing(asyncio.new_event_loop()) as loop:
        try:
            return loop.run_until_complete(wait_for(work, CHECK_TIMEOUT_S))
        except AlluxioError:
            raise
        except TimeoutError:
            raise DeadlineExceeded(
                f"{storage} did not answer within {CHECK_TIMEOUT_S:.0f} s: check its address, the network, and that "
                "this shell has credentials for it."
            ) from None


async def _with_s3_options(
    storage: Storage, conf: Configuration, own_port: int, last: Mapping[str, str]
) -> tuple[Storage, AlluxioError | None]:
    """Return a bucket with its address and region as options, so that a later start elsewhere finds the same bucket.

    Without any credentials it is taken to be public; the error is for the case that it is not.
    """
    from botocore.exceptions import BotoCoreError, ConfigParseError, ConnectionError, HTTPClientError  # noqa: A004
    from msgspec.structs import replace as changed

    from pyalluxio.ufs.objects.object_errors import translated
    from pyalluxio.ufs.s3 import connection
    from pyalluxio.ufs.s3.settings import EXPRESS, of_s3

    await registry.open(storage.uri, storage.options, conf).close()  # refuses a malformed address
    settings = of_s3(split_uri(storage.uri)[0].partition("://")[2], conf.with_mount_options(storage.options))
    options, lack = NO_OWNER | storage.options, None
    try:
        if settings.endpoint is None:
            place = changed(settings.place, endpoint_key="AWS_ENDPOINT_URL or the profile's endpoint_url")
            settings = replace(settings, place=place, is_path_style=None)
        settings = await asyncio.to_thread(connection.located, settings)
        if last and settings.endpoint is None and ".amazonaws.com" in settings.place.address:  # the library's default
            return await _with_s3_options(replace(storage, options={**last, **storage.options}), conf, own_port, {})
        _refuse_own_endpoint(settings.place.address, own_port)
        if not settings.is_anonymous and not await asyncio.to_thread(connection.has_credentials, settings):
            settings, options[ANONYMOUS] = replace(settings, is_anonymous=True), "true"
            lack = ConfigurationError(
                f"There are no credentials for {storage}, and it is not public: set {settings.place.keys}."
            )
        address, options[REGION] = await asyncio.to_thread(connection.address_and_region, settings)
    except (ConnectionError, HTTPClientError) as error:
        raise translated(error, settings.place, settings.bucket) from None
    except ConfigParseError as error:
        raise ConfigurationError(
            f"Amazon's library cannot parse {error.kwargs['path']}: save it as UTF-8 without a byte order mark, with "
            "a line such as [default] above its keys, and no name twice."
        ) from None
    except (BotoCoreError, ValueError) as error:  # an unknown profile, an expired login, a malformed address
        reason, colon, address = " ".join(str(error).split()).partition("endpoint: ")
        reason = reason.partition(": Bucket name must")[0] + colon + shown_address(address)
        raise ConfigurationError(f"{storage} cannot be used: {reason.rstrip('.:')}.") from None
    except AlluxioError:
        raise
    except Exception as error:  # the refusal of a role
        raise translated(error, settings.place, settings.bucket) from None
    if not settings.bucket.endswith(EXPRESS):  # each zone has its own address for those
        options[ENDPOINT] = without_user(address)
    return replace(storage, options=options), lack


def _refuse_own_endpoint(address: str, own_port: int) -> None:
    url = urlsplit(address)
    if url.hostname in ("127.0.0.1", "localhost") and url.port == own_port:
        raise ConfigurationError(
            f"The address of S3 in this shell, http://{url.hostname}:{own_port}, is the cache's own endpoint: set "
            "AWS_ENDPOINT_URL to that of the bucket, or unset it."
        )


async def _checked(storage: Storage, conf: Configuration) -> Storage:
    if storage.uri.startswith("/"):
        folder = Path(storage.uri)
        nearest = next(filter(os.path.exists, (folder, *folder.parents)))  # `Path.exists` raises below a closed folder
        if nearest.is_dir() and not os.access(nearest, os.R_OK if nearest == folder else os.X_OK):
            raise _closed(str(nearest))
    store = registry.open(storage.uri, storage.options, conf)
    is_public = store.is_object_store and conf.with_mount_options(storage.options).boolean(ANONYMOUS)
    try:
        status = await store.status(storage.uri)
        if status is None and store.is_object_store and not (storage.is_read_only or is_public):
            empty = {MAY_BE_EMPTY: "true"}  # a folder for output, or a typing error: the caller warns
            given = None if storage.given is None else storage.given | empty
            return replace(storage, options=storage.options | empty, given=given, example="")
        if status is None:
            what = "has no objects" if store.is_object_store else "does not exist"
            raise NotFound(f"{storage} {what}: correct the name, or name the folder above it.")
        if not status.is_directory:
            raise NotDirectory(f"{storage} is a file: name its folder.")
        example = await _readable_example(store, storage.uri)
    finally:
        await store.close()
    return replace(storage, example=example, is_read_only=storage.is_read_only or is_public)


def _closed(local_path: str) -> UfsAccessDenied:
    return UfsAccessDenied(f"This user may not read {local_path}: change its permissions, or name another folder.")


async def _readable_example(store: Ufs, uri: str) -> str:
    """Return a file that can be read, or "". Single ones may be archived or closed to this user.

    Raises:   AlluxioError: the storage can be listed, but not read. Those take other permissions and libraries.
    """
    lengths = await _first_files(store, uri)
    if not lengths and store.is_object_store:
        # A policy for one prefix may deny the read of a missing key. Either answer shows that reads arrive.
        with contextlib.suppress(NotFound, UfsAccessDenied):
            await store.read(f"{uri.rstrip('/')}/{MISSING_NAME}", 0, 1)
    errors: list[AlluxioError] = []
    while (example := example_among(lengths)) and len(errors) < EXAMPLES_TRIED:
        try:
            await store.read(f"{uri.rstrip('/')}/{example}", 0, 1)
        except ConfigurationError:
            raise
        except AlluxioError as error:
            is_closed = isinstance(error, UfsAccessDenied) and uri.startswith("/")
            errors.append(_closed(f"{uri.rstrip('/')}/{example}") if is_closed else error)
            del lengths[example]
        else:
            return example
    if errors and not any(isinstance(error, (ObjectArchived, NotFound, UfsFileChanged)) for error in errors):
        raise errors[0]
    return ""


async def _first_files(store: Ufs, uri: str) -> dict[str, int]:
    """Return the lengths of the files on the first page of a tree that has any; a large folder may be slow to walk."""
    with contextlib.suppress(TimeoutError, UnsortedListing):
        async with asyncio.timeout(SEARCH_TIMEOUT_S), contextlib.aclosing(store.tree(uri)) as pages:  # type: ignore[type-var]
            async for page in pages:
                if files := {at: each.length_bytes for at, each in page.entries if is_data(at, each.length_bytes)}:
                    return files
    return {}


def is_data(at: str, length_bytes: int) -> bool:
    """Return whether an entry of a tree is a file with content that is not hidden, and that a path can name."""
    if not length_bytes or at.endswith("/"):
        return False
    return not any(
        name.startswith(".") or paths.is_temporary(name) or paths.problem_of_name(name) for name in at.split("/")
    )


def example_among(lengths: Mapping[str, int]) -> str:
    """Return the file that shows best what a cache does: a table, and as large as a first try may be."""

    def merit(name: str) -> tuple[bool, bool, int]:
        fits = lengths[name] <= EXAMPLE_BYTES_MAX
        return fits, name.lower().endswith(TABLES), lengths[name] if fits else -lengths[name]

    return max(lengths, key=merit, default="")
