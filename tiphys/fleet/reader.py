"""An S3 client for many small reads from one bucket, for which botocore's work per call is the main cost."""

from __future__ import annotations

import io
from typing import Any
from urllib.parse import quote

from steps.s3.settings import Settings

CONNECTIONS = 64
"""Pool size. It has room for the threads that read clusters and those that read manifests."""


class ReadingClient:
    """Wraps a boto3 client. Results have only the fields that `Bucket.get`, `Bucket.head` and the listings use.

    `get_object` takes the bucket's URL and the signing parameters from the latest listing, so that botocore only signs
    and sends the request. If the response is neither the object nor NoSuchKey, the boto3 client repeats the request.

    Raises:
        BadParameters: boto3 rejects the settings.
    """

    def __init__(self, settings: Settings) -> None:
        import botocore

        self._user_agent = f"Botocore/{botocore.__version__} tiphys"
        self._client = settings.client(CONNECTIONS, user_agent=self._user_agent)
        # This attribute is private, so its absence only disables the shortcut.
        self._session = getattr(getattr(self._client, "_endpoint", None), "http_session", None)
        self._listing: tuple[str, dict[str, Any], Any] | None = None
        self._client.meta.events.register("before-sign.s3.ListObjectsV2", self._remember_listing)
        # Each client has its own shape objects, so other clients still parse all fields.
        listing = self._client.meta.service_model.operation_model("ListObjectsV2").output_shape
        fields = listing.members["Contents"].member.members
        for name in set(fields) - {"Key", "Size", "LastModified"}:
            del fields[name]
        # botocore loads this model on first use without a lock, so every thread would repeat the work.
        self._client.get_paginator("list_objects_v2")

    def __getattr__(self, name: str) -> Any:
        return getattr(self._client, name)

    def close(self) -> None:
        self._client.close()

    def get_object(self, **arguments: str) -> Any:
        from botocore.awsrequest import AWSRequest
        from botocore.exceptions import ClientError

        if self._listing and self._session and arguments.keys() <= {"Bucket", "Key", "Range"}:
            url, context, signer = self._listing
            headers = {"User-Agent": self._user_agent}
            if "Range" in arguments:
                headers["Range"] = arguments["Range"]
            request = AWSRequest("GET", f"{url}/{quote(arguments['Key'])}", headers)
            request.context.update(context)
            signer.sign("GetObject", request)
            response = self._session.send(request.prepare())
            if response.status_code in (200, 206):
                return {"Body": io.BytesIO(response.content)}
            if response.status_code == 404 and b"<Code>NoSuchKey</Code>" in response.content:
                error = {"Code": "NoSuchKey", "Message": "The specified key does not exist."}
                raise ClientError({"Error": error}, "GetObject")
        return self._client.get_object(**arguments)

    def _remember_listing(self, request: Any, request_signer: Any, **_: Any) -> None:
        self._listing = request.url.partition("?")[0].rstrip("/"), dict(request.context), request_signer
