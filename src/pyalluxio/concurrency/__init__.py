"""How work runs side by side and ends: background tasks, steps with a limit, cancellation, and retries."""
