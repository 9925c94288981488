"""Building, copying and checking the spec of an InnoDBCluster."""
