"""Judges the state of a cluster, with one module for each subject. The results are findings and advice."""
