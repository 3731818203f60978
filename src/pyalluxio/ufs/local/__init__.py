"""Folders of this host, NAS mounts among them, as under storage."""
