"""What a worker tells the masters, and what it does on their orders."""
