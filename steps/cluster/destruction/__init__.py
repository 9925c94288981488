"""The gate that every deletion of a volume or a table passes, and the proofs that it accepts."""
