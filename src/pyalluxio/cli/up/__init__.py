"""The commands `up`, `down`, `invite`, `join` and `leave`. What they know about a host is in `processes/up`."""
