"""Clients for Kubernetes, MySQL and S3. They know nothing about the runbooks."""
