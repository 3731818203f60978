"""Reading files: where their blocks are, and getting the bytes."""
