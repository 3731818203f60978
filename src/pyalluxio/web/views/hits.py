"""Hits, bytes saved and cached bytes by mount, folder and user, and what other sizes of the cache would give."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any
from urllib.parse import urlencode

from msgspec import Struct

from pyalluxio.client.admin.cache_use import OTHER, advice, percent
from pyalluxio.web.views import words

_TABLES = (("mounts", "Mounts", "Mount"), ("folders", "Top-level folders", "Folder"), ("users", "Users", "User"))
_SIZES = {0.5: "Half", 1: "This cache", 2: "Twice", 4: "Four times"}


class HitRow(Struct, frozen=True):
    """`link` is "" for a user; `percent` is the hit rate, None before the first read."""

    name: str
    link: str
    is_other: bool
    percent: int | None
    amounts: tuple[str, str, str, str]  # read, from the storage, saved, cached


class HitTable(Struct, frozen=True):
    id: str
    title: str
    column: str
    rows: tuple[HitRow, ...]


class ShareRow(Struct, frozen=True):
    """`percent` is the part of its quota for cached bytes that a holder uses, at most 100; None without one."""

    kind: str
    name: str
    percent: int | None
    amounts: tuple[str, str, str, str]  # cached, quota, pinned, limit for pins
    priority: str


class CurvePoint(Struct, frozen=True):
    name: str
    capacity: str
    percent: int
    is_real: bool


class HitsView(Struct, frozen=True):
    """`figures` is ((name, value), …); `census` says how old the cached bytes are, if that matters."""

    sentence: str
    figures: tuple[tuple[str, str], ...]
    advice: str
    curve: tuple[CurvePoint, ...]
    tables: tuple[HitTable, ...]
    census: str
    shares: tuple[ShareRow, ...] = ()
    pins: str = ""
    page_cache: str = ""
    age_costs: tuple[Mapping[str, Any], ...] = ()


def savings(total: Mapping[str, Any]) -> dict[str, str]:
    """Return the figures of all reads, by their captions."""
    return {
        "Hit rate": hit_rate(total),
        "Read": words.size(total["readBytes"]),
        "From storage": words.size(total["fetchedBytes"]),
        "Saved": words.size(total["savedBytes"]),
    }


def hits(use: Mapping[str, Any]) -> HitsView:
    """Return the page for the result of `client.admin.cache_use.content`."""
    total, counted_ms = use["total"], use["cachedBytesCountedMs"]
    if counted_ms is None:
        census = "The cached bytes are still being counted."
    else:
        age_ms = use["nowMs"] - counted_ms
        census = f"The cached bytes were counted {words.ago(age_ms)}." if age_ms > 10_000 else ""
    return HitsView(
        sentence=f"What the cache has done in the last {words.span(use['nowMs'] - use['sinceMs'])}.",
        figures=(
            *savings(total).items(),
            ("Cached", f"{words.size(total['cachedBytes'])} of {words.size(use['capacityBytes'])}"),
        ),
        advice=advice(use),
        curve=tuple(
            CurvePoint(
                _SIZES[point["sizeFactor"]],
                words.size(point["capacityBytes"]),
                percent(point["hitRate"]) or 0,
                point["sizeFactor"] == 1,
            )
            for point in use["curve"]
        ),
        tables=tuple(
            HitTable(key, title, column, tuple(_row(row, is_path=key != "users") for row in use[key]))
            for key, title, column in _TABLES
            if use[key]
        ),
        census=census,
        shares=tuple(map(_share_row, use["shares"]["quotas"])) if "shares" in use else (),
        pins=_pins(use["shares"]) if "shares" in use else "",
        page_cache=_page_cache(use["pageCache"]) if "pageCache" in use else "",
        age_costs=tuple(use["ageCosts"]),
    )


def hit_rate(row: Mapping[str, Any]) -> str:
    return words.UNKNOWN if row["hitRate"] is None else f"{percent(row['hitRate'])} %"


def _page_cache(served: Mapping[str, int]) -> str:
    opens, size = f"{served['opens']:,} open{'s' * (served['opens'] > 1)}", words.size(served["hitBytes"])
    return f"The hits include {opens} in mounted folders that the host's page cache has served, an estimated {size}."


def _pins(shares: Mapping[str, Any]) -> str:
    return f"{words.size(shares['pinnedBytes'])} are pinned; the limit is {words.size(shares['pinnedBytesMax'])}."


def _share_row(row: Mapping[str, Any]) -> ShareRow:
    is_default, quota_bytes = row["kind"] == "default", row["cachedQuotaBytes"]
    amounts = (
        words.size(None if is_default else row["cachedBytes"]),
        "equal" if quota_bytes is None and row["kind"] != "folder" else words.size(quota_bytes),
        words.size(None if is_default else row["pinnedBytes"]),
        words.size(row["pinnedQuotaBytes" if is_default else "pinnedBytesMax"]),
    )
    used = None if is_default or quota_bytes is None else min(100, 100 * row["cachedBytes"] // max(1, quota_bytes))
    return ShareRow(row["kind"], row["name"], used, amounts, row["priority"])


def _row(row: Mapping[str, Any], *, is_path: bool) -> HitRow:
    is_other = row["name"] == OTHER
    link = f"/browse?{urlencode({'path': row['name']})}" if is_path and not is_other else ""
    read, fetched, saved, cached = (words.size(row[f"{key}Bytes"]) for key in ("read", "fetched", "saved", "cached"))
    return HitRow(row["name"], link, is_other, percent(row["hitRate"]), (read, fetched, saved, cached))
