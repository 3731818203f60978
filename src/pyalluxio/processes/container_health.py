"""The health check of the container image: `python -m pyalluxio.processes.container_health [ready|live]`.

It asks the health page of the master, worker or proxy that the container was started with, and ends with exit code 0,
or with 1 and the reason. Unlike a platform's own HTTP probe, it has the node's certificate for mutual TLS.
"""

from __future__ import annotations

import http.client
import re
import sys
from pathlib import Path

from pyalluxio.conf import Configuration, load
from pyalluxio.errors import AlluxioError
from pyalluxio.runtime.trust import verifying_context

TIMEOUT_S = 4.0
ANSWER_BYTES_MAX = 4096
_ROLE = re.compile(r"\bprocess\s+run\s+(master|worker|proxy)\b")


def why_unhealthy(command_line: str, question: str) -> str | None:
    """Return None if the process of this command line is `question` ("ready" or "live"), else the reason."""
    found = _ROLE.search(command_line)
    if found is None:
        return None  # the container runs a client or a shell
    role = found[1]
    try:
        overrides = dict(re.findall(r"(?<!\S)-D(alluxio\.\S+?(?:\.port|\.bind\.host))=(\S+)", command_line))
        connection = _connection(load(role, overrides), role)
        try:
            connection.request("GET", f"/health/{question}")
            answer = connection.getresponse()
            return None if answer.status == 200 else answer.read(ANSWER_BYTES_MAX).decode(errors="replace")
        finally:
            connection.close()
    except (AlluxioError, OSError, http.client.HTTPException) as error:
        return f"The {role} does not answer: {error}"


def _connection(conf: Configuration, role: str) -> http.client.HTTPConnection:
    host, port = conf.text(f"alluxio.{role}.web.bind.host"), conf.integer(f"alluxio.{role}.web.port")
    host = "127.0.0.1" if host in ("0.0.0.0", "::") else host
    if not conf.boolean("alluxio.network.tls.enabled"):
        return http.client.HTTPConnection(host, port, TIMEOUT_S)
    context = verifying_context(cafile=conf.text_or_none("alluxio.network.tls.ca.path"))
    context.check_hostname = False  # the certificate is for the node's name, not for its loopback address
    if certificate := conf.text_or_none("alluxio.network.tls.certificate.path"):
        context.load_cert_chain(certificate, conf.text_or_none("alluxio.network.tls.key.path"))
    return http.client.HTTPSConnection(host, port, timeout=TIMEOUT_S, context=context)


if __name__ == "__main__":
    first_process = Path("/proc/1/cmdline").read_text(errors="replace").replace("\0", " ")
    sys.exit(why_unhealthy(first_process, sys.argv[1] if len(sys.argv) > 1 else "ready"))
