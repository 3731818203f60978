"""What a program will read next, judged by what it has read. Nothing here does I/O or reads a clock."""
