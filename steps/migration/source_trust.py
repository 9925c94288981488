"""Verifies the source of a move, with the CA or the certificate's fingerprint in its Secret."""

import json
import re
import ssl
from collections.abc import Mapping
from dataclasses import dataclass, field

lazy from cryptography import x509

from steps.clients.mysql.connection import read_certificate
from steps.clients.mysql.tls import Peer, Trust, read_authority, rejection, verifying_context
from steps.core.errors import BadParameters, Refused

AUTHORITY, FINGERPRINT = "ca.crt", "fingerprint"
_DIGEST = re.compile(r"(?:sha-?256[\w ]*[=:])?\s*((?:[0-9a-f]{2}[: ]?){32})", re.IGNORECASE)


@dataclass(frozen=True)
class ChannelTrust:
    """A replication channel's requirements for the source. MySQL can check an issuer and a name, but no fingerprint.

    Attributes:
        certificates: The accepted CAs, in PEM format.
        checks_name: Whether the source's certificate must also name its host.
    """

    certificates: str
    checks_name: bool


@dataclass(frozen=True)
class SourceAuthority(Trust):
    """Accepts a certificate that the CA has issued for the source's host name."""

    secret: str
    certificates: str = field(repr=False)

    def context(self, is_router: bool) -> ssl.SSLContext:
        return verifying_context(self.certificates, check_hostname=True)

    def check(self, peer: Peer) -> None:
        """Do nothing, because the handshake has checked the issuer and the name."""

    @property
    def advice(self) -> str:
        return f"Check host and {AUTHORITY} in Secret {self.secret}."

    def for_channel(self, host: str, port: int) -> ChannelTrust:
        return ChannelTrust(self.certificates, checks_name=True)


@dataclass(frozen=True)
class SourceFingerprint(Trust):
    """Accepts one certificate. If `digest` is empty, it accepts none, and prints the fingerprint that it has seen."""

    namespace: str
    secret: str
    digest: str

    def check(self, peer: Peer) -> None:
        if peer.fingerprint == self.digest:
            return
        seen = bytes.fromhex(peer.fingerprint).hex(":").upper()
        problem = f"has another {FINGERPRINT}" if self.digest else f"has neither {AUTHORITY} nor {FINGERPRINT}"
        patch = json.dumps({"stringData": {FINGERPRINT: seen}})
        raise rejection(
            f"Secret {self.secret} {problem}. Store the source's CA there as {AUTHORITY}. Or run `openssl x509 -noout "
            "-fingerprint -sha256 -in server-cert.pem` on the source, and if that prints the same digits, run: "
            f"kubectl -n {self.namespace} patch secret {self.secret} -p '{patch}'"
        )

    def for_channel(self, host: str, port: int) -> ChannelTrust:
        """Return the CA that the source presents with the accepted certificate. Raise Refused if it presents none."""
        peer = read_certificate(host, port)
        self.check(peer)
        own, root = (x509.load_der_x509_certificate(peer.chain[index]) for index in (0, -1))
        if root.issuer != root.subject:
            raise Refused(
                f"Replication can verify the source only with its root CA, which the source does not present. Store "
                f"that CA in Secret {self.secret} as {AUTHORITY}, or set follow=false."
            )
        alternatives = [each.value for each in own.extensions if isinstance(each.value, x509.SubjectAlternativeName)]
        names = {str(name.value).lower() for each in alternatives for name in each}
        wildcard = f"*.{host.partition('.')[2]}"
        return ChannelTrust(ssl.DER_cert_to_PEM_cert(peer.chain[-1]), bool(names & {host.lower(), wildcard.lower()}))


def source_trust(namespace: str, secret: str, values: Mapping[str, str]) -> SourceAuthority | SourceFingerprint:
    """Return the rule for the source's certificate. Raise BadParameters if a value of its Secret is invalid."""
    if authority := values.get(AUTHORITY, "").strip():
        try:
            return SourceAuthority(secret, read_authority(authority))
        except ValueError as error:
            raise BadParameters(f"{AUTHORITY} in Secret {secret} is invalid. Store the source's CA as PEM.") from error
    if not (text := values.get(FINGERPRINT, "").strip()):
        return SourceFingerprint(namespace, secret, "")
    if not (found := _DIGEST.fullmatch(text)):
        raise BadParameters(
            f"{FINGERPRINT} in Secret {secret} is invalid. Store a SHA-256 digest, which has 64 digits."
        )
    return SourceFingerprint(namespace, secret, bytes.fromhex(found[1].replace(":", "")).hex())
