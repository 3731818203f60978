"""What the user's other tools take from the environment, made ready for servers that inherit it.

Credentials stay in the environment and in their own files. Each server finds them there, and renews those that expire.
"""

from __future__ import annotations

import hashlib
import os
import urllib.request
from pathlib import Path

from pyalluxio.errors import InvalidArgument
from pyalluxio.ufs.gcs.credentials import default_file

HADOOP_FILES = "alluxio.underfs.hdfs.configuration"
_FILES = (
    "AWS_CA_BUNDLE",
    "AWS_CONFIG_FILE",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    "AWS_CREDENTIAL_FILE",
    "AWS_SHARED_CREDENTIALS_FILE",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AZURE_FEDERATED_TOKEN_FILE",
    "BOTO_CONFIG",
    "CLOUDSDK_CONFIG",
    "GOOGLE_APPLICATION_CREDENTIALS",
    "GOOGLE_SERVICE_ACCOUNT",
    "GOOGLE_SERVICE_ACCOUNT_PATH",
    "HADOOP_CONF_DIR",
    "SSL_CERT_FILE",
)
# Servers read these files once. By variable, with the default.
_READ_ONCE = {
    "AWS_CONFIG_FILE": "~/.aws/config",
    "AWS_SHARED_CREDENTIALS_FILE": "~/.aws/credentials",
}
_OF_STORAGES = ("AWS_", "AZURE_", "GOOGLE_", "HADOOP_", "KRB5", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY")
_OF_LOGINS = ("BOTO_CONFIG", "CLOUDSDK_CONFIG", "GCE_METADATA_", "IDENTITY_ENDPOINT", "NO_GCE_CHECK")
# The names of Azure's command line and of its connection strings, and those of the library that the servers use.
_OF_AZURE = {"AZURE_STORAGE_KEY": "AZURE_STORAGE_ACCOUNT_KEY", "AZURE_STORAGE_ACCOUNT": "AZURE_STORAGE_ACCOUNT_NAME"}
_OF_CONNECTION_STRING = {
    "AccountKey": "AZURE_STORAGE_ACCOUNT_KEY",
    "AccountName": "AZURE_STORAGE_ACCOUNT_NAME",
    "SharedAccessSignature": "AZURE_STORAGE_SAS_TOKEN",
}


def is_for_storages(name: str) -> bool:
    """Return whether a variable may decide with which account, or by which route, the servers reach a storage."""
    return name.upper().startswith(_OF_STORAGES + _OF_LOGINS)


def of_storages() -> dict[str, str]:
    """Return the variables with which another process reaches the storages as this one does."""
    return {name: value for name, value in os.environ.items() if is_for_storages(name) or name in _FILES}


def prepare_for_servers() -> None:
    """Change this process's environment into the one that the servers get; they have another working directory."""
    for name, value in os.environ.items():
        if is_for_storages(name):
            os.environ[name] = value.rstrip("\r\n")  # from a file with CRLF, or a secret with a final newline
    for name in _FILES:
        if os.environ.get(name):
            os.environ[name] = str(Path(os.environ[name]).expanduser().absolute())
    for given, names in ((dict(os.environ), _OF_AZURE), (_connection_string(), _OF_CONNECTION_STRING)):
        for theirs, ours in names.items():
            if given.get(theirs):
                os.environ.setdefault(ours, given[theirs])
    # These are for another cluster: with its addresses the worker would join that one.
    for name in [name for name in os.environ if name.startswith("ALLUXIO_") and name != "ALLUXIO_HOME"]:
        del os.environ[name]


def digest(salt: str) -> str:
    """Return a value that changes with the credentials of this environment, and does not show them."""
    found = hashlib.sha256(salt.encode())
    for name, value in sorted(os.environ.items()):
        if is_for_storages(name):
            found.update(os.fsencode(f"{name}={value}\0"))
    files = [os.environ.get(name) or default for name, default in _READ_ONCE.items()]
    for file in filter(None, [*files, default_file()]):
        try:
            found.update(Path(file).expanduser().read_bytes() + b"\0")
        except (OSError, RuntimeError):  # no such file, or no home folder
            continue
    return found.hexdigest()


def advice_on_proxy(host: str) -> str:
    """Return a warning if this shell's programs would send their requests for the endpoint to a proxy; else ""."""
    if "http" not in urllib.request.getproxies() or urllib.request.proxy_bypass(host):
        return ""
    name = "NO_PROXY" if "NO_PROXY" in os.environ and "no_proxy" not in os.environ else "no_proxy"
    others = f",${name}" if os.environ.get(name) else ""
    command = f'export {name}="{host}{others}"'
    return f"Warning: The programs of this shell would ask its HTTP proxy for the cache. First run: {command}"


def with_azure_account(uri: str) -> str:
    """Return the full address for `az://container` and `abfs://container`, as fsspec's users write them.

    Raises:   InvalidArgument: the environment names no account.
    """
    scheme, _, rest = uri.partition("://")
    container, slash, below = rest.partition("/")
    if scheme not in ("az", "abfs", "abfss") or not container:
        return uri
    if "@" not in container:
        if not (account := os.environ.get("AZURE_STORAGE_ACCOUNT_NAME")):
            raise InvalidArgument(
                f"{uri} has no storage account: set AZURE_STORAGE_ACCOUNT, or write "
                f"abfs://{container}@ACCOUNT.dfs.core.windows.net."
            )
        container += f"@{account}.dfs.{_connection_string().get('EndpointSuffix', 'core.windows.net')}"
    return f"{'abfs' if scheme == 'az' else scheme}://{container}{slash}{below}"


def options_for(uri: str) -> dict[str, str]:
    """Return the options of a mount for the emulators that the environment names."""
    if uri.startswith("gs://") and (address := os.environ.get("STORAGE_EMULATOR_HOST")):
        return {"fs.gs.storage.root.url": address if "://" in address else f"http://{address}"}
    address = _connection_string().get("BlobEndpoint", "")
    if uri.startswith(("abfs://", "wasb://")) and address.startswith("http://"):
        return {"fs.azure.abfs.endpoint": address.split("/")[2]}
    return {}


def hadoop_files(of_installation: str) -> dict[str, str]:
    """Return the property that names Hadoop's configuration: the installation's files, else those that Hadoop reads."""
    home = os.environ.get("HADOOP_HOME")
    folder = os.environ.get("HADOOP_CONF_DIR") or (home and f"{home}/etc/hadoop")
    of_hadoop = [f"{folder}/{name}-site.xml" for name in ("core", "hdfs") if folder]
    for names in (of_installation.split(":"), of_hadoop):
        if files := [str(Path(name).absolute()) for name in names if Path(name).is_file()]:
            return {HADOOP_FILES: ":".join(files)}
    return {}


def _connection_string() -> dict[str, str]:
    pairs = (pair.partition("=") for pair in os.environ.get("AZURE_STORAGE_CONNECTION_STRING", "").split(";"))
    return {name.strip(): value.strip() for name, _, value in pairs if value}
