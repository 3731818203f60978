"""Connections to a bucket with both libraries, which get the same address, region, credentials, network and headers.

botocore finds these in the environment and in `~/.aws`, and passes them to obstore. By itself, obstore would interpret
the same variables differently, and send requests to another bucket.

A configured region is only the first guess: `AWS_REGION` is often that of the machine. If the service refuses it, or
refuses credentials that their file no longer has, `corrected` replaces the connections of both libraries together.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import hashlib
import json
import logging
import os
import threading
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from http import HTTPStatus
from pathlib import Path
from typing import Any

import msgspec

from pyalluxio.conf.masked import shown_address
from pyalluxio.errors import StorageMisconfigured
from pyalluxio.ufs.objects.guarded_pools import guarded_pools
from pyalluxio.ufs.objects.network import CONNECT_TIMEOUT_S, ONE_ATTEMPT, Network
from pyalluxio.ufs.objects.parted_writer import PART_THREADS
from pyalluxio.ufs.s3 import handlers
from pyalluxio.ufs.s3.addresses import is_amazon_s3, is_path_style, region_in
from pyalluxio.ufs.s3.direct_requests import DirectRequests
from pyalluxio.ufs.s3.settings import EXPRESS, REGION, S3Settings

log = logging.getLogger(__name__)

# obstore requests new credentials when the old ones are valid for at most this time.
_RENEWED_BEFORE = timedelta(minutes=5)
# obstore keeps credentials for this time if they are valid for twice as long, else not at all.
_CREDENTIALS_FOR = timedelta(minutes=5)
_FROM_FILES = ("shared-credentials-file", "config-file")  # botocore reads these credentials only once
_FILES = {"AWS_SHARED_CREDENTIALS_FILE": "~/.aws/credentials", "AWS_CONFIG_FILE": "~/.aws/config"}
# Amazon's codes for a wrong region, and for old credentials. The reply to a HEAD has only its status, so revoked keys
# look like a missing permission.
_OTHER_REGION = {"PermanentRedirect", "TemporaryRedirect", "AuthorizationHeaderMalformed", "400"}
_OTHER_REGION |= {"IllegalLocationConstraintException"}
_OLD_KEYS = {"ExpiredToken", "InvalidToken", "InvalidAccessKeyId", "SignatureDoesNotMatch", "AccessDenied"}
CORRECTABLE = frozenset(_OTHER_REGION | _OLD_KEYS)
_one_at_a_time = threading.Lock()  # a session is not thread-safe, but its clients are


@dataclass(frozen=True, slots=True)
class Connection:
    """The clients of both libraries.

    store        obstore's
    client       botocore's
    patient      botocore's for requests with a reply after the data is copied, which may take minutes
    settings     with the address and the region that they use
    credentials  botocore's; None if requests are not signed
    direct       None behind a proxy, and for directory buckets
    """

    store: Any
    client: Any
    patient: Any
    settings: S3Settings
    credentials: Any
    direct: DirectRequests | None = None


def located(settings: S3Settings) -> S3Settings:
    """Return the settings with the address of the service, which may be in the environment or `~/.aws/config`.

    An address that names a region accepts no other, so that one replaces the region of the settings.
    """
    guess, address = _configured_region(settings) or REGION, settings.endpoint
    if address is None:
        address = _client(replace(settings, is_anonymous=True), guess, Network("")).meta.endpoint_url
    style = is_path_style(address) if settings.is_path_style is None else settings.is_path_style
    region = settings.region if region_in(address) in (None, guess) else region_in(address)
    place = msgspec.structs.replace(settings.place, address=address, proxy=Network.shown_proxy(address, settings.proxy))
    return replace(settings, region=region, is_path_style=style, place=place)


def _configured_region(settings: S3Settings) -> str | None:
    with _one_at_a_time:
        return settings.region or _session(settings.profile).get_config_variable("region") or None


def has_credentials(settings: S3Settings) -> bool:
    """Return whether the settings or the environment have any; blocks. Raises the errors of botocore."""
    from botocore.exceptions import NoCredentialsError

    _network(settings)  # a role may be requested from a host with a private authority
    try:
        _credentials(settings).get_frozen_credentials()
    except NoCredentialsError:
        return False
    return True


def address_and_region(settings: S3Settings) -> tuple[str, str]:
    """Return where Amazon's own tools would reach a bucket, after one attempt to ask its service; blocks.

    Like those tools, this takes the region of the profile, too, and follows Amazon to the bucket's own region.

    settings  the result of `located`

    Raises:   the errors of botocore: the service does not answer, or the credentials cannot be fetched.
    """
    from botocore.exceptions import ClientError

    configured = _configured_region(settings)
    try:
        region = _ask_region(replace(settings, read_timeout_s=2 * CONNECT_TIMEOUT_S))
    except ClientError:  # the first request for the mount's own folder reports it
        region = None
    if not region or (configured and not is_amazon_s3(settings.place.address)):
        region = configured or REGION
    settings = located(replace(settings, region=region))
    url, _ = _address_of(_client(replace(settings, is_anonymous=True), region, Network("")), settings.bucket)
    # Only the address of the bucket shows that the profile asks for acceleration.
    address = url.replace(f"//{settings.bucket}.", "//", 1) if ".s3-accelerate." in url else settings.place.address
    return address, settings.region or region


def connect(settings: S3Settings) -> Connection:
    """Connect to a bucket; blocks, since it may request the region and credentials.

    settings  the result of `located`
    """
    if settings.region is None:
        settings = located(replace(settings, region=_ask_region(settings) or _configured_region(settings) or REGION))
    region, network = settings.region or REGION, _network(settings)
    credentials = None if settings.is_anonymous else _credentials(settings)
    client = _client(settings, region, network)
    patience_s = max(settings.read_timeout_s, settings.copy_timeout_s)
    patient = _client(settings, region, network, patience_s)
    url, is_in_path = address = _address_of(client, settings.bucket)
    store = _obstore(settings, region, address, credentials, network)
    direct = None
    if not network.proxies and not _has_sessions(settings):
        url = f"{url}/{settings.bucket}" if is_in_path else url
        direct = DirectRequests(url, region, credentials, settings, network)
    return Connection(store, client, patient, settings, credentials, direct)


def corrected(refused: Connection, code: str) -> Connection:
    """Return a connection with newer credentials or the bucket's own region, else the refused one; blocks.

    code  of the refusal, one of `CORRECTABLE`

    Raises:   StorageMisconfigured: the endpoint cannot serve the bucket's region.  The errors of botocore.
    """
    from botocore.exceptions import ClientError

    settings = refused.settings
    if _reload_credentials(refused.credentials, settings.profile):
        log.info("The bucket %s is used with the new credentials in their file.", settings.bucket)
        return connect(settings)
    try:
        region = _region_of(refused.client, settings.bucket) if code in _OTHER_REGION else None
    except ClientError:  # the first refusal says more
        return refused
    if region in (None, settings.region):
        return refused
    moved = located(replace(settings, region=region))
    if moved.region != region:
        raise StorageMisconfigured(
            f"The bucket {settings.bucket} is in another region than requested in S3 at "
            f"{shown_address(moved.place.address)}: set {moved.place.endpoint_key} to an address in {region}."
        )
    log.info("The bucket %s is in the region %s, not in %s.", settings.bucket, region, settings.region)
    return connect(moved)


def _reload_credentials(old: Any, profile: str | None) -> bool:
    """Return whether their file has other credentials by now, which new clients then get."""
    if old is None or old.method not in _FROM_FILES:
        return False
    files = hashlib.sha256()
    for variable, usual in _FILES.items():
        with contextlib.suppress(OSError, RuntimeError):  # a container's user may have no home
            files.update(Path(os.path.expandvars(os.environ.get(variable, usual))).expanduser().read_bytes())
    if _keys_in_files(old.method, profile, files.digest()) in (None, old.get_frozen_credentials()):
        return False
    with _one_at_a_time:
        _session.cache_clear()
    return True


@functools.lru_cache(maxsize=16)
def _keys_in_files(method: str, profile: str | None, digest: bytes) -> object:
    """Return those of a profile, or None. A session takes 40 ms, so the answer is kept for the digest of the files."""
    from botocore.exceptions import BotoCoreError
    from botocore.session import Session

    try:
        found = Session(profile=profile).get_component("credential_provider").get_provider(method).load()
    except BotoCoreError as error:  # the bucket's refusal says more
        log.warning("The files with the keys for S3 cannot be read again: %s", error)
        return None
    return found and found.get_frozen_credentials()


def _network(settings: S3Settings) -> Network:
    """Return the network of a mount, with one proxy or none for all its hosts: the bucket may have one of its own."""
    address = settings.place.address
    with _one_at_a_time:
        bundle = os.environ.get("AWS_CA_BUNDLE") or _session(settings.profile).get_scoped_config().get("ca_bundle")
        network = Network.of_environment(address, proxy=settings.proxy, aws_bundle=bundle)
        if network.authorities:  # for the clients that botocore creates to assume a role
            _session(settings.profile).set_config_variable("ca_bundle", network.authorities_file())
    proxy = network.proxy_for(address)
    return replace(network, proxies={"http": proxy, "https": proxy} if proxy else {}, direct_hosts=())


def _client(settings: S3Settings, region: str, network: Network, read_timeout_s: float | None = None) -> Any:
    # Imported late: it takes a third of a second and 40 MB, and is only needed for such mounts.
    from botocore import UNSIGNED
    from botocore.config import Config

    s3: dict[str, Any] = {"addressing_style": "path" if settings.is_path_style else "virtual"}
    s3["payload_signing_enabled"] = True  # botocore would leave out the SHA-256 of a body that has an MD5
    variants = {}
    if settings.endpoint is not None:  # botocore refuses an address together with these settings of a profile
        s3 |= {"use_accelerate_endpoint": False, "use_dualstack_endpoint": False}
        variants = {"use_fips_endpoint": False, "use_dualstack_endpoint": False}
    config = Config(
        signature_version=UNSIGNED if settings.is_anonymous else None if _has_sessions(settings) else "s3v4",
        connect_timeout=CONNECT_TIMEOUT_S,
        read_timeout=read_timeout_s or settings.read_timeout_s,
        max_pool_connections=settings.threads + PART_THREADS,
        retries={"total_max_attempts": 1, "mode": "standard"},
        s3=s3,
        proxies=dict(network.proxies),
        # Compatible services may only support the checksums that they require.
        request_checksum_calculation="when_required",
        response_checksum_validation="when_required",
        **variants,
    )
    with _one_at_a_time:
        client = _session(settings.profile).create_client(
            "s3",
            region_name=region,
            endpoint_url=settings.endpoint,
            aws_access_key_id=settings.access_key,
            aws_secret_access_key=settings.secret_key,
            verify=network.authorities_file(),
            config=config,
        )
    # botocore has no option for its pools. Those for direct connections and for proxies share this dictionary.
    pool_classes = client._endpoint.http_session._pool_classes_by_scheme
    pool_classes.update(guarded_pools(pool_classes, settings.read_timeout_s))
    handlers.register(client.meta.events, settings)
    return client


def _has_sessions(settings: S3Settings) -> bool:
    """Return whether requests are signed with the keys of a session, as Amazon's directory buckets expect."""
    return settings.bucket.endswith(EXPRESS) and is_amazon_s3(settings.place.address)


def _ask_region(settings: S3Settings) -> str | None:
    return _region_of(_client(settings, _configured_region(settings) or REGION, _network(settings)), settings.bucket)


def _region_of(client: Any, bucket: str) -> str | None:
    """Return the region that the service names; None if it has none, or the credentials are only for a folder.

    Raises:   the error of the request.
    """
    from botocore.exceptions import ClientError

    failure: Exception | None = None
    # The reply to a HEAD request has no body, so it does not contain the reason of a refusal; that of a listing does.
    for ask in (client.head_bucket, functools.partial(client.list_objects_v2, MaxKeys=1)):
        try:
            answer, failure = ask(Bucket=bucket), None
        except ClientError as error:
            answer, failure = error.response, error
            if answer["ResponseMetadata"]["HTTPStatusCode"] >= HTTPStatus.INTERNAL_SERVER_ERROR:
                raise
        headers = answer.get("ResponseMetadata", {}).get("HTTPHeaders", {})
        region = headers.get("x-amz-bucket-region") or answer.get("Error", {}).get("Region")
        if region:
            return str(region)
        if failure is None or answer["Error"].get("Code") == "AccessDenied":
            return None
    assert failure is not None
    raise failure


def _address_of(client: Any, bucket: str) -> tuple[str, bool]:
    """Return botocore's address of a bucket, and whether obstore has to add the bucket's name."""
    url = client.generate_presigned_url("head_bucket", Params={"Bucket": bucket}).partition("?")[0].rstrip("/")
    ending = f"/{bucket}"
    # In `http://bucket` without a path, the name is the host.
    in_path = url.endswith(ending) and not url.endswith(f"/{ending}")
    return (url.removesuffix(ending) if in_path else url), in_path


def load_description() -> None:
    """Import botocore and parse its description of S3, so that the first connection need not."""
    from botocore.exceptions import BotoCoreError

    # Such as an unknown AWS_PROFILE, which the first connection will report.
    with _one_at_a_time, contextlib.suppress(BotoCoreError):
        _session(None).get_service_model("s3")


@functools.cache
def _session(profile: str | None) -> Any:
    """Return botocore's session, which all mounts with that profile share. Raises ProfileNotFound."""
    from botocore.session import Session

    # Its debug log contains whole requests, including tokens and signatures.
    logging.getLogger("botocore").setLevel(logging.INFO)
    session = Session(profile=profile)
    session.get_scoped_config()  # raises, so that a profile which is added later is found
    session.register_component("data_loader", _descriptions())
    return session


@functools.cache
def _descriptions() -> Any:
    """Return the loader of botocore's descriptions. All sessions share it, also those that new keys have replaced."""
    from botocore.loaders import JSONFileLoader
    from botocore.session import Session

    class Loader(JSONFileLoader):  # type: ignore[misc]
        """Reads the descriptions into 9 MB of memory instead of 15."""

        def _load_file(self, full_path: str, open_method: Any) -> Any:
            if not Path(full_path).is_file():
                return None
            with open_method(full_path, "rb") as file:
                return json.load(file, object_hook=_without_documentation)

    loader = Session().get_component("data_loader")
    loader.file_loader = Loader()
    return loader


def _without_documentation(part: dict[str, Any]) -> dict[str, Any]:
    if isinstance(part.get("documentation"), str):
        part["documentation"] = ""
    return part


def _credentials(settings: S3Settings) -> Any:
    """Return the credentials of the mount, else those that botocore finds, which are renewed automatically."""
    from botocore.credentials import Credentials
    from botocore.exceptions import NoCredentialsError

    if settings.access_key:
        return Credentials(settings.access_key, settings.secret_key)
    with _one_at_a_time:
        found = _session(settings.profile).get_credentials()
    if found is None:
        raise NoCredentialsError
    return found


def _obstore(settings: S3Settings, region: str, address: tuple[str, bool], credentials: Any, network: Network) -> Any:
    from botocore.credentials import RefreshableCredentials
    from obstore.store import S3Store

    expire = isinstance(credentials, RefreshableCredentials)

    async def current() -> Any:
        is_lasting = expire and not credentials.refresh_needed(2 * _CREDENTIALS_FOR.total_seconds())
        kept_until = datetime.now(UTC) + (_CREDENTIALS_FOR if is_lasting else timedelta())
        keys = await asyncio.to_thread(credentials.get_frozen_credentials)  # may request new ones
        return {
            "access_key_id": keys.access_key,
            "secret_access_key": keys.secret_key,
            "token": keys.token,
            "expires_at": kept_until + _RENEWED_BEFORE if expire else None,
        }

    endpoint, is_in_path = address
    options: Any = {
        "region": region,
        # The variable AWS_ENDPOINT_URL_S3 would take precedence over `endpoint`.
        "aws_endpoint_url_s3": endpoint,
        "virtual_hosted_style_request": not is_in_path,
        # These are also given if they are false, since obstore would take them from variables that botocore ignores.
        "skip_signature": credentials is None,
        "request_payer": settings.requester_pays,
        "s3_express": _has_sessions(settings),
    }
    return S3Store(
        settings.bucket,
        config=options,
        client_options=network.client_options(settings.read_timeout_s),
        retry_config=ONE_ATTEMPT,
        credential_provider=current,
    )
