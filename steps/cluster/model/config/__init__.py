"""The server settings of a cluster, as users type them and as they are stored."""
