"""Draws a table of rates as an SVG picture: a panel for each column, and in it a bar for each row."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple
from xml.sax.saxutils import escape

LABELS_WIDTH, PANEL_WIDTH, BAR_WIDTH_MAX, HEAD_HEIGHT, ROW_HEIGHT, MARGIN = 200, 240, 180, 62, 24, 14
# The picture has a background of its own, so it is legible on light and on dark pages.
PAPER, INK, GREY, BLUE, ORANGE = "#f6f8fa", "#1c2530", "#7d8896", "#0b5cad", "#d98324"
FONTS = "system-ui, -apple-system, 'Segoe UI', Helvetica, Arial, sans-serif"


class Chart(NamedTuple):
    """The picture `name`.svg of a table, with the colour of each row's bars."""

    name: str
    table: str
    colours: Mapping[str, str]

    def svg(self, rows: Mapping[str, Mapping[str, float]]) -> str:
        """Return the picture. Each panel has its own linear scale, which begins at zero."""
        columns = list(next(iter(rows.values())))
        width, height = LABELS_WIDTH + PANEL_WIDTH * len(columns), HEAD_HEIGHT + ROW_HEIGHT * len(rows) + MARGIN // 2
        lefts = {column: LABELS_WIDTH + PANEL_WIDTH * number for number, column in enumerate(columns)}
        parts = [
            f"<title>{escape(self.table)}</title>",
            f'<rect x="1" y="1" width="{width - 2}" height="{height - 2}" rx="6" fill="{PAPER}" stroke="{GREY}"/>',
            _text(MARGIN, 26, self.table, ' font-size="16" font-weight="600"'),
            _text(width - MARGIN, 26, "longer is faster", ' text-anchor="end" font-style="italic"'),
            *(_text(left, HEAD_HEIGHT - 9, column, ' font-weight="600"') for column, left in lefts.items()),
        ]
        for number, (row, rates) in enumerate(rows.items()):
            top = HEAD_HEIGHT + ROW_HEIGHT * number
            parts.append(_text(MARGIN, top + 13, row))
            for column, left in lefts.items():
                length = max(1, round(BAR_WIDTH_MAX * rates[column] / max(each[column] for each in rows.values())))
                parts.append(f'<rect x="{left}" y="{top}" width="{length}" height="17" fill="{self.colours[row]}"/>')
                parts.append(_text(left + length + 5, top + 13, f"{rates[column]:,.0f}"))
        size = f'width="{width}" height="{height}" viewBox="0 0 {width} {height}"'
        head = f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="{FONTS}" font-size="13" fill="{INK}">'
        return "\n  ".join([head, *parts]) + "\n</svg>\n"


def _text(x: int, y: int, words: str, attributes: str = "") -> str:
    return f'<text x="{x}" y="{y}"{attributes}>{escape(words)}</text>'
