"""Maps schemes to implementations."""

from __future__ import annotations

import importlib.util
import sys
from collections.abc import Callable, Mapping, Set
from typing import TYPE_CHECKING

from pyalluxio.errors import ConfigurationError, InvalidArgument
from pyalluxio.passwords import shown_uri
from pyalluxio.runtime.portable import IS_LINUX
from pyalluxio.schemes import BUCKET_SCHEMES, scheme_of
from pyalluxio.ufs import nowhere
from pyalluxio.ufs.interface import Ufs

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

OPENS_FOLDERS = "alluxio.underfs.local.enabled"
# The options of a mount that name a file on the servers.
_FILE_OPTIONS = ("fs.gcs.credential.path", "alluxio.underfs.hdfs.configuration")

Factory = Callable[[str, Mapping[str, str], "Configuration | None"], Ufs]


def _open_local(uri: str, options: Mapping[str, str], conf: Configuration | None) -> Ufs:
    from pyalluxio.ufs.local.local import LocalUfs  # late: it imports modules that only Unix has

    return LocalUfs(uri)


def _open_bucket(uri: str, options: Mapping[str, str], conf: Configuration | None) -> Ufs:
    # Imported late: the command line uses this module, and must not load the libraries of object stores.
    from pyalluxio.ufs.buckets import open_bucket

    return open_bucket(uri, options, conf)


def _open_hdfs(uri: str, options: Mapping[str, str], conf: Configuration | None) -> Ufs:
    from pyalluxio.ufs.hdfs.settings import open_hdfs

    return open_hdfs(uri, options, conf)


# Unsupported schemes of Alluxio 2.9 and Hadoop: services with an S3 interface and its address, schemes with another
# name, and file systems to mount on every host.
_S3_SERVICES = {
    "oss": "https://oss-cn-hangzhou.aliyuncs.com",
    "cos": "https://cos.ap-guangzhou.myqcloud.com",
    "cosn": "https://cos.ap-guangzhou.myqcloud.com",
    "obs": "https://obs.cn-north-4.myhuaweicloud.com",
    "kodo": "https://s3.cn-east-1.qiniucs.com",
    "swift": "http://host:8080",
    "o3fs": "http://host:9878",
    "ofs": "http://host:9878",
}
_RENAMED = {"gcs": "gs", "s3n": "s3", "adl": "abfs", "viewfs": "hdfs", "webhdfs": "hdfs", "swebhdfs": "hdfs"}
_MOUNTED = ("ceph", "cephfs", "cephfs-hadoop", "glusterfs", "maprfs", "nfs", "smb")

_factories: dict[str, Factory] = {"": _open_local, "file": _open_local, "hdfs": _open_hdfs}
_factories |= dict.fromkeys(BUCKET_SCHEMES, _open_bucket)
# The libraries that pyalluxio-client has only with its extra `storage`.
_LIBRARIES: dict[Factory, tuple[str, ...]] = {
    _open_bucket: ("obstore", "botocore", "urllib3", "defusedxml"),
    _open_hdfs: ("hdfs_native",),
}


def open(uri: str, options: Mapping[str, str] | None = None, conf: Configuration | None = None) -> Ufs:  # noqa: A001
    """Return the under storage at `uri`; opening does no I/O.

    `options` are the mount's own properties, which take precedence over `conf`.
    Raises:   InvalidArgument: the scheme is not supported, or a path without scheme is not absolute.
              ConfigurationError: this installation cannot open it, see `why_unusable`.
    """
    scheme = scheme_of(uri)
    if scheme == nowhere.SCHEME:
        return nowhere.NowhereUfs(uri)
    factory = _factories.get(scheme)
    if factory is None:
        known = ", ".join(f"{name}://" for name in sorted(_factories) if name)
        fix = _advice(scheme) or f"Use an absolute path or one of {known}."
        raise InvalidArgument(f"No under storage serves {uri}: the scheme {scheme}:// is unknown. {fix}")
    if why := why_unusable(uri):
        raise ConfigurationError(why)
    return factory(uri, options or {}, conf)


def require_allowed(uri: str, conf: Configuration | None) -> None:
    """Raise InvalidArgument for a mounted folder that this host keeps closed, also to superusers and other masters."""
    if conf is None or conf.boolean(OPENS_FOLDERS) or not is_folder(uri):
        return
    if conf.role != "master" or uri != conf.text("alluxio.master.mount.table.root.ufs").rstrip("/"):
        raise InvalidArgument(
            f"This server does not open its folder {uri}, since {OPENS_FOLDERS} is false, as in a shared cache. Mount "
            "a bucket or HDFS."
        )


def is_folder(uri: str) -> bool:
    return _factories.get(scheme_of(uri)) is _open_local


def host_path_of(uri: str, options: Mapping[str, str], conf: Configuration) -> str:
    """Return a file or folder of the servers' hosts that a mount names; "" if there is none.

    An option may also change the servers' own value of a property, which refers to that option with `${…}`.
    """
    if is_folder(folder := shown_uri(uri)):
        return folder
    of_mount = conf.with_mount_options(options)
    for key in _FILE_OPTIONS:
        if of_mount.raw(key) != conf.raw(key) or of_mount.text_or_none(key) != conf.text_or_none(key):
            return of_mount.raw(key) or ""
    return ""


def why_unusable(uri: str) -> str:
    """Return sentences on what this installation lacks for a kind of storage; "" if nothing. Imports no library."""
    scheme = scheme_of(uri)
    factory = _factories.get(scheme)
    if factory is _open_local and not IS_LINUX:
        return "Folders can be read directly only on Linux."
    needed = _LIBRARIES.get(factory, ()) if factory else ()
    missing = [name for name in needed if not sys.modules.get(name) and not importlib.util.find_spec(name)]
    if not missing:
        return ""
    return f'Reading {scheme}:// directly needs {", ".join(missing)}: run pip install "pyalluxio-client[storage]".'


def load_libraries(schemes: Set[str]) -> None:
    """Load what the first request to a bucket needs, which takes ten times as long as the request; asks no service."""
    if not schemes.isdisjoint(BUCKET_SCHEMES):
        importlib.import_module("pyalluxio.ufs.buckets")
    if not schemes.isdisjoint(("s3", "s3a")):
        from pyalluxio.ufs.s3.connection import load_description

        load_description()


def use_of_server_rights(uri: str, options: Mapping[str, str], conf: Configuration) -> str:
    """Return a clause that says how a mount would use the rights of the servers; "" if it has its own credentials.

    Raises:   InvalidArgument, ConfigurationError: the URI or an option is wrong.
    """
    for name, value in options.items():
        if "${" in value:
            return f"its option {name} refers to the servers' properties"
    factory = _factories.get(scheme_of(uri))
    if factory is None:
        return ""  # it cannot be opened, and that error is more useful
    if factory is not _open_bucket:
        return "the servers would access it as their own user"
    from pyalluxio.ufs.buckets import missing_credentials

    missing = missing_credentials(uri, options, conf)
    return f"it would use the servers' credentials, since its options lack {missing}" if missing else ""


def register(scheme: str, factory: Factory) -> None:
    """Add a scheme in this process."""
    _factories[scheme] = factory


def _advice(scheme: str) -> str:
    """Return a sentence with the replacement for `scheme://`; "" if the scheme is unknown."""
    if scheme in _S3_SERVICES:
        return (
            "Use the S3 interface of that service: s3://bucket/folder, s3a.accessKeyId, s3a.secretKey, and its "
            f"address, such as alluxio.underfs.s3.endpoint={_S3_SERVICES[scheme]}."
        )
    if scheme in _RENAMED:
        return f"Use {_RENAMED[scheme]}://."
    if scheme in _MOUNTED:
        return "Mount that file system at the same path on every host, and use this path."
    return ""
