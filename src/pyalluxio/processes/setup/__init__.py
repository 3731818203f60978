"""Preparing a master's journal: formatting, the first start, and recovering a quorum."""
