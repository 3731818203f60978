"""Logins, grants, the admission of nodes, and the audit log."""
