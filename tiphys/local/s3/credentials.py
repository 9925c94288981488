"""Credentials for the platform's S3 server, generated once and stored with owner-only permissions."""

import json
import secrets
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

lazy from botocore.exceptions import ClientError

from tiphys.local.api.object_store import s3_client
from tiphys.local.process.files import locked, write_whole
from tiphys.local.process.settings import Settings

BUCKET = "tiphys"
REGION = "us-east-1"


@dataclass(frozen=True)
class Credentials:
    """The endpoint, keys and region that a client needs to access the platform's bucket."""

    endpoint: str
    access_key: str
    secret_key: str = field(repr=False)
    region: str = REGION
    bucket: str = BUCKET

    def client(self) -> Any:
        """Return a new boto3 client. Retries are disabled because the callers implement their own."""
        keys = (self.access_key, self.secret_key)
        return s3_client(self.endpoint, *keys, self.region, tries=1, connect_seconds=2, read_seconds=10)


def credentials_file(home: Path) -> Path:
    return home / "s3.credentials"


def load_or_make(settings: Settings) -> Credentials:
    """Return the platform's S3 credentials, generating random keys on first use."""
    file = credentials_file(settings.home)
    with locked(file.with_suffix(".lock")):
        try:
            keys = json.loads(file.read_text())
        except FileNotFoundError:
            keys = {"accessKey": f"TIPHYS{secrets.token_hex(7).upper()}", "secretKey": secrets.token_urlsafe(30)}
            write_whole(file, json.dumps(keys) + "\n")
    return Credentials(settings.s3_url, keys["accessKey"], keys["secretKey"])


def list_bucket(credentials: Credentials) -> None:
    """List the bucket to verify that the server accepts signed requests. Create the bucket if it is missing.

    Raises:
        botocore.exceptions.BotoCoreError, ClientError: The server did not respond or rejected the request.
    """
    client = credentials.client()
    try:
        client.list_objects_v2(Bucket=credentials.bucket, MaxKeys=1)
    except ClientError as error:
        if error.response["Error"]["Code"] != "NoSuchBucket":
            raise
        client.create_bucket(Bucket=credentials.bucket)
        client.list_objects_v2(Bucket=credentials.bucket, MaxKeys=1)
    finally:
        client.close()
