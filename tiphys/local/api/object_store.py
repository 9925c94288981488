"""Upload and download of workflow artifacts on the platform's S3 server.

The endpoint and credentials come from the Secret `tiphys-s3`. The S3 server may still be starting when the first step
finishes, so every transfer is retried until a timeout.
"""

import asyncio
import logging
import os
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any

lazy import boto3
lazy from boto3.exceptions import Boto3Error
lazy from botocore.config import Config
lazy from botocore.exceptions import BotoCoreError, ClientError

from steps.clients.kube.bodies import decode_secret
from steps.clients.s3.settings import ca_bundle_path
from steps.core.polling import poll
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import ApiError
from tiphys.local.process.settings import NAMESPACE

log = logging.getLogger(__name__)

SECRET = "tiphys-s3"

UPLOAD_TIMEOUT = 300.0
"""How long to keep retrying a transfer while S3 is unavailable, in seconds."""

DOWNLOAD_TIMEOUT = 20.0
"""Timeout in seconds for downloading an input artifact.

It is short because the kubelet retries a failed download.
"""

_RETRY_INTERVAL = 0.5

Report = Callable[[str], None]
"""Callback that is called once, with a status message, if a transfer has to wait for S3."""


def s3_client(
    endpoint: str,
    access_key: str,
    secret_key: str,
    region: str,
    *,
    tries: int,
    connect_seconds: float,
    read_seconds: float,
    ca_bundle: str = "",
) -> Any:
    """Return a boto3 client that bypasses proxies and uses path-style addressing, so that it needs no DNS."""
    return boto3.client(
        "s3",
        endpoint_url=endpoint,
        aws_access_key_id=access_key,
        aws_secret_access_key=secret_key,
        region_name=region,
        verify=ca_bundle_path(ca_bundle) if ca_bundle else None,
        config=Config(
            s3={"addressing_style": "path"},
            retries={"total_max_attempts": tries},
            connect_timeout=connect_seconds,
            read_timeout=read_seconds,
            proxies={},
        ),
    )


class ArtifactError(Exception):
    """An artifact could not be uploaded or downloaded."""


@dataclass(frozen=True)
class ArtifactStore:
    """Endpoint, credentials and default bucket of the artifact store."""

    endpoint: str
    access_key: str = field(repr=False)
    secret_key: str = field(repr=False)
    region: str
    bucket: str
    ca_bundle: str = field(default="", repr=False)

    @classmethod
    def from_secret(cls, secret: Mapping[str, Any]) -> ArtifactStore:
        """Read the settings from the Secret `tiphys-s3`. Raise ArtifactError if a required key is missing."""
        data = decode_secret(secret) | (secret.get("stringData") or {})
        try:
            endpoint = data["endpoint"]
            if "://" not in endpoint:
                endpoint = f"http://{endpoint}"
            region = data.get("region") or "us-east-1"
            return cls(endpoint, data["accessKey"], data["secretKey"], region, data["bucket"], data.get("caBundle", ""))
        except KeyError as error:
            raise ArtifactError(
                f"Secret {SECRET} has no key {error}. It must contain accessKey, secretKey, endpoint and bucket."
            ) from error

    def client(self) -> Any:
        keys = (self.access_key, self.secret_key)
        return s3_client(
            self.endpoint, *keys, self.region, tries=2, connect_seconds=3, read_seconds=60, ca_bundle=self.ca_bundle
        )


@cache
def _client(store: ArtifactStore) -> Any:
    """Return a cached client for `store`. Clients are thread-safe and slow to create."""
    return store.client()


def log_only(sentence: str) -> None:
    """Discard a status message from an S3 transfer.

    This is the default `report` callback. The transfer already logs that it is waiting for S3.
    """


async def _with_retries(subject: str, operation: Callable[[], None], timeout: float, report: Report) -> None:
    """Run `operation` in a thread, retrying while S3 is unavailable.

    Raises:
        ArtifactError: S3 rejected the request or was still unavailable at the timeout.
    """
    attempts = poll(timeout, _RETRY_INTERVAL)
    reported = False
    async for _ in attempts:
        try:
            await asyncio.to_thread(operation)
            return
        except ClientError as error:
            code = str(error.response.get("Error", {}).get("Code"))
            status = error.response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0)
            if status < 500 and code != "NoSuchBucket":
                raise ArtifactError(f"{subject}: S3 returned {code}: {error}") from error
            problem: Exception = error
        except (BotoCoreError, Boto3Error, OSError) as error:
            problem = error
        if not reported and not attempts.expired:
            log.warning("s3-unreachable", extra={"what": subject, "problem": str(problem)})
            report(f"waiting up to {timeout:.0f} s for S3 to transfer {subject}: {problem}")
            reported = True
    raise ArtifactError(f"{subject}: S3 did not respond within {timeout:.0f} s: {problem}") from problem


async def upload(
    store: ArtifactStore,
    file: Path,
    bucket: str,
    key: str,
    timeout: float = UPLOAD_TIMEOUT,
    report: Report = log_only,
) -> None:
    """Upload `file` to `key`. If `bucket` is empty, use the store's default bucket.

    Raises:
        ArtifactError: The upload failed.
    """
    kinds = {".html": "text/html", ".json": "application/json", ".xml": "application/xml", ".txt": "text/plain"}
    extra = {"ContentType": kinds.get(file.suffix, "application/octet-stream")}

    def transfer() -> None:
        _client(store).upload_file(str(file), bucket or store.bucket, key, ExtraArgs=extra)

    await _with_retries(f"artifact {key}", transfer, timeout, report)


async def download(store: ArtifactStore, file: Path, bucket: str, key: str, timeout: float = UPLOAD_TIMEOUT) -> None:
    """Download `key` to `file`, creating its parent directory if necessary.

    Raises:
        ArtifactError: The download failed.
    """
    file.parent.mkdir(parents=True, exist_ok=True)
    part = file.with_name(f"{file.name}.part")

    def transfer() -> None:
        _client(store).download_file(bucket or store.bucket, key, str(part))

    await _with_retries(f"artifact {key}", transfer, timeout, log_only)
    os.replace(part, file)


async def fetch(home: Path, item: Mapping[str, Any], target: Path) -> None:
    """Download one input artifact of a pod. The kubelet calls this before it starts the first container.

    `item` is an entry of the pod's ``tiphys.dev/input-artifacts`` annotation, with a bucket and a key.

    Raises:
        ArtifactError: The download failed.
    """
    async with Kube.from_home(home) as kube:
        store = await read_store(kube, NAMESPACE, DOWNLOAD_TIMEOUT)
    await download(store, target, item.get("bucket", ""), item["key"], DOWNLOAD_TIMEOUT)


async def read_store(
    kube: Any, namespace: str, timeout: float = UPLOAD_TIMEOUT, report: Report = log_only
) -> ArtifactStore:
    """Read the S3 endpoint and credentials from their Secret, waiting for the Secret to be created if necessary.

    Raises:
        ArtifactError: The Secret could not be read within the timeout, or it lacks a required key.
    """
    attempts = poll(timeout, _RETRY_INTERVAL)
    reported = False
    async for _ in attempts:
        try:
            return ArtifactStore.from_secret(await kube.get("secrets", SECRET, namespace))
        except ApiError as error:
            problem = error
        if not reported and not attempts.expired:
            log.warning("s3-unreachable", extra={"what": f"Secret {namespace}/{SECRET}", "problem": str(problem)})
            report(f"waiting up to {timeout:.0f} s for the S3 Secret {namespace}/{SECRET} to be created")
            reported = True
    raise ArtifactError(f"could not read Secret {SECRET} in namespace {namespace}: {problem}") from problem
