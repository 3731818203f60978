"""A worker's use of the under storage: fetching blocks from it, and writing files to it."""
