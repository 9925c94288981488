"""How clients recognize the S3 gateway of manifests/backup-volume."""

NAME = "tiphys-backup-volume"
"""Name of the bucket, of the gateway's Kubernetes objects and of the default claim."""
PORT = 7070
USAGE_HEADER = "x-tiphys-volume-used"
"""Response header with the fraction of the volume that is in use."""
FREE_HEADER = "x-tiphys-volume-free"
"""Response header with the number of bytes that are free. A gateway of 0.4.0 does not send it."""


def endpoint(namespace: str) -> str:
    return f"http://{NAME}.{namespace}.svc:{PORT}"
