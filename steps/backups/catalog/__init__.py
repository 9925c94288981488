"""The backups in a bucket, with their manifests, verifications and leases."""
