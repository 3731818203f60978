"""Real Chromium for tests of pages, driven by `chromedriver`: both are packages of Debian, which `.ci/run` installs.

WebDriver is JSON over HTTP, and these tests need six of its calls: a client library would bring ten more packages.
"""

from __future__ import annotations

import base64
import json
import os
import shutil
import signal
import subprocess
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from importlib.resources import files
from pathlib import Path
from typing import Any

from tests.support.ports import free_port
from tests.support.waiting import wait_until

PROGRAMS = ("chromedriver", "chromium")
TIMEOUT_S = 60
# Axe takes many seconds of processor time for a long table, and the driver's own limit for a script is 30 s.
SCRIPT_TIMEOUT_S = 300
DESKTOP, PHONE = (1280, 800), (390, 844)
# The sandbox needs rights that a container does not have; the pages are our own.
ARGUMENTS = ["--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage"]
# A hidden page does not refresh itself. Otherwise it would be built again each second, while axe examines it.
AXE = """
Object.defineProperty(document, "hidden", {value: true, configurable: true});
return axe.run(document, {resultTypes: ["violations"]})
  .then(result => result.violations)
  .finally(() => delete document.hidden);
"""


def missing() -> str:
    """Return why there is no browser, "" when there is one."""
    absent = [name for name in PROGRAMS if shutil.which(name) is None]
    return f"needs {' and '.join(absent)} (Debian: chromium-driver, chromium)" if absent else ""


class WebDriverError(Exception):
    """What the driver or a script on a page complains of."""


class Window:
    """One window with a page."""

    def __init__(self, driver: str, size: tuple[int, int]) -> None:
        metrics = {"width": size[0], "height": size[1], "pixelRatio": 1, "mobile": size[0] < 600}
        options = {"args": ARGUMENTS, "mobileEmulation": {"deviceMetrics": metrics}}
        wanted = {"browserName": "chrome", "goog:chromeOptions": options, "goog:loggingPrefs": {"browser": "ALL"}}
        wanted["timeouts"] = {"script": SCRIPT_TIMEOUT_S * 1000}
        session = ask(f"{driver}/session", {"capabilities": {"alwaysMatch": wanted}})
        self._url = f"{driver}/session/{session['sessionId']}"
        self.width, self.height = size

    def open(self, address: str) -> None:
        """Go to an address and wait until it is loaded."""
        ask(f"{self._url}/url", {"url": address})

    def run(self, script: str, *arguments: object) -> Any:
        """Return what the body of a function returns on the page."""
        return ask(
            f"{self._url}/execute/sync", {"script": script, "args": arguments}, timeout_s=SCRIPT_TIMEOUT_S + TIMEOUT_S
        )

    def text(self, selector: str = "body") -> str:
        """Return the text of an element, "" if it is missing or invisible."""
        script = (
            "const found = document.querySelector(arguments[0]); return found?.checkVisibility() ? found.innerText : ''"
        )
        return str(self.run(script, selector))

    def command(self, name: str, **parameters: object) -> Any:
        """Return the answer to a command of the DevTools protocol."""
        return ask(f"{self._url}/goog/cdp/execute", {"cmd": name, "params": parameters})

    def complaints(self) -> list[str]:
        """Return what the console got since the last call: refused resources, errors of scripts."""
        return [entry["message"] for entry in ask(f"{self._url}/se/log", {"type": "browser"})]

    def barriers(self) -> list[str]:
        """Return what axe finds that keeps people from using the page, serious and critical findings alone."""
        if not self.run("return 'axe' in window"):
            self.run(files("axe_core_python").joinpath("axe.min.js").read_text())
        found = self.run(AXE)
        return [
            f"{each['id']}: {each['help']}: {each['nodes'][0]['html']} {each['nodes'][0]['failureSummary']}"
            for each in found
            if each["impact"] in ("serious", "critical")
        ]

    def picture(self, file: Path) -> None:
        """Write the whole page as PNG."""
        height = self.run("return document.documentElement.scrollHeight")
        clip = {"x": 0, "y": 0, "width": self.width, "height": height, "scale": 1}
        taken = self.command("Page.captureScreenshot", captureBeyondViewport=True, clip=clip)
        file.write_bytes(base64.b64decode(taken["data"]))

    def close(self) -> None:
        ask(self._url, method="DELETE")


@contextmanager
def browser() -> Iterator[str]:
    """Run the driver during the block; `Window` takes its address."""
    port = free_port()
    # A group of its own: the browsers do not end with the driver that started them.
    process = subprocess.Popen(
        ["chromedriver", f"--port={port}"],
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    )
    driver = f"http://127.0.0.1:{port}"
    try:
        wait_until(lambda: _is_ready(driver), TIMEOUT_S, "chromedriver being ready")
        yield driver
    finally:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait(TIMEOUT_S)


def _is_ready(driver: str) -> bool:
    try:
        return bool(ask(f"{driver}/status")["ready"])
    except OSError:
        return False


def ask(url: str, body: object = None, method: str | None = None, timeout_s: float = TIMEOUT_S) -> Any:
    """Return the value that the driver answers with. Raises WebDriverError."""
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": "application/json"}, method=method)
    try:
        with urllib.request.urlopen(request, timeout=timeout_s) as answer:
            return json.load(answer)["value"]
    except urllib.error.HTTPError as error:
        raise WebDriverError(json.load(error)["value"]["message"]) from None
