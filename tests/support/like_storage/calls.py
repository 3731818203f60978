"""What each call of a program does with boto3, and with the calls of the operating system.

These classes are the reference: they work directly on a storage. They are also two of the interfaces, since a program
changes only its address: `Bucket` works at the endpoint, and `Folder` on the mount.

S3 has no append or rename. There `Bucket` does what a careful program would do, so an object keeps what it had.
"""

from __future__ import annotations

import errno
import hashlib
import mimetypes
import os
import shutil
import stat
import time
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlencode

from botocore.exceptions import ClientError

from pyalluxio.errors import InvalidArgument
from tests.support.like_storage.programs import OTHER, Step
from tests.support.storage.amazon_front import OLD_S, OWNER, checksum

# The arguments of boto3 and s3fs. Conditions and checksums are added by `arguments_of`.
OPTIONS: dict[str, dict[str, Any]] = {
    "type": {"ContentType": "text/csv"},
    "metadata": {"Metadata": {"iv": "abc"}, "CacheControl": "no-cache"},
    "encoding": {"ContentEncoding": "br"},
    "tags": {"Tagging": "team=red"},
    "aes": {"ServerSideEncryption": "AES256"},
    "kms": {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "payroll"},
    "customer_key": {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32},
    "class": {"StorageClass": "STANDARD_IA"},
    "acl": {"ACL": "public-read"},
    "owner": {"ExpectedBucketOwner": OWNER},
    "wrong_owner": {"ExpectedBucketOwner": "999999999999"},
    "range": {"Range": "bytes=2-6"},
    "if_wrong_match": {"IfMatch": f'"{"0" * 32}"'},
}
_HEADERS = ("ContentType", "ContentEncoding", "CacheControl", "Metadata")
_OF_REQUEST = ("ServerSideEncryption", "SSEKMSKeyId", "StorageClass")  # a copy does not inherit these
MODE, OWNER_ID = 0o604, 1234
FOLDER = "folder"  # in a listing, in place of a size


class Failure(NamedTuple):
    """An error. `name` is the code of S3, the name of an errno, or else the class."""

    name: str
    text: str


def outcome(client: object, step: Step) -> Any:
    """Return the answer of a call, or its Failure."""
    try:
        return getattr(client, step.call)(step)
    except ClientError as error:
        return Failure(error.response["Error"]["Code"], str(error))
    except Exception as error:
        name = errno.errorcode.get(getattr(error, "errno", None), type(error).__name__)
        by_class = {FileNotFoundError: "ENOENT", FileExistsError: "EEXIST", IsADirectoryError: "EISDIR"}
        return Failure(by_class.get(type(error), name), f"{type(error).__name__}: {error}")


def arguments_of(step: Step, etag: str = "") -> dict[str, Any]:
    arguments: dict[str, Any] = {}
    for option in step.options:
        if option == "if_match":
            arguments["IfMatch"] = etag or OPTIONS["if_wrong_match"]["IfMatch"]
        elif option in OPTIONS:
            arguments |= OPTIONS[option]
        else:
            algorithm = option.removeprefix("wrong_")
            arguments[f"Checksum{algorithm.upper()}"] = checksum(algorithm, step.data if algorithm == option else b"?")
    return arguments


def is_old(time_s: float) -> bool:
    """Twins cannot have equal times, but both can tell whether a file is one of the program's first."""
    return time_s < time.time() - 86_400


def edited(data: bytes, step: Step) -> bytes:
    return step.data[:3] + data[len(step.data[:3]) :]


class Bucket:
    """The objects below a prefix. `etags` has the one that the last `stat` of each name has shown."""

    def __init__(self, s3: Any, bucket: str, prefix: str) -> None:
        self.s3, self.bucket, self.prefix = s3, bucket, prefix
        self.etags: dict[str, str] = {}
        self._uploads: dict[int, tuple[dict[str, str], str]] = {}  # the arguments that name each, and its part's ETag
        self._refusals: dict[int, ClientError] = {}  # of uploads, by the same numbers

    def at(self, name: str) -> dict[str, str]:
        return {"Bucket": self.bucket, "Key": self.prefix + name}

    def _arguments(self, step: Step) -> dict[str, Any]:
        return {**self.at(step.name), **arguments_of(step, self.etags.get(step.name, ""))}

    def read(self, step: Step) -> bytes:
        return self.s3.get_object(**self._arguments(step))["Body"].read()

    def stat(self, step: Step) -> dict[str, Any]:
        self.etags.pop(step.name, None)
        head = self.s3.head_object(**self.at(step.name))
        self.etags[step.name] = head["ETag"]
        return {
            "size": head["ContentLength"],
            "is_old": is_old(head["LastModified"].timestamp()),
            "etag": head["ETag"],
            **{name: head.get(name) for name in _HEADERS + _OF_REQUEST},
        }

    def list(self, step: Step) -> dict[str, int | str]:
        """Return the sizes of the entries of a folder; the name of a folder ends with a slash."""
        return self._listed(step.name, Delimiter="/")

    def walk(self, step: Step) -> dict[str, int | str]:
        return self._listed(step.name, PaginationConfig={"PageSize": 2 + step.number % 4})

    def _listed(self, folder: str, **arguments: Any) -> dict[str, int | str]:
        prefix, entries = self.prefix + (f"{folder}/" if folder else ""), []
        for page in self.s3.get_paginator("list_objects_v2").paginate(Bucket=self.bucket, Prefix=prefix, **arguments):
            files = [(each["Key"], each["Size"]) for each in page.get("Contents", ())]
            entries += sorted([*files, *((each["Prefix"], FOLDER) for each in page.get("CommonPrefixes", ()))])
        assert [key for key, _ in entries] == sorted(dict(entries)), f"out of order: {entries}"
        return {key.removeprefix(prefix): size for key, size in entries}

    def download(self, step: Step) -> dict[str, bytes]:
        names = (name for name in self._listed(step.name) if name and not name.endswith("/"))
        return {name: self.read(step._replace(name=f"{step.name}/{name}" if step.name else name)) for name in names}

    def write(self, step: Step, **conditions: str) -> None:
        arguments = self._arguments(step) | conditions
        if step.by == "mount" and self._exists(step.name):  # a mount opens the file that is there, and empties it
            arguments |= self._kept(step.name)
            arguments.pop("ContentEncoding", None)  # which was that of the old bytes
        elif step.by not in ("endpoint", "cache_s3", OTHER) and (guessed := mimetypes.guess_type(step.name)[0]):
            arguments["ContentType"] = guessed  # as `aws s3 cp` does
        self.s3.put_object(Body=step.data, **arguments)

    abandon = write

    def create(self, step: Step) -> None:
        self.write(step, IfNoneMatch="*")

    def append(self, step: Step) -> None:
        if not self._exists(step.name):
            self.write(step)
        elif step.data:
            self.s3.put_object(**self.at(step.name), Body=self.read(step) + step.data, **self._kept(step.name))

    def edit(self, step: Step) -> None:
        data = self.read(step)
        if step.data:
            self.s3.put_object(**self.at(step.name), Body=edited(data, step), **self._kept(step.name))

    def _exists(self, name: str) -> bool:
        keys = self.s3.list_objects_v2(Bucket=self.bucket, Prefix=self.prefix + name, MaxKeys=1).get("Contents", ())
        return any(each["Key"] == self.prefix + name for each in keys)

    def _kept(self, name: str) -> dict[str, Any]:
        """Return the arguments that give a new object all that this one has."""
        head, tags = self.s3.head_object(**self.at(name)), self.s3.get_object_tagging(**self.at(name))["TagSet"]
        tagging = {"Tagging": urlencode({each["Key"]: each["Value"] for each in tags})} if tags else {}
        return {each: head[each] for each in _HEADERS + _OF_REQUEST if head.get(each)} | tagging

    def copy(self, step: Step) -> None:
        if step.by == "endpoint":
            self.s3.copy_object(**self.at(step.other), CopySource=self.at(step.name), **arguments_of(step))
        else:
            self._duplicate(step.name, step.other)

    def _duplicate(self, name: str, other: str) -> None:
        kept = {each: value for each, value in self._kept(name).items() if each in _OF_REQUEST}
        self.s3.copy_object(**self.at(other), CopySource=self.at(name), **kept)

    def link(self, step: Step) -> None:
        if self._exists(step.name) and self._exists(step.other):
            raise FileExistsError(step.other)
        self._duplicate(step.name, step.other)

    def rename(self, step: Step) -> None:
        self._duplicate(step.name, step.other)
        self.delete(step)

    def rename_folder(self, step: Step) -> None:
        if not (names := self._listed(step.name)):
            raise FileNotFoundError(step.name)
        for name in names:
            self.rename(step._replace(name=f"{step.name}/{name}", other=f"{step.other}/{name}"))

    def delete(self, step: Step) -> None:
        self.s3.delete_object(**self._arguments(step))

    def delete_many(self, step: Step) -> None:
        arguments = self._arguments(step)
        entry = {"Key": arguments["Key"]} | ({"ETag": arguments["IfMatch"]} if "IfMatch" in arguments else {})
        for error in self.s3.delete_objects(Bucket=self.bucket, Delete={"Objects": [entry]}).get("Errors", ()):
            raise ClientError({"Error": error}, "DeleteObjects")

    def take(self, step: Step) -> bytes:
        """Move a file out of the storage."""
        data = self.read(step)
        if step.number % 2:  # as a copy to another bucket does
            self.s3.get_object_tagging(**self.at(step.name))
        self.delete(step)
        return data

    def delete_tree(self, step: Step) -> None:
        for name in self._listed(step.name):
            self.s3.delete_object(**self.at(f"{step.name}/{name}"))

    def mkdir(self, step: Step) -> None:
        if not self._listed(step.name):
            self.s3.put_object(**self.at(f"{step.name}/"))

    def rmdir(self, step: Step) -> None:
        names = self._listed(step.name)
        if names.keys() != {""}:
            raise OSError(errno.ENOTEMPTY if names else errno.ENOENT, step.name)
        self.s3.delete_object(**self.at(f"{step.name}/"))

    def tag(self, step: Step) -> None:
        tags = [{"Key": "step", "Value": str(step.number)}]
        self.s3.put_object_tagging(**self.at(step.name), Tagging={"TagSet": tags})

    def pin(self, step: Step) -> None:
        self.s3.head_object(**self.at(step.name))

    def begin(self, step: Step) -> None:
        """Begin an upload in parts, and send its only part."""
        arguments = self._arguments(step)
        try:
            upload = {**self.at(step.name), "UploadId": self.s3.create_multipart_upload(**arguments)["UploadId"]}
        except ClientError as error:
            self._refusals[step.number] = error
            raise
        key = {name: value for name, value in arguments.items() if name.startswith("SSECustomer")}
        self._uploads[step.number] = upload, self.s3.upload_part(**upload, **key, PartNumber=1, Body=step.data)["ETag"]

    def complete(self, step: Step) -> None:
        """Complete the upload that the step with the same number has begun."""
        if step.number in self._refusals:
            raise self._refusals[step.number]
        upload, etag = self._uploads.pop(step.number)
        self.s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})


class Folder:
    """The files below a folder. `outside` is the folder outside the storage into which links point."""

    def __init__(self, root: Path, outside: Path) -> None:
        self.root, self.outside = root, outside
        self.etags: dict[str, str] = {}

    def _new(self, name: str) -> Path:
        (path := self.root / name).parent.mkdir(parents=True, exist_ok=True)
        return path

    def _etag(self, name: str) -> str:
        return hashlib.md5((self.root / name).read_bytes()).hexdigest()

    def _check(self, step: Step) -> None:
        """Decide the options of a request to the endpoint, as far as a folder can."""
        arguments = arguments_of(step, self.etags.get(step.name, ""))
        if "ServerSideEncryption" in arguments:
            raise ClientError({"Error": {"Code": "NotImplemented"}}, "PutObject")
        if any(option.startswith("wrong_") for option in step.options):
            raise ClientError({"Error": {"Code": "BadDigest"}}, "PutObject")
        if "IfMatch" in arguments and arguments["IfMatch"] != self._etag(step.name):
            raise ClientError({"Error": {"Code": "PreconditionFailed"}}, step.call)

    def read(self, step: Step) -> bytes:
        self._check(step)
        data = (self.root / step.name).read_bytes()
        if "range" in step.options and len(data) < 3:
            raise ClientError({"Error": {"Code": "InvalidRange"}}, "GetObject")
        return data[2:7] if "range" in step.options else data

    def stat(self, step: Step) -> dict[str, Any]:
        self.etags.pop(step.name, None)
        status = (path := self.root / step.name).stat()
        if stat.S_ISDIR(status.st_mode):
            raise IsADirectoryError(step.name)
        if step.by == "endpoint":
            self.etags[step.name] = self._etag(step.name)
        posix = {"mode": oct(status.st_mode), "is_link": path.is_symlink()}
        return {"size": status.st_size, "is_old": is_old(status.st_mtime), **posix}

    def list(self, step: Step) -> dict[str, int | str]:
        entries = [each for each in (self.root / step.name).iterdir() if each.exists()]
        return dict((f"{it.name}/", FOLDER) if it.is_dir() else (it.name, it.stat().st_size) for it in entries)

    def download(self, step: Step) -> dict[str, bytes]:
        return files_below(self.root / step.name)

    def walk(self, step: Step) -> dict[str, int | str]:
        return {name: len(data) for name, data in self.download(step).items()}

    def write(self, step: Step) -> None:
        self._check(step)
        if step.by != OTHER:
            self._new(step.name).write_bytes(step.data)
            return
        # As `rsync -a` and `tar` do it: with the time of the source, and by a rename.
        path, temporary = self._new(step.name), self.outside / "temporary"
        try:
            temporary.write_bytes(step.data)
            os.utime(temporary, (OLD_S, OLD_S))
            temporary.rename(path)
        finally:
            temporary.unlink(missing_ok=True)

    abandon = write

    def create(self, step: Step) -> None:
        with self._new(step.name).open("xb") as file:
            file.write(step.data)

    def append(self, step: Step) -> None:
        with self._new(step.name).open("ab") as file:
            file.write(step.data)

    def edit(self, step: Step) -> None:
        with (self.root / step.name).open("r+b") as file:
            file.write(edited(b"", step))

    def copy(self, step: Step) -> None:
        data = (self.root / step.name).read_bytes()
        mode = 0o666 if step.by == "endpoint" else (self.root / step.name).stat().st_mode & 0o777  # as `cp` does
        with open(self._new(step.other), "wb", opener=lambda path, flags: os.open(path, flags, mode)) as file:
            file.write(data)

    def link(self, step: Step) -> None:
        (self.root / step.name).lstat()
        os.link(self.root / step.name, self._new(step.other), follow_symlinks=False)

    def symlink(self, step: Step) -> None:
        self._new(step.name).symlink_to(step.other.replace("OUTSIDE", str(self.outside)))

    def rename(self, step: Step) -> None:
        (source := self.root / step.name).lstat()
        target = self._new(step.other)
        if source.is_symlink() and source.exists() and source.resolve() == target.parent.resolve() / target.name:
            why = "are the same file"  # as `mv` says
            raise OSError(errno.EINVAL, why) if step.by == "mount" else InvalidArgument(why)
        source.rename(target)

    rename_folder = rename

    def delete(self, step: Step) -> None:
        self._check(step)
        (self.root / step.name).unlink()

    delete_many = delete

    def take(self, step: Step) -> bytes:
        data = self.read(step)
        (self.root / step.name).unlink()
        return data

    def delete_tree(self, step: Step) -> None:
        """Do what `rm -r` does."""
        if (path := self.root / step.name).is_symlink():
            path.unlink()
        else:
            shutil.rmtree(path)

    def mkdir(self, step: Step) -> None:
        (self.root / step.name).mkdir(parents=True, exist_ok=True)

    def rmdir(self, step: Step) -> None:
        (self.root / step.name).rmdir()

    def chmod(self, step: Step) -> None:
        (self.root / step.name).chmod(MODE)

    def chown(self, step: Step) -> None:
        os.chown(self.root / step.name, OWNER_ID, OWNER_ID)

    def setxattr(self, step: Step) -> None:
        os.setxattr(self.root / step.name, "user.origin", b"%d" % step.number)

    def pin(self, step: Step) -> None:
        (self.root / step.name).stat()

    def begin(self, step: Step) -> None:
        """Do nothing: `complete` has the same bytes."""

    def complete(self, step: Step) -> None:
        self.write(step)


def files_below(folder: Path) -> dict[str, bytes]:
    """Return the bytes of all files below a folder, also of those behind links."""
    paths = (Path(parent, name) for parent, _, names in os.walk(folder, followlinks=True) for name in names)
    return {str(path.relative_to(folder)): path.read_bytes() for path in paths if path.exists()}
