"""The settings of an Azure mount: the cloud of the account, and the credentials.

Azure has several clouds (public, US Government, China), whose storage and login services have their own addresses. A
mount's URI has the first, the URL of the tokens the second.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from pyalluxio.conf import Configuration
from pyalluxio.conf.masked import without_user
from pyalluxio.errors import ConfigurationError, InvalidArgument
from pyalluxio.ufs.objects.object_errors import Place
from pyalluxio.ufs.patience import Patience
from pyalluxio.ufs.s3.settings import ANONYMOUS

PUBLIC = "core.windows.net"
ENDPOINT = "fs.azure.abfs.endpoint"
OAUTH = "fs.azure.account.oauth2.client."


@dataclass(frozen=True, slots=True)
class AzureSettings:
    """One container.

    config  address and credentials from the properties, by the names of obstore's options
    """

    type_name: str
    container: str
    place: Place
    patience: Patience
    config: Mapping[str, str] = field(repr=False)


def of_azure(uri: str, conf: Configuration) -> AzureSettings:
    """Return the settings of `abfs(s)://container@account.dfs.<cloud>/…` or `wasb(s)://container@account.blob.<cloud>/…`.

    Raises:   InvalidArgument: no account in the URI.  ConfigurationError: a property is wrong.
    """
    scheme, _, rest = uri.partition("://")
    container, at, host = rest.partition("/")[0].partition("@")
    account = host.partition(".")[0]
    if not at or not account:
        raise InvalidArgument(f"{uri} has no storage account: write {scheme}://container@account.dfs.{PUBLIC}/folder.")
    blobs = host.replace(".dfs.", ".blob.", 1) if "." in host else f"{account}.blob.{PUBLIC}"
    key = f"fs.azure.account.key.{host}"
    config = {"account_name": account, "endpoint": _endpoint(scheme, account, blobs, conf)}
    account_key = conf.text_or_none(key) or conf.text_or_none(f"fs.azure.account.key.{blobs}")
    account_key = account_key or conf.text_or_none(f"fs.azure.account.key.{blobs.replace('.blob.', '.dfs.', 1)}")
    if conf.boolean(ANONYMOUS):
        config["skip_signature"] = "true"
    elif account_key:
        config["account_key"] = account_key
    else:
        config |= _application(conf)
    of_environment = f"{key}, or variables such as AZURE_STORAGE_ACCOUNT_KEY and AZURE_STORAGE_SAS_TOKEN"
    keys = key if account_key else f"{OAUTH}id and .secret" if "client_secret" in config else of_environment
    return AzureSettings(
        "abfs" if scheme.startswith("abfs") else "wasb",
        container,
        Place("Azure", container, host, keys, "the address"),
        Patience.of(conf),
        config,
    )


def _endpoint(scheme: str, account: str, blobs: str, conf: Configuration) -> str:
    """Return the address of the account's blobs; Hadoop's property for an emulator is `host:port`."""
    emulator = without_user(conf.text_or_none(ENDPOINT) or "")
    if not emulator:
        return f"https://{blobs}"
    if "/" in emulator or ":" not in emulator:
        raise ConfigurationError(f"{ENDPOINT}={emulator} is not valid: write host:port, such as 127.0.0.1:10000.")
    return f"{'https' if scheme in ('abfss', 'wasbs') else 'http'}://{emulator}/{account}"


def _application(conf: Configuration) -> dict[str, str]:
    """Return the credentials of a registered application; none if there are none."""
    client_id, secret = conf.text_or_none(f"{OAUTH}id"), conf.text_or_none(f"{OAUTH}secret")
    if not client_id or not secret:
        return {}
    endpoint = without_user(conf.text_or_none(f"{OAUTH}endpoint") or "")
    login = urlsplit(endpoint)  # https://login.microsoftonline.com/<tenant>/oauth2/token
    tenant = login.path.strip("/").partition("/")[0]
    if not login.netloc or not tenant:
        raise ConfigurationError(f"{OAUTH}endpoint={endpoint} has no tenant: copy it from the application's page.")
    return {
        "client_id": client_id,
        "client_secret": secret,
        "tenant_id": tenant,
        "authority_host": f"{login.scheme}://{login.netloc}",
    }
