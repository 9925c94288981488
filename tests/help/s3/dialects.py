"""A proxy that makes a real S3 server answer like a hosted service. It signs changed requests again."""

import base64
import random
import re
import secrets
import threading
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, quote, urlencode

import urllib3
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

_OF_CONNECTION = {"host", "authorization", "expect", "content-length", "connection", "transfer-encoding"}


@dataclass
class Request:
    method: str
    path: str
    query: dict
    headers: dict
    body: bytes

    @property
    def writes(self):
        return self.method == "PUT" and "/" in self.path.strip("/")

    @property
    def is_about_open_uploads(self):
        return self.method in ("GET", "DELETE") and bool({"uploads", "uploadId"} & set(self.query))


@dataclass
class Response:
    status: int
    body: bytes = b""
    headers: dict = field(default_factory=dict)

    def without(self, *elements):
        pattern = rf"<({'|'.join(elements)})>.*?</\1>".encode()
        return replace(self, body=re.sub(pattern, b"", self.body))


def error(status, code, message=""):
    return Response(status, f"<Error><Code>{code}</Code><Message>{message}</Message></Error>".encode())


def exists(request, send):
    return send(Request("HEAD", request.path, {}, {}, b"")).status == 200


class Dialect:
    """`settings` are those that the manual gives for the service."""

    settings = {}

    def answer(self, request, send):
        return send(request)


class Google(Dialect):
    def answer(self, request, send):
        # github.com/aws/aws-sdk-java-v2/pull/6055
        request.headers.pop("if-none-match", None)
        # github.com/minio/mc/issues/4778
        if "delete" in request.query:
            return error(400, "NotImplemented")
        # cloud.google.com/storage/docs/xml-api/delete-object
        if request.method == "DELETE" and not request.query and not exists(request, send):
            return error(404, "NoSuchKey")
        return send(request)


class GoogleWithRetention(Google):
    """Objects cannot be replaced or deleted: cloud.google.com/storage/docs/bucket-lock."""

    def answer(self, request, send):
        if (request.writes or request.method == "DELETE") and exists(request, send):
            return error(403, "RetentionPolicyNotMet")
        return super().answer(request, send)


class BackblazeWithLock(Dialect):
    """B2 as it was before it accepted CRC-32, with Object Lock."""

    settings = {"S3_CHECKSUM": "none"}

    def answer(self, request, send):
        if header := next((name for name in request.headers if "checksum" in name), None):
            return error(400, "InvalidArgument", f"Unsupported header '{header}' received for this API call.")
        # github.com/s3tools/s3cmd/issues/1436
        if request.writes and "content-md5" not in request.headers:
            return error(400, "InvalidRequest", "Content-MD5 HTTP header is required with Object Lock")
        return send(request)


class AwsWithKms(Dialect):
    """An ETag is not a digest of the content: docs.aws.amazon.com/AmazonS3/latest/API/API_Object.html."""

    def answer(self, request, send):
        response = send(request)
        if "list-type" in request.query:
            response.body = response.body.replace(b"<ETag>", f"<ETag>{request.path}".encode())
        return response


class WithoutHousekeeping(Dialect):
    """A server that has only the requests that store and read data."""

    def answer(self, request, send):
        if request.is_about_open_uploads or {"delete", "object-lock"} & set(request.query):
            return error(501, "NotImplemented")
        return send(request)


class Varied(Dialect):
    """Varies what servers may vary. The seed fixes the server's traits, but threads decide the order of requests."""

    def __init__(self, seed):
        self.chance = random.Random(seed)
        self.base = self.chance.choice([Dialect, Google, AwsWithKms, BackblazeWithLock])()
        self.settings = self.base.settings
        self.omitted = self.chance.sample(["ETag", "KeyCount", "StorageClass", "Owner", "Initiated", "Deleted"], 3)
        self.has_tokens = seed % 4 > 0

    def answer(self, request, send):
        if "list-type" in request.query:
            return self._page(request, send).without(*self.omitted)
        response = self.base.answer(request, send)
        if self.chance.random() < 0.5:
            response.headers.pop("x-amz-checksum-crc32", None)
        return response.without(*self.omitted) if {"uploads", "delete"} & set(request.query) else response

    def _page(self, request, send):
        query = request.query
        token = query.pop("continuation-token", "")
        if token.startswith("empty:"):
            token = base64.b16decode(token.rpartition(":")[2]).decode()
        if self.has_tokens and self.chance.random() < 0.2:
            same = f"empty:{secrets.token_hex(4)}:{base64.b16encode(token.encode()).decode()}"
            fields = f"<IsTruncated>true</IsTruncated><NextContinuationToken>{same}</NextContinuationToken>"
            return Response(200, f"<ListBucketResult>{fields}</ListBucketResult>".encode())
        if token:
            query["continuation-token"] = token
        query["max-keys"] = min(int(query.get("max-keys", 1000)), self.chance.choice([1, 2, 7, 995]))
        response = self.base.answer(request, send)
        return response if self.has_tokens else response.without("NextContinuationToken")


WORKING = {"gcs": Google, "b2-locked": BackblazeWithLock, "aws-kms": AwsWithKms, "minimal": WithoutHousekeeping}
DIALECTS = WORKING | {"gcs-retention": GoogleWithRetention}


def _end_to_end(headers):
    return {name.lower(): value for name, value in headers.items() if name.lower() not in _OF_CONNECTION}


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def handle_any(self):
        path, _, query = self.path.partition("?")
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        parameters = dict(parse_qsl(query, keep_blank_values=True))
        response = self.server.answer(Request(self.command, path, parameters, _end_to_end(self.headers), body))
        self.send_response_only(response.status)
        headers = {"date": self.date_time_string(), "content-length": len(response.body), **response.headers}
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(response.body)

    do_GET = do_PUT = do_POST = do_DELETE = do_HEAD = handle_any


class _Server(ThreadingHTTPServer):
    request_queue_size = 128


@contextmanager
def dialect_proxy(dialect, environment):
    """Yield the URL of a proxy for the server in `environment`."""
    keys = Credentials(environment["AWS_ACCESS_KEY_ID"], environment["AWS_SECRET_ACCESS_KEY"])

    def send(request):
        url = f"{environment['S3_ENDPOINT']}{request.path}?{urlencode(request.query, quote_via=quote)}"
        signed = AWSRequest(request.method, url, request.headers, request.body)
        S3SigV4Auth(keys, "s3", environment["S3_REGION"]).add_auth(signed)
        answer = pool.request(request.method, url, body=request.body or None, headers=dict(signed.headers))
        headers = _end_to_end(answer.headers)
        if request.method == "HEAD":
            headers["content-length"] = answer.headers.get("Content-Length", 0)
        return Response(answer.status, answer.data, headers)

    with urllib3.PoolManager(maxsize=64) as pool, _Server(("127.0.0.1", 0), _Handler) as server:
        server.answer = lambda request: dialect.answer(request, send)
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
