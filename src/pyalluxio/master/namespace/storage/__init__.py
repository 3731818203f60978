"""The mounted under storages: their connections, their health, and the steps that change them."""
