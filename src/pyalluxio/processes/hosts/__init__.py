"""Commands for many hosts, by ssh."""
