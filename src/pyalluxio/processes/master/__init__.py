"""The process of a master: its parts, ports and pages."""
