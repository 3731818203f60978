"""Loading metadata from under storages, and comparing it with them."""
