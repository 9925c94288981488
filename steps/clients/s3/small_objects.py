"""Writes and reads small objects with libcurl, which needs far less CPU time than boto3 and does not hold the GIL.

boto3 still resolves the address, the region, the credentials, the proxy and the CA, and it parses error responses.
"""

import io
from collections import deque
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any
from urllib.parse import quote

lazy import pycurl
lazy from botocore.awsrequest import HeadersDict
lazy from botocore.exceptions import ClientError, HTTPClientError
lazy from botocore.httpsession import get_cert_path
lazy from botocore.parsers import create_parser

from steps.clients.s3.retry import ORIGINS_FIELD, READ_ONLY_FIELD
from steps.clients.s3.time_limits import attempt_timeout
from steps.clients.s3.upload import SEND_BYTES, RequestBody
from steps.core import fence

MAX_BYTES = SEND_BYTES
"""Size of the largest object. The timeout applies to a whole request here, and to a block of this size in boto3."""
MIN_OBJECTS = 100
"""Number of objects that justifies loading libcurl and opening new connections."""

_ROUTE_FIELD = "TiphysRoute"
_WITHOUT_DEFAULT_HEADERS = ("Content-Type:", "Expect:")


@dataclass(frozen=True)
class _Route:
    """The URL of a bucket and the region of its signatures, after any redirect."""

    url: str
    region: str


def add_route_to_listings(client: Any) -> None:
    """Make a client's listings say how the request has reached the bucket, for `with_small_objects`."""

    def add_route(http_response: Any, parsed: dict[str, Any], context: dict[str, Any], **_: object) -> None:
        if context["auth_type"] == "v4":  # Directory buckets and multi-region access points have other signatures.
            url = http_response.url.partition("?")[0].rstrip("/")
            parsed[_ROUTE_FIELD] = _Route(url, context["signing"]["region"])

    client.meta.events.register("after-call.s3.ListObjectsV2", add_route)


def with_small_objects(client: Any, listing: dict[str, Any]) -> Any:
    """Return a client for the bucket from which `client` has received `listing`."""
    return _SmallObjectClient(client, listing) if _ROUTE_FIELD in listing else client


class _SmallObjectClient:
    """A boto3 client whose `put_object` and `get_object` use libcurl. Any thread may use it."""

    def __init__(self, client: Any, listing: dict[str, Any]) -> None:
        self._client = client
        self._route: _Route = listing[_ROUTE_FIELD]
        self._error_fields = {name: listing[name] for name in (ORIGINS_FIELD, READ_ONLY_FIELD) if name in listing}
        self._arguments = client.meta.service_model.operation_model("PutObject").input_shape.members
        self._idle: deque[_Connection] = deque()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._client, name)

    def put_object(self, **request: Any) -> Any:
        body: RequestBody = request["Body"]
        is_forbidden = READ_ONLY_FIELD in self._error_fields  # boto3's client has the guard that refuses it.
        if is_forbidden or len(body.content) > MAX_BYTES or _has_dot_folder(request["Key"]):
            return self._client.put_object(**request)
        response = self._send("PutObject", request, body.content)
        return {"ChecksumCRC32": response.headers.get("x-amz-checksum-crc32")}

    def get_object(self, **request: Any) -> Any:
        """Read a whole object into memory. One that is larger than `MAX_BYTES` fails."""
        if _has_dot_folder(request["Key"]):
            return self._client.get_object(**request)
        return {"Body": io.BytesIO(self._send("GetObject", request).body)}

    def _send(self, operation: str, request: dict[str, Any], content: bytes | None = None) -> _Response:
        url = f"{self._route.url}/{quote(request['Key'], safe='/~')}"
        options = request.keys() - {"Bucket", "Key", "Body"}
        headers = [f"{self._arguments[name].serialization['name']}: {request[name]}" for name in options]
        try:
            connection = self._idle.pop()
        except IndexError:
            connection = _Connection(self._client, self._route)
        try:
            response = connection.send(url, headers, content)
        finally:
            self._idle.append(connection)
        if response.status != HTTPStatus.OK:
            received = {"status_code": response.status, "headers": HeadersDict(response.headers), "body": response.body}
            raise ClientError(create_parser("rest-xml").parse(received, None) | self._error_fields, operation)
        return response


def _has_dot_folder(key: str) -> bool:
    """Libcurl removes such folders from a URL that it signs, which would name another object."""
    return not {".", ".."}.isdisjoint(key.split("/"))


@dataclass(frozen=True)
class _Response:
    status: int
    headers: dict[str, str]
    body: bytes


class _Connection:
    """A libcurl handle with the settings of a boto3 client. One thread may use it at a time."""

    def __init__(self, client: Any, route: _Route) -> None:
        self._credentials = client._get_credentials()
        self._timeout = float(client.meta.config.read_timeout)
        self._last_requests: dict[int, float] = {}
        session = client._endpoint.http_session
        ca_file = get_cert_path(session._verify)
        self._curl = pycurl.Curl()
        self._set(
            AWS_SIGV4=f"aws:amz:{route.region}:s3",
            USERAGENT=client.meta.config.user_agent,
            HTTP_VERSION=pycurl.CURL_HTTP_VERSION_1_1,
            NOSIGNAL=True,
            MAXFILESIZE=MAX_BYTES,
            CONNECTTIMEOUT_MS=round(1000 * client.meta.config.connect_timeout),
            # With these options, libcurl ignores the environment and the system's CAs.
            PROXY=session._proxy_config.proxy_url_for(route.url) or "",
            NOPROXY="",
            CAINFO=ca_file,
            CAPATH=None,
            PROXY_CAINFO=ca_file,
            PROXY_CAPATH=None,
            PREREQFUNCTION=self._check_fence,
        )

    def send(self, url: str, headers: list[str], content: bytes | None) -> _Response:
        """Send a PUT with `content`, or a GET if that is None."""
        keys = self._credentials.get_frozen_credentials()
        token = [f"x-amz-security-token: {keys.token}"] if keys.token else []
        lines: list[bytes] = []
        if content is None:
            self._set(CUSTOMREQUEST="GET", POSTFIELDS=b"", HTTPGET=True)  # Otherwise, the last content is signed.
        else:
            self._set(CUSTOMREQUEST="PUT", POSTFIELDS=content)
        self._set(
            URL=url,
            HTTPHEADER=[*headers, *token, *_WITHOUT_DEFAULT_HEADERS],
            USERNAME=keys.access_key,
            PASSWORD=keys.secret_key,
            TIMEOUT_MS=round(1000 * min(self._timeout, attempt_timeout.get())),
            HEADERFUNCTION=lines.append,
        )
        try:
            body = self._curl.perform_rb()
        except pycurl.error as error:
            raise HTTPClientError(error=error.args[-1]) from error
        fields = (line.decode("latin-1").partition(":") for line in lines)
        received = {name.lower(): value.strip() for name, _, value in fields}
        return _Response(self._curl.getinfo(pycurl.RESPONSE_CODE), received, body)

    def _check_fence(self, _address: str, _local_address: str, _port: int, local_port: int) -> int:
        """Apply `steps.core.fence` between connecting and sending. A new connection has a new local port."""
        last_request = self._last_requests.get(local_port, fence.NEW_CONNECTION)
        self._last_requests = {local_port: fence.before_request(last_request)}
        return int(pycurl.PREREQFUNC_OK)

    def _set(self, **options: object) -> None:
        for name, value in options.items():
            self._curl.setopt(getattr(pycurl, name), value)
