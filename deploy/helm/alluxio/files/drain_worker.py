"""Runs the command in the arguments, which drains a stopping worker, and ends it early if the release is uninstalled.

The arguments are the names of Kubernetes' own Service, of the masters' and of the workers', and then the command. It
rightly waits for masters that are down. But an uninstall deletes the last two Services, and without their names no data
can move anywhere. The workers' name resolves as long as its Service exists, because it includes this stopping pod.

A wrong conclusion would lose data. While the cluster's name server is down, another one may answer and deny all these
names. So a denial counts only while Kubernetes' own name resolves, and only if it lasts.
"""

import socket
import subprocess
import sys

DENIALS_NEEDED = 5


def lookup_error(service: str) -> int | None:
    try:
        socket.getaddrinfo(f"{service}.", None)
    except socket.gaierror as error:
        return error.errno
    return None


def drain(kubernetes: str, services: list[str], command: list[str], interval_s: float = 1) -> int:
    denials = 0
    with subprocess.Popen(command) as process:
        while denials < DENIALS_NEEDED:
            try:
                return process.wait(interval_s)
            except subprocess.TimeoutExpired:
                are_denied = all(lookup_error(each) == socket.EAI_NONAME for each in services)
                denials = denials + 1 if are_denied and lookup_error(kubernetes) is None else 0
        process.kill()
    return 0


if __name__ == "__main__":
    sys.exit(drain(sys.argv[1], sys.argv[2:4], sys.argv[4:]))
