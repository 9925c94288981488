"""Checks a bucket's default encryption for writers that cannot request server-side encryption."""

from steps.clients.s3.bucket import Bucket
from steps.clients.s3.conditional import probe_key
from steps.clients.s3.retry import ObjectUnreadable
from steps.core.errors import BadParameters


def require_default_encryption(bucket: Bucket) -> None:
    """Raise BadParameters unless a backup without encryption headers is encrypted as the S3 settings ask.

    Two test writes are compared. That needs no permission to read the bucket's configuration, and S3 resolves a key
    alias to the key's ARN.
    """
    if not (kind := bucket.write.get("ServerSideEncryption")):
        return
    plain = Bucket(bucket.client, bucket.name, checksum=bucket.checksum, prefix=bucket.prefix)
    with probe_key(bucket, "backups/") as key:
        wanted = _encryption(bucket, key)
        try:
            default = _encryption(plain, key)
        except ObjectUnreadable:
            found = "denies such uploads"
        else:
            # AES256 asks for no particular key, so any encryption satisfies it.
            if default == wanted or (default and kind == "AES256"):
                return
            found = f"stores such uploads with {default}" if default else "does not encrypt such uploads"
    raise BadParameters(
        f"s3-server-side-encryption requires {wanted or kind}, but the operator uploads without encryption headers, "
        f"and S3 bucket {bucket.name} {found}. Use method=tiphys, or make that the bucket's default encryption and "
        "allow uploads without the headers."
    )


def _encryption(bucket: Bucket, key: str) -> str:
    response = bucket.put_with(key, b"")
    return " ".join(filter(None, (response.get("ServerSideEncryption"), response.get("SSEKMSKeyId"))))
