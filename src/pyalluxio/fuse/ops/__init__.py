"""The operations on names, open files, attributes, directories and locks."""
