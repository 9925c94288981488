"""Chooses the TLS Secrets of a restored cluster whose source does not use self-signed certificates.

The operator then makes members and Routers connect with VERIFY_IDENTITY (cluster_controller.py and router_objects.py of
9.1.0-2.2.2), so no group can form unless the server certificate covers the new pods.
"""

from __future__ import annotations

import base64
import re
from typing import Any

from steps.cluster.model.client import Kube
from steps.cluster.model.operator.names import router_tls_secret, servers_service
from steps.cluster.model.spec.innodbcluster import pod_name
from steps.cluster.model.spec.references import exists
from steps.core.documents import lookup
from steps.core.log import log

_DEFAULT_TEMPLATE = "{service}.{namespace}.svc.{domain}"


def choose_secrets(kube: Kube, spec: dict[str, Any], source: str, cluster: str) -> None:
    """Set the names of a restored cluster's TLS Secrets in `spec`.

    By default, the cluster uses the same Secrets as its source. A cluster with a new name prefers its own Secrets if
    they exist under the operator's default names, such as `CLUSTER-tls`.
    """
    server = spec.get("tlsSecretName") or f"{source}-tls"
    authority = spec.get("tlsCASecretName") or f"{source}-ca"
    router = spec["router"].get("tlsSecretName")
    renamed = cluster != source
    if renamed and exists(kube, "Secret", f"{cluster}-tls"):
        if exists(kube, "Secret", f"{cluster}-ca"):
            authority = f"{cluster}-ca"
        elif authority == server:
            authority = f"{cluster}-tls"
        server = f"{cluster}-tls"
    if renamed and exists(kube, "Secret", router_tls_secret(cluster)):
        router = router_tls_secret(cluster)
    elif not router and exists(kube, "Secret", router_tls_secret(source)):
        router = router_tls_secret(source)
    spec.update(tlsSecretName=server, tlsCASecretName=authority)
    if router:
        spec["router"]["tlsSecretName"] = router


def certificate_problem(kube: Kube, spec: dict[str, Any], cluster: str, servers: int) -> str:
    """Return why the server certificate is not valid for the cluster's pods, or an empty string if it is valid."""
    secret = spec["tlsSecretName"]
    template = spec.get("serviceFqdnTemplate") or _DEFAULT_TEMPLATE
    service = template.replace("{service}", servers_service(cluster)).replace("{namespace}", kube.namespace)
    advice = (
        f"issue a certificate for *.{service.replace('{domain}', 'cluster.local')} (with your cluster domain) and "
        f"store it in the Secret {cluster}-tls"
    )
    if not exists(kube, "Secret", secret):
        return advice
    try:
        names = host_names(base64.b64decode(lookup(kube.get("secrets", secret), "data", "tls.crt") or ""))
    except ValueError:
        # Only warn, because OpenSSL accepts some certificates that this parser rejects.
        log("warning-given", message=f"tls.crt in Secret {secret} cannot be read, so its host names were not checked.")
        return ""
    domain = re.escape(service).replace(re.escape("{domain}"), ".+")
    for pod in (pod_name(cluster, ordinal) for ordinal in range(servers)):
        if not any(re.fullmatch(rf"(\*|{pod})\.{domain}", name, re.IGNORECASE) for name in names):
            return f"the certificate in Secret {secret} is not valid for pod {pod}, so {advice}"
    return ""


def host_names(pem: bytes) -> list[str]:
    """Return a certificate's DNS names, or its common name if it has none. Raise ValueError if it is malformed."""
    from cryptography import x509

    certificate = x509.load_pem_x509_certificate(pem)
    names = [
        name
        for extension in certificate.extensions
        if isinstance(extension.value, x509.SubjectAlternativeName)
        for name in extension.value.get_values_for_type(x509.DNSName)
    ]
    return names or [str(each.value) for each in certificate.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)]
