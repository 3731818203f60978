"""A user with a browser, without a network: keeps cookies, fills in forms, and may pretend to be on another site."""

from __future__ import annotations

import re
from html import unescape
from typing import Any
from urllib.parse import urlencode

from tests.support.web.cluster_facts import HOST, Answer, visit

FORM = "application/x-www-form-urlencoded"
OWN_ORIGIN = f"http://{HOST}"


class Person:
    """Visits the pages of an application from the host `address`."""

    def __init__(self, application: Any, address: str = "10.0.0.7", scheme: str = "http") -> None:
        self.application = application
        self.cookies: dict[str, str] = {}
        self._address = address
        self._scheme = scheme

    async def get(self, address: str) -> Answer:
        return await self._ask(address, "GET", {}, b"")

    async def post(self, address: str, fields: dict[str, str], **headers: str | None) -> Answer:
        """Send a form; `headers` replace those of a browser on a page of this site, None leaves one out."""
        sent = {"origin": f"{self._scheme}://{HOST}", "content-type": FORM, **headers}
        kept = {name.replace("_", "-"): value for name, value in sent.items() if value is not None}
        return await self._ask(address, "POST", kept, urlencode(fields).encode())

    async def submit(self, page: Answer, action: str, **fields: str) -> Answer:
        """Send the form of a page that leads to `action`, with these fields filled in, and follow where it leads."""
        answer = await self.post(action, {**hidden(page, action), **fields})
        assert answer.status == 303, answer.text
        return await self.get(answer.headers["location"])

    async def log_in(self, user: str, password: str, next_page: str = "/") -> Answer:
        """Return the answer to the form of the login page."""
        page = await self.get(f"/login?{urlencode({'next': next_page})}")
        return await self.post("/login", {**hidden(page, "/login"), "user": user, "password": password})

    async def _ask(self, address: str, method: str, headers: dict[str, str], body: bytes) -> Answer:
        if self.cookies:
            headers = {**headers, "cookie": "; ".join(f"{name}={value}" for name, value in self.cookies.items())}
        answer = await visit(
            self.application, address, method, headers=headers, body=body, client=self._address, scheme=self._scheme
        )
        for cookie in answer.cookies:
            name, _, value = cookie.partition(";")[0].partition("=")
            self.cookies[name] = value.strip('"')
        return answer


def hidden(page: Answer, action: str) -> dict[str, str]:
    """Return the hidden fields of a form."""
    found = re.search(rf'<form method="post" action="{re.escape(action)}[^"]*".*?</form>', page.text, re.DOTALL)
    assert found is not None, f"no form leads to {action}"
    fields = re.findall(r'<input type="hidden" name="([^"]*)" value="([^"]*)">', found[0])
    return {name: unescape(value) for name, value in fields}
