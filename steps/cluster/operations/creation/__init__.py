"""Helps a new cluster to start, also on the volumes of an earlier one, and explains why it does not."""
