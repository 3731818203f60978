"""The settings of an S3 mount, from 2.9's properties; the mount's options take precedence over the site's."""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import dataclass, field

from pyalluxio.conf import Configuration
from pyalluxio.conf.masked import without_user
from pyalluxio.errors import ConfigurationError
from pyalluxio.ufs import encryption_options
from pyalluxio.ufs.objects.network import COPY_TIMEOUT_S
from pyalluxio.ufs.objects.object_errors import Place
from pyalluxio.ufs.objects.objects import Permissions
from pyalluxio.ufs.patience import Patience
from pyalluxio.ufs.s3.addresses import is_amazon_s3, is_path_style, region_in
from pyalluxio.ufs.s3.services import Service

REGION = "us-east-1"
ANONYMOUS = "alluxio.underfs.object.store.anonymous.enabled"
PROFILE = "alluxio.underfs.s3.profile"
PART_SIZE = "alluxio.underfs.s3.streaming.upload.partition.size"
_KEYS = "s3a.accessKeyId and s3a.secretKey"
_KEYS_OF_ENVIRONMENT = f"AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, a profile in ~/.aws, or {_KEYS}"
EXPRESS = "--x-s3"  # the suffix of Amazon's directory buckets
_IS_MD5 = "alluxio.underfs.object.store.etag.is.md5"
_REQUESTER_PAYS = "alluxio.underfs.s3.requester.pays.enabled"


@dataclass(frozen=True, slots=True)
class S3Settings:
    """One bucket, its service, and the credentials.

    endpoint       None: Amazon's own, or the one in the environment or `~/.aws/config`
    region         the first to try; None: requested from the service
    is_path_style  the bucket's name is in the path, not in the host name; None: that depends on the endpoint
    access_key     None: the credentials of the environment, of `~/.aws`, of the container or of the machine
    service        None: the known properties of the one at the endpoint
    part_bytes     of uploads, if the user has chosen a size
    folder_suffix  ending of the empty objects that keep folders
    are_etags_md5  None: that depends on the encryption, which the service is asked for
    expects_kms    the options say that the objects are encrypted with KMS or a customer's key
    encryption     botocore's arguments for new objects
    is_anonymous   requests are not signed
    profile        in `~/.aws`; its credentials take precedence over those of the environment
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
    copy_timeout_s: float = COPY_TIMEOUT_S
    patience: Patience = field(default_factory=Patience)
    part_bytes: int | None = None
    threads: int = 20
    proxy: str | None = field(default=None, repr=False)
    encryption: Mapping[str, str] = field(default_factory=dict)
    requester_pays: bool = False
    lists_by_v1: bool = False
    deletes_in_bulk: bool = True
    inherits_acl: bool = True
    user_names: Mapping[str, str] = field(default_factory=dict)
    service: Service | None = None
    folder_suffix: str = "/"
    are_etags_md5: bool | None = None
    expects_kms: bool = False
    is_anonymous: bool = False
    profile: str | None = None


def of_s3(bucket: str, conf: Configuration) -> S3Settings:
    """Return the settings of `s3://bucket`.

    Raises:   ConfigurationError: half of the credentials, or a value that does not parse.
    """
    key = "alluxio.underfs.s3."
    endpoint = _endpoint(conf.text_or_none(key + "endpoint"), is_secure=conf.boolean(key + "secure.http.enabled"))
    region = conf.text_or_none(key + "region") or conf.text_or_none(key + "endpoint.region")
    region = region or os.environ.get("AWS_REGION") or os.environ.get("AWS_DEFAULT_REGION")
    if not region and endpoint:
        region = region_in(endpoint) if is_amazon_s3(endpoint) else REGION
    about_encryption = encryption_settings(conf)
    encryption = {"ServerSideEncryption": "AES256"} if conf.boolean(key + "server.side.encryption.enabled") else {}
    host, port = conf.text_or_none(key + "proxy.host"), conf.text_or_none(key + "proxy.port")
    access_key, secret_key = _credentials(conf, "s3a.accessKeyId", "s3a.secretKey")
    # Ordinary users may mount with keys of their own, and must not reach the servers' profiles that way.
    profile = None if access_key else conf.text_or_none(PROFILE) or None
    return S3Settings(
        type_name="s3",
        bucket=bucket,
        place=Place(
            "S3",
            bucket,
            endpoint or "amazonaws.com",
            _KEYS if access_key else f"the profile {profile} in ~/.aws" if profile else _KEYS_OF_ENVIRONMENT,
            key + "endpoint",
            key + "region",
        ),
        endpoint=endpoint,
        region=region or None,
        is_path_style=_path_style(conf, endpoint),
        access_key=access_key,
        secret_key=secret_key,
        read_timeout_s=conf.duration_ms(key + "socket.timeout") / 1000,
        patience=_patience(conf),
        part_bytes=conf.size_bytes(PART_SIZE) if conf.is_set_by_user(PART_SIZE) else None,
        threads=conf.integer(key + "admin.threads.max"),
        proxy=f"http://{host}:{port or 80}" if host else None,
        encryption=encryption | encryption_options.s3_arguments(bucket, about_encryption),
        requester_pays=_requester_pays(conf),
        lists_by_v1=conf.boolean(key + "list.objects.v1"),
        deletes_in_bulk=conf.boolean(key + "bulk.delete.enabled"),
        inherits_acl=conf.boolean(key + "inherit.acl"),
        user_names=user_names(conf, key + "owner.id.to.username.mapping"),
        permissions=Permissions("", "", mode(conf, key + "default.mode")),
        folder_suffix=folder_suffix(conf, key + "directory.suffix"),
        are_etags_md5=conf.boolean(_IS_MD5) if conf.text_or_none(_IS_MD5) else None,
        expects_kms=encryption_options.algorithm_of(bucket, about_encryption) in ("SSE-KMS", "DSSE-KMS", "SSE-C"),
        is_anonymous=conf.boolean(ANONYMOUS),
        profile=profile,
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
        patience=Patience.of(conf),
        deletes_in_bulk=False,
        inherits_acl=False,
        are_etags_md5=conf.boolean(_IS_MD5) if conf.text_or_none(_IS_MD5) else True,
        permissions=Permissions("", "", mode(conf, "alluxio.underfs.gcs.default.mode")),
        folder_suffix=folder_suffix(conf, "alluxio.underfs.gcs.directory.suffix"),
    )


def encryption_settings(conf: Configuration) -> dict[str, str]:
    """Return the options and properties that are about encryption."""
    names = filter(encryption_options.is_about_encryption, conf.settings())
    return {name: conf.text_or_none(name) or "" for name in names}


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


def _patience(conf: Configuration) -> Patience:
    count, limit = "alluxio.underfs.s3.max.error.retry", "alluxio.underfs.s3.request.timeout"
    return Patience.of(conf)._replace(
        retries=None if conf.text_or_none(count) is None else conf.integer(count),
        read_max_s=conf.duration_ms(limit) / 1000 if conf.is_set_by_user(limit) else None,
    )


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


def _requester_pays(conf: Configuration) -> bool:
    """Return whether the mount accepts the charges; Hadoop's option and the variable of other tools count, too."""
    if conf.is_set_by_user(_REQUESTER_PAYS):
        return conf.boolean(_REQUESTER_PAYS)
    text = conf.text_or_none("fs.s3a.requester.pays.enabled") or os.environ.get("AWS_REQUEST_PAYER", "")
    return text.lower() in ("true", "requester")
