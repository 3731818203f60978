"""The framings of all links."""

from __future__ import annotations

from pyalluxio.journal.transport.direct import links
from pyalluxio.wire.links import call_frames
from pyalluxio.worker.serving import link

FRAMINGS = {"direct calls": call_frames.FRAMING, "journal": links.FRAMING, "serving process": link.FRAMING}
