"""The folder names that both Tiphys and Oracle's operator use in the bucket."""

FOLDER = "backups"
"""The folder in the bucket that contains one subfolder per backup."""
