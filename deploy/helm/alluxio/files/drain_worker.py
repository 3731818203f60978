"""Runs the command in the arguments, which drains a stopping worker, and ends it early if the release is uninstalled.

The arguments are the names of the masters' and the workers' Services, and then the command. It rightly waits for
masters that are down. But an uninstall deletes both Services, and without their names no data can move anywhere. The
workers' name resolves as long as its Service exists, because it includes this stopping pod.
"""

import socket
import subprocess
import sys


def is_deleted(service: str) -> bool:
    """Return whether the name server denies the name. Its failure or silence proves nothing."""
    try:
        socket.getaddrinfo(f"{service}.", None)
    except socket.gaierror as error:
        return error.errno == socket.EAI_NONAME
    return False


def drain(services: list[str], command: list[str]) -> int:
    with subprocess.Popen(command) as process:
        while True:
            try:
                return process.wait(1)
            except subprocess.TimeoutExpired:
                if all(map(is_deleted, services)):
                    process.kill()
                    return 0


if __name__ == "__main__":
    sys.exit(drain(sys.argv[1:3], sys.argv[3:]))
