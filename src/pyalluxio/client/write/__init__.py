"""Writing files: sending their blocks to workers, and creating the file at the master."""
