"""Finds the credentials of a Google Cloud mount, and fetches their tokens.

Without a file of the mount, a server must act as the same account as the user's other programs. So it looks where
google-auth does: at GOOGLE_APPLICATION_CREDENTIALS, then at gcloud's file, and last at the machine's metadata service.
obstore's own `GOOGLE_…` variables, which earlier versions accepted, count only if there is no such file.

A file is read again for each token, so it can be replaced while the servers run.
"""

from __future__ import annotations

import importlib
import json
import os
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import UTC
from pathlib import Path
from typing import Any

from pyalluxio.errors import ConfigurationError
from pyalluxio.ufs.objects.tokens import STATIC_S, Send, granted, login_reply, send_directly

SCOPES = ["https://www.googleapis.com/auth/cloud-platform"]
_FILES_OF_OBSTORE = ("GOOGLE_SERVICE_ACCOUNT", "GOOGLE_SERVICE_ACCOUNT_PATH")
_hiding = threading.Lock()


def fetch_token(file: str | None, send: Send) -> tuple[str, float]:
    """Return a new token and its lifetime in seconds; `file` is the mount's own. Blocks."""
    file = file or default_file()
    if not file and (token := os.environ.get("GOOGLE_BEARER_TOKEN")):
        return token, STATIC_S
    text = Path(file).read_text() if file else _of_obstore_variables()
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


def default_file() -> str | None:
    """Return the file of credentials that google-auth would read; None if it would ask the machine."""
    if file := os.environ.get("GOOGLE_APPLICATION_CREDENTIALS"):
        return file
    with suppress(OSError, RuntimeError):  # a closed folder, or no home folder
        folder = os.environ["CLOUDSDK_CONFIG"] if "CLOUDSDK_CONFIG" in os.environ else Path.home() / ".config/gcloud"
        if (of_gcloud := Path(folder, "application_default_credentials.json")).is_file():
            return str(of_gcloud)
    return None


def _of_obstore_variables() -> str | None:
    """Return the JSON document that they contain or name; None if there is none."""
    if key := os.environ.get("GOOGLE_SERVICE_ACCOUNT_KEY"):
        return key
    for file in filter(None, map(os.environ.get, _FILES_OF_OBSTORE)):
        if not file.endswith(".gserviceaccount.com"):  # scripts keep an account's address under the same name
            return Path(file).read_text()
    return None


@contextmanager
def hidden_from_obstore() -> Iterator[None]:
    """Hide the variables for service accounts from native code while a store is created; `os.environ` keeps them.

    obstore parses them even if it is given a provider, and fails for other content. No option turns that off.
    """
    names = ("SERVICE_ACCOUNT", "GOOGLE_SERVICE_ACCOUNT_KEY", *_FILES_OF_OBSTORE)
    with _hiding:
        hidden = {name: os.environ[name] for name in names if name in os.environ}
        for name in hidden:
            os.unsetenv(name)
        try:
            yield
        finally:
            for name, text in hidden.items():
                os.putenv(name, text)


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
    if os.environ.get("NO_GCE_CHECK") == "true":
        raise ConfigurationError("there is no file of credentials, and NO_GCE_CHECK rules out the machine's account")
    variables = ("GCE_METADATA_HOST", "GCE_METADATA_ROOT", "GCE_METADATA_IP")
    host = next(filter(None, map(os.environ.get, variables)), "169.254.169.254")
    url = f"http://{host}/computeMetadata/v1/instance/service-accounts/default/token"
    reply = json.loads(granted(login_reply(send_directly, "GET", url, headers={"Metadata-Flavor": "Google"})))
    return reply["access_token"], float(reply["expires_in"])
