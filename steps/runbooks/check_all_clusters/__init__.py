"""The scheduled health check of all clusters in a namespace."""
