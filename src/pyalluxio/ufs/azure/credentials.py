"""The credentials of an Azure mount: a key, a shared access signature (SAS), or the tokens of an identity.

They are chosen once, for obstore and plain requests alike: those in the mount's properties, else those in the
variables that obstore documents, in its order, else the machine's managed identity.
"""

from __future__ import annotations

import base64
import json
import os
import subprocess
import time
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import quote, unquote

from pyalluxio.errors import ConfigurationError, StorageMisconfigured
from pyalluxio.ufs.objects.object_errors import Place, without_secrets
from pyalluxio.ufs.objects.tokens import STATIC_S, Fetch, Send, Tokens, granted, login_reply, send_directly

RESOURCE = "https://storage.azure.com"  # in every cloud
COMMAND_TIMEOUT_S = 60

Config = Mapping[str, str]

_ALIASES = {"access_key": "account_key", "master_key": "account_key", "sas_key": "sas_token"}
_ALIASES |= {"authority_id": "tenant_id", "identity_endpoint": "msi_endpoint"}
# Without STORAGE_ in their names these are the secrets of other services, such as AZURE_TOKEN of Azure DevOps.
_ONLY_OF_STORAGE = ("account_key", "sas_token", "token")
# Each kind of credentials, by its name in AZURE_CREDENTIAL_TYPE, and the settings that select it.
_KINDS = {
    "anonymous": {"skip_signature"},
    "fabric": {"fabric_token_service_url", "fabric_workload_host", "fabric_session_token", "fabric_cluster_identifier"},
    "bearer_token": {"token"},
    "access_key": {"account_key"},
    "workload_identity": {"client_id", "tenant_id", "federated_token_file"},
    "client_secret": {"client_id", "tenant_id", "client_secret"},
    "sas_token": {"sas_token"},
    "azure_cli": {"use_azure_cli"},
    "managed_identity": set(),
}


@dataclass(frozen=True, repr=False)
class Credentials:
    """At most one field is set; none for anonymous requests. `sas` is the query of a URL."""

    account_key: str = ""
    sas: str = ""
    tokens: Tokens | None = None

    def provider(self) -> Any:
        """Return them as a credential provider, which keeps obstore from looking for others; None if anonymous."""
        if self.account_key:
            return lambda: {"access_key": self.account_key, "expires_at": None}
        if self.sas:
            return lambda: {"sas_token": self.sas, "expires_at": None}
        return self.tokens


def credentials_of(of_mount: Config, place: Place, send: Send) -> Credentials:
    """Return the credentials of a mount; no request is sent yet. Raises StorageMisconfigured."""
    config = _of_environment() if _kind(of_mount) == "managed_identity" else of_mount
    match kind := _kind(config):
        case "anonymous":
            return Credentials()
        case "access_key":
            try:
                base64.b64decode(key := config["account_key"].strip(), validate=True)
            except ValueError:
                raise StorageMisconfigured(f"The key of {place.address} is not base64: correct {place.keys}.") from None
            return Credentials(account_key=key)
        case "sas_token":  # tools print it with or without a question mark, and quoted or not
            fields = (field.partition("=") for field in config["sas_token"].strip().lstrip("?").split("&") if field)
            return Credentials(sas="&".join(f"{name}={quote(unquote(text), safe='')}" for name, _, text in fields))
    fetches: dict[str, Fetch] = {
        "fabric": partial(_of_fabric, config, send),
        "bearer_token": lambda: (config["token"], STATIC_S),
        "workload_identity": partial(_of_application, config, send, is_federated=True),
        "client_secret": partial(_of_application, config, send, is_federated=False),
        "azure_cli": _of_command,
        "managed_identity": partial(_of_machine, config),
    }
    return Credentials(tokens=Tokens(fetches[kind], place))


def _kind(config: Config) -> str:
    possible = [kind for kind, needed in _KINDS.items() if needed <= config.keys()]
    chosen = config.get("credential_type", "")
    return chosen if chosen in (*possible, "azure_cli") else possible[0]


def _of_environment() -> dict[str, str]:
    config = {"msi_endpoint": url} if (url := os.environ.get("IDENTITY_ENDPOINT")) else {}
    # AZURE_STORAGE_CLIENT_ID wins over AZURE_CLIENT_ID, whichever was exported first.
    for variable, text in sorted(os.environ.items(), key=lambda pair: ("_STORAGE_" not in pair[0], pair[0])):
        if variable.startswith("AZURE_") and text.lower() not in ("", "0", "false", "off", "no", "n"):
            name = variable.lower().removeprefix("azure_").removeprefix("storage_")
            name = _ALIASES.get(name, name)
            if variable.startswith("AZURE_STORAGE_") or name not in _ONLY_OF_STORAGE:
                config.setdefault(name, text)
    return config


def _of_application(config: Config, send: Send, *, is_federated: bool) -> tuple[str, float]:
    fields = {"client_id": config["client_id"], "grant_type": "client_credentials", "scope": f"{RESOURCE}/.default"}
    if is_federated:
        fields["client_assertion_type"] = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"
        fields["client_assertion"] = Path(config["federated_token_file"]).read_text().strip()
    else:
        fields["client_secret"] = config["client_secret"]
    authority = config.get("authority_host", "https://login.microsoftonline.com").rstrip("/")
    url = f"{authority}/{config['tenant_id']}/oauth2/v2.0/token"
    reply = json.loads(granted(login_reply(send, "POST", url, fields=fields, encode_multipart=False)))
    return reply["access_token"], float(reply["expires_in"])


def _of_machine(config: Config) -> tuple[str, float]:
    url = config.get("msi_endpoint", "http://169.254.169.254/metadata/identity/oauth2/token")
    # Azure's own libraries choose by AZURE_CLIENT_ID, so an AZURE_OBJECT_ID beside it is meant for something else.
    names = {"client_id": "client_id", "msi_res_id": "msi_resource_id", "object_id": "object_id"}
    identity = next(({field: config[name]} for field, name in names.items() if name in config), {})
    fields, headers = {"api-version": "2019-08-01", "resource": RESOURCE, **identity}, {"Metadata": "true"}
    if secret := os.environ.get("IDENTITY_HEADER"):
        headers["X-Identity-Header"] = secret
    reply = json.loads(granted(login_reply(send_directly, "GET", url, fields=fields, headers=headers)))
    return reply["access_token"], float(reply["expires_on"]) - time.time()


def _of_command() -> tuple[str, float]:
    command = ["az", "account", "get-access-token", "--output", "json", "--scope", f"{RESOURCE}/.default"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=COMMAND_TIMEOUT_S, check=False)
    if done.returncode:
        raise ConfigurationError(f"`az account get-access-token` has failed ({without_secrets(done.stderr)})")
    reply = json.loads(done.stdout)
    return reply["accessToken"], datetime.fromisoformat(reply["expiresOn"]).timestamp() - time.time()  # local time


def _of_fabric(config: Config, send: Send) -> tuple[str, float]:
    headers = {
        "x-ms-partner-token": config["fabric_session_token"],
        "x-ms-cluster-identifier": config["fabric_cluster_identifier"],
        "x-ms-workload-resource-moniker": config["fabric_cluster_identifier"],
        "x-ms-proxy-host": config["fabric_workload_host"],
    }
    url = config["fabric_token_service_url"]
    token = granted(login_reply(send, "GET", url, fields={"resource": RESOURCE}, headers=headers))
    return token, json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))["exp"] - time.time()
