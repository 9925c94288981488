"""Clients with which the command-line tool reaches Kubernetes and S3, and reads the backup keys."""
