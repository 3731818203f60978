"""Connections to a bucket with both libraries, using the same address, region and credentials.

botocore finds these in the environment and in `~/.aws`, and passes them to obstore. By itself, obstore would interpret
the same variables differently, and send requests to another bucket.
"""

from __future__ import annotations

import asyncio
import base64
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

from pyalluxio.ufs.objects.network import CONNECT_TIMEOUT_S, Network
from pyalluxio.ufs.objects.obstore_objects import SMALL_BYTES
from pyalluxio.ufs.s3 import listing as s3_listing
from pyalluxio.ufs.s3.settings import REGION, S3Settings, is_path_style

HARMLESS_ATTEMPTS = "HarmlessAttempts"

# obstore requests new credentials when the old ones are valid for at most this time.
_RENEWED_BEFORE = timedelta(minutes=5)
# botocore renews its own ten minutes before they expire, so the ones it returns are valid for at least as long.
_CREDENTIALS_FOR = timedelta(minutes=5)
EXPRESS = "--x-s3"  # the suffix of Amazon's directory buckets
_one_at_a_time = threading.Lock()  # a session is not thread-safe, but its clients are


@dataclass(frozen=True, slots=True)
class Connection:
    """The clients of both libraries.

    store    obstore's
    client   botocore's
    patient  botocore's for requests with a reply after the data is copied, which may take minutes
    """

    store: Any
    client: Any
    patient: Any


def located(settings: S3Settings) -> S3Settings:
    """Return the settings with the address of the service, which may be in the environment or `~/.aws/config`."""
    if settings.endpoint is not None and settings.is_path_style is not None:
        return settings
    address = _client(replace(settings, is_anonymous=True), settings.region or REGION, Network("")).meta.endpoint_url
    style = is_path_style(address) if settings.is_path_style is None else settings.is_path_style
    return replace(settings, is_path_style=style, place=msgspec.structs.replace(settings.place, address=address))


def has_credentials(settings: S3Settings) -> bool:
    """Return whether the settings or the environment have any; blocks. Raises the errors of botocore."""
    from botocore.exceptions import NoCredentialsError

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

    with _one_at_a_time:
        configured = settings.region or _session().get_config_variable("region")
    once = replace(settings, retries=0, read_timeout_s=2 * CONNECT_TIMEOUT_S)
    network = _network(settings)
    client = _client(once, configured or REGION, network)
    try:
        region = _region_of(client, settings.bucket)
    except ClientError:  # a refusal without a region; a listing of the mount's own folder may still be allowed
        region = configured or REGION
    if configured and "amazonaws.com" not in client.meta.endpoint_url:
        region = configured
    return (client if region == client.meta.region_name else _client(once, region, network)).meta.endpoint_url, region


def connect(settings: S3Settings) -> Connection:
    """Connect to a bucket; blocks, since it requests the region, and perhaps credentials.

    settings  the result of `located`
    """
    network = _network(settings)
    credentials = None if settings.is_anonymous else _credentials(settings)
    client = _client(settings, settings.region or REGION, network)
    region = settings.region or _region_of(client, settings.bucket)
    if region != client.meta.region_name:
        client = _client(settings, region, network)
    patient = _client(
        replace(settings, read_timeout_s=max(settings.read_timeout_s, settings.copy_timeout_s)), region, network
    )
    return Connection(
        _obstore(settings, region, _address_of(client, settings.bucket), credentials, network), client, patient
    )


def _network(settings: S3Settings) -> Network:
    with _one_at_a_time:
        bundle = os.environ.get("AWS_CA_BUNDLE") or _session().get_scoped_config().get("ca_bundle")
    return Network.of_environment(settings.place.address, proxy=settings.proxy, aws_bundle=bundle)


def _client(settings: S3Settings, region: str, network: Network) -> Any:
    # Imported late: it takes a third of a second and 40 MB, and is only needed for such mounts.
    from botocore import UNSIGNED
    from botocore.config import Config

    proxy = network.proxy_for(network.endpoint)
    config = Config(
        signature_version=UNSIGNED if settings.is_anonymous else "s3v4",
        connect_timeout=CONNECT_TIMEOUT_S,
        read_timeout=settings.read_timeout_s,
        max_pool_connections=settings.threads,
        retries={"total_max_attempts": settings.retries + 1, "mode": "standard"},
        s3={"addressing_style": "path" if settings.is_path_style else "virtual"},
        proxies={"http": proxy, "https": proxy} if proxy else {},
        # Compatible services may only support the checksums that they require.
        request_checksum_calculation="when_required",
        response_checksum_validation="when_required",
    )
    with _one_at_a_time:
        client = _session().create_client(
            "s3",
            region_name=region,
            endpoint_url=settings.endpoint,
            aws_access_key_id=settings.access_key,
            aws_secret_access_key=settings.secret_key,
            verify=network.authorities_file(),
            config=config,
        )
    if not settings.bucket.endswith(EXPRESS):
        for operation in ("DeleteObjects", "PutObjectTagging"):
            client.meta.events.register_first(f"request-created.s3.{operation}", _check_by_md5)
    for operation in ("ListObjects", "ListObjectsV2"):
        client.meta.events.register(f"before-parse.s3.{operation}", s3_listing.take_objects)
    client.meta.events.register_first("request-created.s3.PutObject", _send_small_body_at_once)
    client.meta.events.register_first("needs-retry.s3", _count_harmless_attempts)
    return client


def _count_harmless_attempts(response: Any, caught_exception: Any, request_dict: Any, **_: Any) -> None:
    """Note in each reply how many earlier attempts certainly did nothing: they were throttled, or never sent."""
    from botocore.exceptions import ConnectTimeoutError, EndpointConnectionError

    context = request_dict["context"]
    count = context.get(HARMLESS_ATTEMPTS, 0)
    if response is None:
        is_harmless = isinstance(caught_exception, (ConnectTimeoutError, EndpointConnectionError))
    else:
        http, parsed = response
        parsed.setdefault("ResponseMetadata", {})[HARMLESS_ATTEMPTS] = count
        is_slow_down = parsed.get("Error", {}).get("Code") == "SlowDown"
        is_harmless = is_slow_down or http.status_code == HTTPStatus.TOO_MANY_REQUESTS
    context[HARMLESS_ATTEMPTS] = count + is_harmless


def _send_small_body_at_once(request: Any, **_: Any) -> None:
    """Do not wait for "100 Continue": that round trip takes longer than sending a small object in vain."""
    from botocore.utils import determine_content_length

    if "Expect" in request.headers and (determine_content_length(request.data) or 0) <= SMALL_BYTES:
        del request.headers["Expect"]


def _check_by_md5(request: Any, **_: Any) -> None:
    """Replace botocore's checksum by the one that all services support, and some require."""
    for name in [name for name in request.headers if name.lower().startswith(("x-amz-checksum-", "x-amz-sdk-"))]:
        del request.headers[name]
    digest = hashlib.md5(request.data, usedforsecurity=False).digest()
    request.headers["Content-MD5"] = base64.b64encode(digest).decode()


def _region_of(client: Any, bucket: str) -> str:
    """Return the region from the service; the default if the service has none.

    Raises:   the error of the request: a guess would be used until the next start.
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
        if failure is None:
            return REGION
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
        _session().get_service_model("s3")


@functools.cache
def _session() -> Any:
    """Return botocore's session, which is shared by all mounts, since it parses the description of S3."""
    from botocore.loaders import JSONFileLoader
    from botocore.session import Session

    class Loader(JSONFileLoader):  # type: ignore[misc]
        """Reads the descriptions into 9 MB of memory instead of 15."""

        def _load_file(self, full_path: str, open_method: Any) -> Any:
            if not Path(full_path).is_file():
                return None
            with open_method(full_path, "rb") as file:
                return json.load(file, object_hook=_without_documentation)

    # Its debug log contains whole requests, including tokens and signatures.
    logging.getLogger("botocore").setLevel(logging.INFO)
    session = Session()
    session.get_component("data_loader").file_loader = Loader()
    return session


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
        found = _session().get_credentials()
    if found is None:
        raise NoCredentialsError
    return found


def _obstore(settings: S3Settings, region: str, address: tuple[str, bool], credentials: Any, network: Network) -> Any:
    from botocore.credentials import RefreshableCredentials
    from obstore.store import S3Store

    expire = isinstance(credentials, RefreshableCredentials)

    async def current() -> Any:
        keys = await asyncio.to_thread(credentials.get_frozen_credentials)  # may request new ones
        return {
            "access_key_id": keys.access_key,
            "secret_access_key": keys.secret_key,
            "token": keys.token,
            "expires_at": datetime.now(UTC) + _CREDENTIALS_FOR + _RENEWED_BEFORE if expire else None,
        }

    endpoint, is_in_path = address
    options: Any = {
        "region": region,
        # The variable AWS_ENDPOINT_URL_S3 would take precedence over `endpoint`.
        "aws_endpoint_url_s3": endpoint,
        "virtual_hosted_style_request": not is_in_path,
    }
    if credentials is None:
        options["skip_signature"] = True
    if settings.is_encrypted:
        options["server_side_encryption"] = "AES256"
    return S3Store(
        settings.bucket,
        config=options,
        client_options=network.client_options(settings.read_timeout_s),
        retry_config={
            "max_retries": settings.retries,
            "retry_timeout": timedelta(seconds=settings.request_timeout_s),
            "backoff": {"max_backoff": timedelta(seconds=5)},
        },
        credential_provider=current,
    )
