"""How the next process continues a mount after a crash or an upgrade."""
