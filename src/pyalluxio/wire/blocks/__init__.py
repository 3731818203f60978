"""The bytes of blocks in messages, and their checksums."""
