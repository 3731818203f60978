"""The names of `pyalluxio.retry` at the place from which the client imports them."""

from __future__ import annotations

from pyalluxio.retry import RESTARTING, RETRYABLE, Retry, RetryPolicy

__all__ = ["RESTARTING", "RETRYABLE", "Retry", "RetryPolicy"]
