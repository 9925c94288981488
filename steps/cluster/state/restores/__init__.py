"""The progress that restores and point-in-time recoveries record in their target cluster."""
