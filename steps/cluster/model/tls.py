"""Implements the setting `mysql-tls-verify`, which makes steps verify certificates against each cluster's own CA."""

from __future__ import annotations

import ssl

from steps.clients.kube.errors import NotFound
from steps.clients.mysql.tls import SETTING, Trust, is_required, verifying_context
from steps.cluster.model.client import Kube
from steps.cluster.model.resource import Cluster
from steps.core.errors import Refused

CA_KEYS = ("ca.pem", "ca.crt")
"""Keys of the CA Secret, in the order in which the operator tries them."""

_FQDN_ANNOTATION, _FQDN_TEMPLATE = "mysql.oracle.com/fqdn-template", "{service}.{namespace}.svc.{domain}"
_TURN_OFF = f'set {SETTING} to "off" in the ConfigMap tiphys-settings'


def service_name(cluster: Cluster, namespace: str) -> str:
    """Return the DNS name that the operator uses for a cluster's servers, without expanding "{domain}"."""
    metadata = cluster["metadata"]
    recorded = (metadata.get("annotations") or {}).get(_FQDN_ANNOTATION)
    template = str(recorded or cluster["spec"].get("serviceFqdnTemplate") or _FQDN_TEMPLATE)
    return template.replace("{service}", f"{metadata['name']}-instances").replace("{namespace}", namespace)


def trust_for(kube: Kube, cluster: Cluster) -> Trust | None:
    """Return the requirements for a cluster's certificates, or None if `mysql-tls-verify` is off.

    The InnoDBCluster does not have to exist yet, so a step can call this before it creates the cluster.

    Raises:
        Refused: The cluster uses self-signed certificates, or its CA is missing or invalid.
    """
    if not is_required():
        return None
    name, spec = cluster.name, cluster["spec"]
    if spec.get("tlsUseSelfSigned"):
        raise Refused(
            f"{SETTING} is on, but {name} is configured for self-signed certificates (spec.tlsUseSelfSigned), which "
            "cannot be verified. Use an InnoDBCluster with its own CA (spec.tlsCASecretName and spec.tlsSecretName), "
            f"or {_TURN_OFF}."
        )
    secret = str(spec.get("tlsCASecretName") or f"{name}-ca")
    problem = f"{SETTING} is on, but Secret {secret}, which must contain the CA of {name},"
    fix = f"Store the CA certificate there in PEM format as {' or '.join(CA_KEYS)}, or {_TURN_OFF}."
    try:
        values = kube.secret(secret)
        key = next((key for key in CA_KEYS if key in values), None)
        if key is None:
            raise Refused(f"{problem} has no CA (its keys: {', '.join(sorted(values)) or 'none'}). {fix}")
        # Strip non-ASCII characters, which can occur in the comments of a CA bundle and which the `ssl` module rejects.
        authority = values[key].encode("ascii", "ignore").decode()
        verifying_context(authority)
    except NotFound as error:
        raise Refused(f"{problem} does not exist. {fix}") from error
    except (ssl.SSLError, ValueError) as error:
        raise Refused(f"{problem} has no valid PEM certificate. {fix}") from error
    return Trust(name, secret, authority, service_name(cluster, kube.namespace))
