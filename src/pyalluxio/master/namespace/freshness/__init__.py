"""How old an answer about an under storage is, and how old it may be."""
