"""Verification of server certificates, which the setting `mysql-tls-verify` turns on."""

from __future__ import annotations

import functools
import os
import re
import ssl
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from steps.core.errors import BadParameters

SETTING, VARIABLE = "mysql-tls-verify", "TIPHYS_MYSQL_TLS_VERIFY"
"""The setting for certificate verification: its key in the ConfigMap tiphys-settings, and its environment variable."""

NOT_VERIFIED = 2026
"""The client error CR_SSL_CONNECTION_ERROR, which is raised if a certificate cannot be verified."""


def is_required() -> bool:
    """Return whether certificates must be verified. Raise BadParameters if the setting is neither on nor off."""
    value = os.environ.get(VARIABLE, "").strip()
    if value.lower() in ("on", "true", "yes", "1"):
        return True
    if value.lower() in ("", "off", "false", "no", "0"):
        return False
    raise BadParameters(f'{SETTING} in the ConfigMap tiphys-settings is {value[:60]!r}. Set it to "on" or "off".')


@dataclass(frozen=True)
class Trust:
    """The requirements for the certificates of one cluster.

    Attributes:
        secret: Name of the Secret that contains the CA.
        authority: The CA certificates in PEM format.
        service: DNS name of the servers' headless Service. "{domain}" stands for the Kubernetes cluster's domain.
        host: For a server that is not part of a cluster, the name or address that its certificate must have.
    """

    cluster: str
    secret: str
    authority: str = field(repr=False)
    service: str
    host: str = ""

    def names_a_server(self, certificate: Mapping[str, Any]) -> bool:
        """Return whether a certificate is valid for the DNS name of any of the cluster's server pods.

        The operator gives all servers the same certificate, so there is no point in checking for a specific pod. Any
        cluster domain is accepted, because the Kubernetes API does not expose the actual domain.
        """
        service = r"[a-z0-9.-]+".join(map(re.escape, self.service.split("{domain}")))
        pattern = re.compile(rf"(\*|{re.escape(self.cluster)}-(\d+|\*))\.{service}", re.IGNORECASE)
        return any(pattern.fullmatch(name) for name in host_names(certificate))


def host_names(certificate: Mapping[str, Any]) -> list[str]:
    """Return the DNS names in a result of `SSLSocket.getpeercert`, falling back to the common name."""
    names = [value for kind, value in certificate.get("subjectAltName", ()) if kind == "DNS"]
    return names or [value for part in certificate.get("subject", ()) for key, value in part if key == "commonName"]


@functools.cache
def verifying_context(authority: str, check_hostname: bool = False) -> ssl.SSLContext:
    """Return the shared TLS context that trusts these PEM certificates and none of the system's."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    # Steps connect to members by IP address, so `Trust.names_a_server` checks their names instead.
    context.check_hostname = check_hostname
    # Accept an intermediate CA as the trust anchor, because the cluster's CA is not necessarily a root CA.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.load_verify_locations(cadata=authority)
    return context
