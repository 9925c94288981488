"""Tests of how S3 settings affect requests: checksums, encryption, workload identities and a custom CA."""

import base64
import json
import zlib
from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path

import pytest
from botocore.httpsession import get_cert_path
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from steps.clients.s3 import retry
from steps.clients.s3.upload import SMALL_BYTES, Upload
from steps.core.errors import StepError
from tests.help.http_server import Quiet, serving
from tests.help.local.platform import own_subnet
from tests.help.s3.faults import ALWAYS, Fault, Proxy, Server, bucket_of
from tests.help.s3.second_bucket import secret_values
from tiphys.local.api.object_store import ArtifactStore

PLAIN = {"S3_BUCKET": "tiphys", "AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "hidden-secret"}
HOST = f"{own_subnet(86)}.3"


@contextmanager
def recording_s3() -> Iterator[Proxy]:
    """An S3 server that records each request and responds with status 200."""
    proxy = Proxy(HOST, (HOST, 1))
    proxy.meet(Fault(times=ALWAYS, answer=(200, "")))
    try:
        yield proxy
    finally:
        proxy.stop()


@pytest.mark.parametrize("checksum", ["crc32", "none"])
def test_every_write_has_the_configured_headers(checksum: str) -> None:
    settings = {
        "S3_REGION": "us-east-1",
        "S3_SERVER_SIDE_ENCRYPTION": "aws:kms",
        "S3_KMS_KEY_ID": "one",
        "S3_STORAGE_CLASS": "STANDARD_IA",
        "S3_CHECKSUM": checksum,
    }
    with recording_s3() as proxy:
        bucket = bucket_of({**PLAIN, "S3_ENDPOINT": proxy.url, **settings})
        proxy.meet(Fault("PUT", "probe", skip=1, answer=(412, "PreconditionFailed")), *proxy.faults)
        bucket.put_new("first", b"x")
        proxy.meet(*proxy.faults)
        bucket.put("a", b"x")
        bucket.put_new("b", b"x")
        bucket.part_bytes = 10
        with pytest.raises(KeyError):
            Upload(bucket, "c").write(b"0123456789")
        bucket.close()
        assert [request.method for request in proxy.requests] == ["PUT", "PUT", "POST"]
        for request in proxy.requests:
            assert request.headers["x-amz-server-side-encryption"] == "aws:kms"
            assert request.headers["x-amz-server-side-encryption-aws-kms-key-id"] == "one"
            assert request.headers["x-amz-storage-class"] == "STANDARD_IA"
        put, new, begin = (request.headers for request in proxy.requests)
        assert put.get("x-amz-checksum-crc32") == (_crc(b"x") if checksum == "crc32" else None)
        assert begin.get("x-amz-checksum-algorithm") == ("CRC32" if checksum == "crc32" else None)
        assert new["if-none-match"] == "*" and "if-none-match" not in put


def _crc(content: bytes) -> str:
    return base64.b64encode(zlib.crc32(content).to_bytes(4, "big")).decode()


def test_server_with_a_private_certificate_needs_ca_bundle(versitygw: None, tmp_path: Path, monkeypatch) -> None:
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "s3")])
    now = datetime.now(UTC)
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), x509.random_serial_number())
        .not_valid_before(now - timedelta(hours=1))
        .not_valid_after(now + timedelta(hours=1))
        .add_extension(x509.SubjectAlternativeName([x509.IPAddress(ip_address(HOST))]), False)
        .add_extension(x509.BasicConstraints(True, None), True)
        .sign(key, hashes.SHA256())
    )
    pem = certificate.public_bytes(serialization.Encoding.PEM)
    (tmp_path / "cert").write_bytes(pem)
    (tmp_path / "key").write_bytes(
        key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    )
    options = ("--cert", str(tmp_path / "cert"), "--key", str(tmp_path / "key"))
    server = Server(tmp_path / "s3", HOST, *options, scheme="https")
    try:
        for bundle in (pem.decode(), str(tmp_path / "cert")):
            bucket = bucket_of(server.environment(S3_CA_BUNDLE=bundle))
            if "BEGIN" in bundle:
                bucket.client.create_bucket(Bucket=server.bucket)
            bucket.put("x", b"y")
            assert bucket.get("x") == bucket.for_small_objects("").get("x") == b"y"
            bucket.close()
        store = ArtifactStore.from_secret({"stringData": secret_values(server.environment(S3_CA_BUNDLE=pem.decode()))})
        assert store.client().get_object(Bucket=store.bucket, Key="x")["Body"].read() == b"y"
        without_ca = bucket_of(server.environment())
        with pytest.raises(StepError, match="certificate.*`caBundle` in the Secret tiphys-s3") as caught:
            without_ca.get("x")
        assert caught.value.exit_code == 1
        without_ca.close()
        # libcurl verifies the server itself, and trusts only the bundle.
        monkeypatch.setattr(retry, "BACKOFF_SECONDS", ())
        monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "cert"))
        (tmp_path / "bundle").write_bytes(pem)
        with closing(bucket_of(server.environment(S3_CA_BUNDLE=str(tmp_path / "bundle")))) as bucket:
            small = bucket.for_small_objects("")
            (tmp_path / "bundle").write_bytes(Path(get_cert_path(True)).read_bytes())
            with pytest.raises(StepError, match="certificate"):
                small.get("x")
    finally:
        server.stop()


@contextmanager
def serving_fixed(path: str, content: bytes, kind: str) -> Iterator[tuple[str, list[str]]]:
    """Serve a fixed response. Yield its URL and the list of received requests."""
    received: list[str] = []

    class Handler(Quiet):
        def do_GET(self) -> None:
            length = int(self.headers.get("Content-Length", 0))
            received.append(f"{self.path} {self.headers.get('Authorization', '')} {self.rfile.read(length).decode()}")
            self.send_response(200)
            self.send_header("Content-Type", kind)
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        do_POST = do_GET

    with serving(Handler) as port:
        yield f"http://127.0.0.1:{port}{path}", received


def test_workload_identity_is_used_if_no_keys_are_set(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for variable in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_PROFILE"):
        monkeypatch.delenv(variable, raising=False)
    for variable in ("AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE"):
        monkeypatch.setenv(variable, str(tmp_path / "none"))
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    (tmp_path / "token").write_text("the-pods-token")
    end = (datetime.now(UTC) + timedelta(hours=1)).strftime("%Y-%m-%dT%H:%M:%SZ")
    keys = {"AccessKeyId": "ONE", "SecretAccessKey": "s", "Token": "token-1", "Expiration": end}
    role = f"""<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">
        <AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>TWO</AccessKeyId>
        <SecretAccessKey>s</SecretAccessKey><SessionToken>token-2</SessionToken>
        <Expiration>{end}</Expiration></Credentials></AssumeRoleWithWebIdentityResult>
        </AssumeRoleWithWebIdentityResponse>"""
    with recording_s3() as proxy:
        environment = {"S3_BUCKET": "tiphys", "S3_REGION": "us-east-1", "S3_ENDPOINT": proxy.url}
        anonymous = bucket_of(environment)
        with pytest.raises(StepError, match="no credentials.*workload identity"):
            anonymous.keys("")
        anonymous.close()
        assert not proxy.requests
        with (
            serving_fixed("/credentials", json.dumps(keys).encode(), "application/json") as (url, received),
            monkeypatch.context() as changed,
        ):
            changed.setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", url)
            changed.setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", str(tmp_path / "token"))
            bucket = bucket_of(environment)
            bucket.put("x", b"y")
            bucket.close()
            assert received and "the-pods-token" in received[0]
        with serving_fixed("/", role.encode(), "text/xml") as (url, received), monkeypatch.context() as changed:
            changed.setenv("AWS_WEB_IDENTITY_TOKEN_FILE", str(tmp_path / "token"))
            changed.setenv("AWS_ROLE_ARN", "arn:aws:iam::1:role/tiphys-backups")
            changed.setenv("AWS_ENDPOINT_URL_STS", url)
            bucket = bucket_of(environment)
            bucket.put("x", b"y")
            bucket.close()
            assert received and "WebIdentityToken=the-pods-token" in received[0]
        for number, name in ((0, "ONE"), (1, "TWO")):
            assert f"Credential={name}/" in proxy.requests[number].headers["authorization"]
            assert proxy.requests[number].headers["x-amz-security-token"] == f"token-{number + 1}"


def test_only_a_large_body_waits_for_the_server_to_accept_it() -> None:
    with recording_s3() as proxy:
        bucket = bucket_of({**PLAIN, "S3_ENDPOINT": proxy.url, "S3_REGION": "us-east-1"})
        for size in (0, SMALL_BYTES, SMALL_BYTES + 1):
            bucket.put("key", bytes(size))
    assert ["expect" in request.headers for request in proxy.requests] == [False, False, True]
