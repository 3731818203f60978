"""A worker answers for paths under leases from the leader; see docs/internals/leases.md."""
