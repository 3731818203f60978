"""A cache of `alluxio up` that several hosts share: their settings, tokens and certificates."""
