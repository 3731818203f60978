"""The framings of all links."""

from __future__ import annotations

from pyalluxio.wire.links import call_frames
from pyalluxio.worker.serving import link

FRAMINGS = {"direct calls": call_frames.FRAMING, "serving process": link.FRAMING}
