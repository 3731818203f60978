"""The block files of a worker: what performs the decisions of `store` on disks."""
