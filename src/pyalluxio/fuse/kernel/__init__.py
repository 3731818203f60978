"""The kernel's side of a mount: /dev/fuse, its messages, the calling programs, and the table of mounts."""
