"""What the kernel knows of the namespace, and how it is kept current."""
