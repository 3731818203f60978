"""Finding the leading master and calling it, with the retries that bridge a fail-over."""
