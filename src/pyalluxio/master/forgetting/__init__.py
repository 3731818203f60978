"""Drops inodes that only repeat their under storage, so that the state follows the cache and not the bucket."""
