"""Persists all files before an uninstall, and stops the uninstall if that fails.

The arguments are the names of Kubernetes' own Service and of the workers', and the workers' RPC port.

A release that does not run at all, as after a failed installation, can be uninstalled: no master leads, and no worker
has opened its port, which it does only after it has reached a leader. A worker that still serves may have the only copy
of a file, so an outage of the masters alone stops the uninstall, and so does every doubt about a worker.
"""

import socket
import subprocess
import sys

CONNECT_TIMEOUT_S = 5


def addresses(service: str) -> set[str]:
    try:
        return {str(address[0]) for *_, address in socket.getaddrinfo(f"{service}.", None)}
    except socket.gaierror as error:
        if error.errno != socket.EAI_NONAME:
            raise
        return set()


def refuses(address: str, port: int) -> bool:
    try:
        socket.create_connection((address, port), CONNECT_TIMEOUT_S).close()
    except ConnectionRefusedError:
        return True
    return False


def no_worker_serves(kubernetes: str, workers: str, port: int) -> bool:
    """A name server outside the cluster denies all these names, so its answers count only if it knows `kubernetes`."""
    try:
        return all(refuses(address, port) for address in addresses(workers)) and bool(addresses(kubernetes))
    except OSError:
        return False


def prepare(kubernetes: str, workers: str, port: int) -> int:
    if no_worker_serves(kubernetes, workers, port) and subprocess.call(["alluxio", "info", "master"]) != 0:
        print("No master leads and no worker serves, so nothing can be persisted.")
        return 0
    if subprocess.call(["alluxio", "job", "submit", "--type", "persist", "--src", "/"]) == 0:
        return 0
    print("Nothing was uninstalled. Correct this and try again, or add --no-hooks to give up unpersisted files.")
    return 1


if __name__ == "__main__":
    sys.exit(prepare(sys.argv[1], sys.argv[2], int(sys.argv[3])))
