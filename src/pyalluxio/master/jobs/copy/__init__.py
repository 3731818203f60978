"""Jobs that copy and move files."""
