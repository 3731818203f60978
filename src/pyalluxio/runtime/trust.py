"""Which TLS certificates the program's HTTPS clients accept, whatever the version of Python.

From Python 3.13 on, the default contexts of `ssl` and urllib3 refuse an authority that lacks certain extensions. Many
private ones do, such as those of `openssl req -x509` and of Kubernetes clusters, and botocore, obstore and gRPC accept
them. So do the contexts here. Signatures, dates and host names are verified as always.
"""

from __future__ import annotations

import ssl


def verifying_context(*, cafile: str | None = None, cadata: str | None = None) -> ssl.SSLContext:
    """Return a client's context that trusts these authorities, or without any, those of the system."""
    return accept_private_authorities(ssl.create_default_context(cafile=cafile, cadata=cadata))


def accept_private_authorities(context: ssl.SSLContext) -> ssl.SSLContext:
    """Stop a context from demanding those extensions, and return it."""
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context
