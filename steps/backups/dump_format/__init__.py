"""The format of a dump, which is MySQL Shell's dump format."""
