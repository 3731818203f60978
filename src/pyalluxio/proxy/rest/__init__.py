"""The file calls of 2.9's REST proxy."""
