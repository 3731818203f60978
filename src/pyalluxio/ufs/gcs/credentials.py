"""Finds the credentials of a Google Cloud mount, and fetches their tokens.

They are in the first of: the mount's file, a variable, gcloud's file, and the machine's metadata service. A file is
read again for each token, so it can be replaced while the servers run.
"""

from __future__ import annotations

import importlib
import json
import os
import time
from datetime import UTC
from pathlib import Path
from typing import Any

from pyalluxio.errors import ConfigurationError
from pyalluxio.ufs.objects.tokens import STATIC_S, Send, granted, login_reply, send_directly

SCOPES = ["https://www.googleapis.com/auth/cloud-platform"]
_FILE_VARIABLES = (
    "GOOGLE_SERVICE_ACCOUNT",
    "GOOGLE_SERVICE_ACCOUNT_PATH",
    "SERVICE_ACCOUNT",
    "GOOGLE_APPLICATION_CREDENTIALS",
)


def fetch_token(file: str | None, send: Send) -> tuple[str, float]:
    """Return a new token and its lifetime in seconds; `file` is the mount's own. Blocks."""
    if not file and (token := os.environ.get("GOOGLE_BEARER_TOKEN")):
        return token, STATIC_S
    text = Path(file).read_text() if file else _of_environment()
    if text is None:
        return _of_machine()
    described = json.loads(text)
    if described.get("disable_oauth"):  # for emulators
        return "", STATIC_S

    def request(url: str, method: str = "GET", body: Any = None, headers: Any = None, **_: Any) -> Any:
        return login_reply(send, method, url, body=body, headers=headers)

    credentials = _credentials(described)
    credentials.refresh(request)
    token = credentials.token.decode() if isinstance(credentials.token, bytes) else str(credentials.token)
    expiry = credentials.expiry
    return token, STATIC_S if expiry is None else expiry.replace(tzinfo=UTC).timestamp() - time.time()


def _of_environment() -> str | None:
    """Return the JSON document with the credentials of this process; None if there is none."""
    if key := os.environ.get("GOOGLE_SERVICE_ACCOUNT_KEY"):
        return key
    if file := next(filter(None, map(os.environ.get, _FILE_VARIABLES)), None):
        return Path(file).read_text()
    folder = os.environ.get("APPDATA") or f"{os.environ.get('HOME', '')}/.config"
    try:
        return Path(folder, "gcloud", "application_default_credentials.json").read_text()
    except (FileNotFoundError, NotADirectoryError, PermissionError):
        return None


def _credentials(described: dict[str, Any]) -> Any:
    """Return google-auth's credentials. Its own loader would also look up the project, which needs another right."""

    def of(module: str) -> Any:
        return importlib.import_module(f"google.{module}").Credentials

    match described.get("type", "service_account"):
        case "service_account":  # it signs its own tokens, without a request
            account = {"token_uri": "", **described}
            return of("oauth2.service_account").from_service_account_info(
                account, scopes=SCOPES, always_use_jwt_access=True
            )
        case "authorized_user":
            return of("oauth2.credentials").from_authorized_user_info(described)
        case "external_account":
            source = described["credential_source"]
            module = "aws" if "environment_id" in source else "pluggable" if "executable" in source else "identity_pool"
            return of(f"auth.{module}").from_info(described, scopes=SCOPES)
        case "external_account_authorized_user":
            return of("auth.external_account_authorized_user").from_info(described)
        case "impersonated_service_account":
            return of("auth.impersonated_credentials").from_impersonated_service_account_info(described, SCOPES)
    raise ConfigurationError(f"credentials of the type {described['type']} are not supported")


def _of_machine() -> tuple[str, float]:
    variables = ("GCE_METADATA_HOST", "GCE_METADATA_ROOT", "GCE_METADATA_IP")
    host = next(filter(None, map(os.environ.get, variables)), "169.254.169.254")
    url = f"http://{host}/computeMetadata/v1/instance/service-accounts/default/token"
    reply = json.loads(granted(login_reply(send_directly, "GET", url, headers={"Metadata-Flavor": "Google"})))
    return reply["access_token"], float(reply["expires_in"])
