"""The exit handler for runbooks that change a cluster. It restores the state recorded in the cluster lock."""
