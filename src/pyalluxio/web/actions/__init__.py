"""What the forms on pages do, through the same handlers as calls from the network."""
