"""What a mount decides about drafts, logs and locked files. No I/O, and the caller passes the time."""
