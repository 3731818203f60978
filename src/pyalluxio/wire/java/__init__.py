"""Java's serialized objects, in which official programs describe jobs."""
