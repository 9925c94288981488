"""The labels and annotations with which users configure and protect a cluster."""
