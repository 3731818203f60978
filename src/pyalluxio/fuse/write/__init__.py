"""Files that are being changed, until they become a new version."""
