"""Calls that ask the under storage before or after they change the namespace."""
