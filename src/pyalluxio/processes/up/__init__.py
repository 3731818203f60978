"""The cache of `alluxio up` on one host: its folder, settings, storages and supervisor, and how it enrolls."""
