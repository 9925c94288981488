"""The API server's bearer token and self-signed TLS certificate. Each is generated once.

kubectl (client-go) sends a kubeconfig's bearer token only over TLS, so the server listens on two ports. The
platform's own processes use plain HTTP. The kubeconfig uses TLS and contains this certificate as its CA.
"""

import ipaddress
import secrets
from datetime import UTC, datetime, timedelta
from pathlib import Path

lazy from cryptography import x509
lazy from cryptography.hazmat.primitives import hashes, serialization
lazy from cryptography.hazmat.primitives.asymmetric import ec
lazy from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from tiphys.local.process.files import locked, write_whole
from tiphys.local.process.settings import Settings

_LIFETIME = timedelta(days=3650)


def ensure_token(path: Path) -> str:
    """Return the token stored in `path`, generating one if necessary.

    The function takes a file lock, because `tiphys up` may be generating the token at the same time.
    """
    with locked(path.with_suffix(".lock")):
        if path.exists() and (token := path.read_text().strip()):
            path.chmod(0o600)
            return token
        token = secrets.token_urlsafe(32)
        write_whole(path, token + "\n")
        return token


def ensure_certificate(settings: Settings) -> tuple[Path, Path]:
    """Return the paths of the certificate and its key (mode 0600), creating both if either is missing.

    The file name contains the server's address, so changing the platform's network number creates a new certificate.
    """
    certificate = settings.home / f"apiserver-{settings.api_host}.crt"
    key = certificate.with_suffix(".key")
    with locked(settings.home / "apiserver-tls.lock"):
        if not (certificate.exists() and key.exists()):
            certificate_text, key_text = _self_signed(settings.api_host)
            write_whole(key, key_text)
            write_whole(certificate, certificate_text)
    return certificate, key


def _self_signed(address: str) -> tuple[str, str]:

    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "tiphys local API server")])
    names = [x509.IPAddress(ipaddress.ip_address(address)), x509.DNSName("localhost")]
    now = datetime.now(UTC)
    usage = x509.KeyUsage(
        digital_signature=True,
        key_cert_sign=True,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        crl_sign=False,
        encipher_only=False,
        decipher_only=False,
    )
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - timedelta(hours=1))
        .not_valid_after(now + _LIFETIME)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(usage, critical=True)
        .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
        .add_extension(x509.SubjectAlternativeName(names), critical=False)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_public_key(key.public_key()),
            critical=False,
        )
        .sign(key, hashes.SHA256())
    )
    private = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return certificate.public_bytes(serialization.Encoding.PEM).decode(), private.decode()
