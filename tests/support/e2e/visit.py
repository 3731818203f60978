"""What tests do on the pages of a cluster in a real browser, whichever page it is."""

from __future__ import annotations

import os
from pathlib import Path

from tests.support.browser import Window
from tests.support.waiting import wait_until

TOKEN = "0123456789abcdef"
LOGIN = {"alluxio.web.admin.token": TOKEN}
TIMEOUT_S = 60
# Pictures of all pages go there, for people.
PICTURES = os.environ.get("PYALLUXIO_PICTURES")


def check_layout(window: Window, name: str) -> None:
    """Claim that a page fits its window, is complete for those who do not see it, and loaded all that it wants."""
    if PICTURES:
        window.picture(Path(PICTURES) / f"{name.strip('/').replace('/', '-')}-{window.width}.png")
    too_wide = window.run(
        "return [...document.querySelectorAll('main *:not(thead, thead *)')]"
        ".filter(part => part.getBoundingClientRect().right > innerWidth + 1).map(part => part.outerHTML.slice(0, 80))"
    )
    assert not too_wide, name
    assert window.run("return document.documentElement.scrollWidth <= innerWidth"), name
    roles = [node["role"]["value"] for node in window.command("Accessibility.getFullAXTree")["nodes"] if "role" in node]
    tables = window.run("return document.querySelectorAll('table').length")
    assert roles.count("table") == tables, name
    assert not tables or roles.count("cell") >= 3, name
    assert window.complaints() == [], name


def log_in(window: Window, address: str) -> None:
    """Log in with the token, as a user types it."""
    window.open(f"{address}login")
    window.run("document.getElementById('password').value = arguments[0]", TOKEN)
    press(window, "Log in")
    wait_until(lambda: "Log out" in window.text("header"), TIMEOUT_S, "being logged in")


def press(window: Window, words: str) -> None:
    """Press the first button, or follow the first link, of the page's own with these words."""
    script = (
        "[...document.querySelectorAll('main button, main a')].find(each => each.innerText == arguments[0]).click()"
    )
    window.run(script, words)
