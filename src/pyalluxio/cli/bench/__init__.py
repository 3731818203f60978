"""`alluxio bench`: typical loads on a user's own storage, directly and through a temporary cache."""
