"""Persists all files before an uninstall, and stops the uninstall if that fails.

The arguments are the names of Kubernetes' own Service and of the workers', and the URL of a worker's readiness, with
`{}` for its address.

After a failed installation no master can persist anything, and none has to. So the uninstall also proceeds if every
worker that has an address reports that it is new. Any other worker may have the only copy of a file.
"""

import http.client
import json
import socket
import ssl
import subprocess
import sys
import urllib.error
import urllib.request

TIMEOUT_S = 5


def addresses(service: str) -> set[str]:
    try:
        return {str(address[0]) for *_, address in socket.getaddrinfo(f"{service}.", None)}
    except socket.gaierror as error:
        if error.errno != socket.EAI_NONAME:
            raise
        return set()


def is_new(url: str, address: str) -> bool:
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # as the kubelet's probes of this page
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    try:
        opener.open(url.format(f"[{address}]" if ":" in address else address), timeout=TIMEOUT_S).close()
    except urllib.error.HTTPError as not_ready:
        with not_ready:
            return json.load(not_ready).get("isNew") is True
    return False


def all_are_new(kubernetes: str, workers: str, url: str) -> bool:
    """A name server outside the cluster denies all these names, so its answers count only if it knows `kubernetes`."""
    try:
        return all(is_new(url, address) for address in addresses(workers)) and bool(addresses(kubernetes))
    except (OSError, ValueError, http.client.HTTPException):
        return False


def prepare(kubernetes: str, workers: str, url: str) -> int:
    if all_are_new(kubernetes, workers, url) and subprocess.call(["alluxio", "info", "master"]) != 0:
        print("No master leads, and no worker has ever reached one, so there is nothing to persist.")
        return 0
    if subprocess.call(["alluxio", "job", "submit", "--type", "persist", "--src", "/"]) == 0:
        return 0
    print("Nothing was uninstalled. Correct this and try again, or add --no-hooks to give up unpersisted files.")
    return 1


if __name__ == "__main__":
    sys.exit(prepare(*sys.argv[1:]))
