"""Sessions of clients: their locks, and what happens when they fall silent. See docs/internals/sessions.md.

`locks.py` and `silence.py` are pure, as is `ops/live_writers.py`, which has the rules for incomplete files.
"""
