"""What all object stores share: files and folders made of keys."""
