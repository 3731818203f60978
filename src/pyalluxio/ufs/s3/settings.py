"""The settings of an S3 mount, from 2.9's properties; the mount's options take precedence over the site's."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from pyalluxio.conf import Configuration
from pyalluxio.conf.masked import without_user
from pyalluxio.errors import ConfigurationError
from pyalluxio.ufs.objects.object_errors import Place
from pyalluxio.ufs.objects.objects import Permissions
from pyalluxio.ufs.s3.services import Service

COPY_TIMEOUT_S = 900.0  # MinIO and others reply after everything is copied: 5 GiB, at 6 MB/s or more
RETRIES = 3
REGION = "us-east-1"
ANONYMOUS = "alluxio.underfs.object.store.anonymous.enabled"
_KEYS = "s3a.accessKeyId and s3a.secretKey"
_KEYS_OF_ENVIRONMENT = f"AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, a profile in ~/.aws, or {_KEYS}"
_AMAZON = re.compile(r"(?:^|[./])s3[.-](?:dualstack\.)?([a-z0-9-]+)\.amazonaws\.com")
_HOST_STYLE_ONLY = (".aliyuncs.com",)
_IS_MD5 = "alluxio.underfs.object.store.etag.is.md5"
_ENCRYPTION_OF_HADOOP = ("fs.s3a.encryption.algorithm", "fs.s3a.server-side-encryption-algorithm")


@dataclass(frozen=True, slots=True)
class S3Settings:
    """One bucket, its service, and the credentials.

    endpoint       None: Amazon's own, or the one in the environment or `~/.aws/config`
    region         None: requested from the service
    is_path_style  the bucket's name is in the path, not in the host name; None: that depends on the endpoint
    access_key     None: the credentials of the environment, of `~/.aws`, of the container or of the machine
    service        None: the known properties of the one at the endpoint
    folder_suffix  ending of the empty objects that keep folders
    are_etags_md5  None: that depends on the encryption, which the service is asked for
    expects_kms    the options say that the objects are encrypted with KMS or a customer's key
    is_anonymous   requests are not signed
    """

    type_name: str
    bucket: str
    place: Place
    endpoint: str | None
    region: str | None
    is_path_style: bool | None
    access_key: str | None = field(repr=False)
    secret_key: str | None = field(repr=False)
    permissions: Permissions
    read_timeout_s: float = 50.0
    request_timeout_s: float = 60.0
    copy_timeout_s: float = COPY_TIMEOUT_S
    retries: int = RETRIES
    threads: int = 20
    proxy: str | None = None
    is_encrypted: bool = False
    lists_by_v1: bool = False
    deletes_in_bulk: bool = True
    inherits_acl: bool = True
    user_names: Mapping[str, str] = field(default_factory=dict)
    service: Service | None = None
    folder_suffix: str = "/"
    are_etags_md5: bool | None = None
    expects_kms: bool = False
    is_anonymous: bool = False


def of_s3(bucket: str, conf: Configuration) -> S3Settings:
    """Return the settings of `s3://bucket`.

    Raises:   ConfigurationError: half of the credentials, or a value that does not parse.
    """
    key = "alluxio.underfs.s3."
    endpoint = _endpoint(conf.text_or_none(key + "endpoint"), is_secure=conf.boolean(key + "secure.http.enabled"))
    region = conf.text_or_none(key + "region") or conf.text_or_none(key + "endpoint.region")
    region = region or os.environ.get("AWS_REGION") or os.environ.get("AWS_DEFAULT_REGION")
    if not region and endpoint:
        amazon = _AMAZON.search(endpoint)
        region = amazon[1] if amazon else REGION
    host, port = conf.text_or_none(key + "proxy.host"), conf.text_or_none(key + "proxy.port")
    retries = conf.text_or_none(key + "max.error.retry")
    access_key, secret_key = _credentials(conf, "s3a.accessKeyId", "s3a.secretKey")
    return S3Settings(
        type_name="s3",
        bucket=bucket,
        place=Place(
            "S3",
            bucket,
            endpoint or "amazonaws.com",
            _KEYS if access_key else _KEYS_OF_ENVIRONMENT,
            key + "endpoint",
            key + "region",
        ),
        endpoint=endpoint,
        region=region or None,
        is_path_style=_path_style(conf, endpoint),
        access_key=access_key,
        secret_key=secret_key,
        read_timeout_s=conf.duration_ms(key + "socket.timeout") / 1000,
        request_timeout_s=conf.duration_ms(key + "request.timeout") / 1000,
        retries=RETRIES if retries is None else conf.integer(key + "max.error.retry"),
        threads=conf.integer(key + "admin.threads.max"),
        proxy=f"http://{host}:{port or 80}" if host else None,
        is_encrypted=conf.boolean(key + "server.side.encryption.enabled"),
        lists_by_v1=conf.boolean(key + "list.objects.v1"),
        deletes_in_bulk=conf.boolean(key + "bulk.delete.enabled"),
        inherits_acl=conf.boolean(key + "inherit.acl"),
        user_names=user_names(conf, key + "owner.id.to.username.mapping"),
        permissions=Permissions("", "", mode(conf, key + "default.mode")),
        folder_suffix=folder_suffix(conf, key + "directory.suffix"),
        are_etags_md5=conf.boolean(_IS_MD5) if conf.text_or_none(_IS_MD5) else None,
        expects_kms=any(
            (conf.text_or_none(name) or "").upper() in ("SSE-KMS", "DSSE-KMS", "SSE-C")
            for name in _ENCRYPTION_OF_HADOOP
        ),
        is_anonymous=conf.boolean(ANONYMOUS),
    )


def of_gcs(bucket: str, conf: Configuration) -> S3Settings:
    """Return the settings of `gs://bucket` with Google Cloud's keys for its S3 interface."""
    access_key, secret_key = _credentials(conf, "fs.gcs.accessKeyId", "fs.gcs.secretAccessKey")
    endpoint = gcs_endpoint(conf)
    keys = "fs.gcs.accessKeyId and fs.gcs.secretAccessKey"
    return S3Settings(
        type_name="gcs",
        bucket=bucket,
        place=Place("Google Cloud Storage", bucket, endpoint, keys, "the network"),
        endpoint=endpoint,
        region="auto",
        is_path_style=True,
        access_key=access_key,
        secret_key=secret_key,
        deletes_in_bulk=False,
        inherits_acl=False,
        are_etags_md5=conf.boolean(_IS_MD5) if conf.text_or_none(_IS_MD5) else True,
        permissions=Permissions("", "", mode(conf, "alluxio.underfs.gcs.default.mode")),
        folder_suffix=folder_suffix(conf, "alluxio.underfs.gcs.directory.suffix"),
    )


def gcs_endpoint(conf: Configuration) -> str:
    """Return the address of Google Cloud Storage; Hadoop's driver has a property for another one."""
    return without_user(conf.text_or_none("fs.gs.storage.root.url") or "https://storage.googleapis.com").rstrip("/")


def mode(conf: Configuration, key: str) -> int:
    """Return permission bits that are written in octal."""
    text = conf.text(key)
    try:
        return int(text, 8) & 0o777
    except ValueError:
        raise ConfigurationError(f"{key}={text} is not valid: write the mode in octal, such as 0755.") from None


def folder_suffix(conf: Configuration, key: str) -> str:
    """Return the ending of the objects that keep folders."""
    suffix = conf.text_or_none(key) or "/"
    if suffix != "/" and "/" in suffix:
        raise ConfigurationError(f"{key}={suffix} is not valid: write / or an ending without a slash, as _$folder$.")
    return suffix


def user_names(conf: Configuration, key: str) -> dict[str, str]:
    """Return {owner id: user name} from `id1=user1;id2=user2`."""
    pairs = (pair.partition("=") for pair in (conf.text_or_none(key) or "").split(";"))
    return {owner.strip(): name.strip() for owner, _, name in pairs if name.strip()}


def _credentials(conf: Configuration, id_key: str, secret_name: str) -> tuple[str | None, str | None]:
    access_key, secret_key = conf.text_or_none(id_key), conf.text_or_none(secret_name)
    if bool(access_key) != bool(secret_key):
        there, missing = (id_key, secret_name) if access_key else (secret_name, id_key)
        raise ConfigurationError(f"{there} is set and {missing} is not: set both, or none to use the environment's.")
    return access_key or None, secret_key or None


def _endpoint(text: str | None, *, is_secure: bool) -> str | None:
    if not text:
        return None
    address = without_user(text).rstrip("/")  # the libraries would not send a password, but show it in their errors
    return address if "://" in address else f"{'https' if is_secure else 'http'}://{address}"


def _path_style(conf: Configuration, endpoint: str | None) -> bool | None:
    """Return whether the bucket's name is in the path; None if that depends on an address that is not known yet."""
    key = "alluxio.underfs.s3.disable.dns.buckets"
    if conf.is_set_by_user(key):
        return conf.boolean(key)
    return None if endpoint is None else is_path_style(endpoint)


def is_path_style(endpoint: str) -> bool:
    """Return whether a service expects the bucket in the path, unless the user has set it.

    Source:   2.9 puts it into the host name unless `disable.dns.buckets` is true; differs: only for Amazon and services
              that require it, since few others have such host names.
    """
    return "amazonaws.com" not in endpoint and not endpoint.endswith(_HOST_STYLE_ONLY)
