"""How processes state their version of pyalluxio to each other. Pure."""

from __future__ import annotations

import re
from typing import Final

# What is known of one of our programs that states no version.
UNSTATED: Final = "0.6 or older"


def is_release(text: str) -> bool:
    """Return whether a text is a version such as `0.7.0.dev0`, and not the id of a commit or other text."""
    return re.fullmatch(r"\d{1,4}\.\d{1,4}[\w.+]{0,40}", text) is not None
