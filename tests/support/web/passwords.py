"""Lines of a password file."""

from __future__ import annotations

import bcrypt


def line(user: str, password: str) -> str:
    """Return a line as `htpasswd -B` writes it; few rounds, since tests do not need security."""
    return f"{user}:{bcrypt.hashpw(password.encode(), bcrypt.gensalt(4)).decode().replace('$2b$', '$2y$')}\n"
