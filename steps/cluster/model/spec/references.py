"""Checks which objects a copied InnoDBCluster spec refers to and what access it would grant."""

import re
from typing import Any

from steps.clients.kube.pods import name_of
from steps.cluster.model.client import Kube
from steps.core.documents import walk

_REFERENCES = {
    "Secret": re.compile(
        r"tlsCASecretName|(router\.)?tlsSecretName|metrics\.tlsSecret|keyring\.encryptedFile\.password"
        r"|keyring\.oci\.(keySecret|caCertificate)|keyring\.kmip\.configuration"
        r"|keyring\.hashicorp\.auth\.(approle\.authSecret|token\.tokenSecret)|.*\.secretName"
        r"|(.*\.)?(imagePullSecrets\[\]|secret|secretRef|secretKeyRef|nodePublishSecretRef)\.name"
    ),
    "ConfigMap": re.compile(
        r"metrics\.webConfig|keyring\.hashicorp\.caCertificate|.*\.(configMap|configMapRef|configMapKeyRef)\.name"
    ),
    "ServiceAccount": re.compile(r"serviceAccountName|(router\.)?podSpec\.serviceAccount(Name)?"),
    "PersistentVolumeClaim": re.compile(r".*\.persistentVolumeClaim\.claimName"),
}
_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?")
_NODE_ACCESS = re.compile(
    r".*\.(hostPath|hostNetwork|hostPID|hostIPC|hostPort|privileged|allowPrivilegeEscalation|capabilities\.add)"
)
_PARSED_AS_DATA = re.compile(
    r"mycnf|(router\.)?pod(Spec|Annotations)\..*|service\.annotations\..*|logs\.collector\.fluentd\..*"
)
"""Spec fields whose values may contain line breaks.

Line breaks are rejected in other fields, because the operator pastes most values into YAML text, where a line break
could inject an extra field.
"""


def references(spec: dict[str, Any], *, optional: bool = False) -> list[tuple[str, str]]:
    """Return the kind and name of each object that a spec refers to. Set `optional` to include optional references."""
    found = set()
    for path, value in walk(spec):
        if not isinstance(value, dict) or (value.get("optional") is True and not optional):
            continue
        for key, name in value.items():
            field = f"{path}.{key}" if path else key
            found |= {(kind, str(name)) for kind, pattern in _REFERENCES.items() if name and pattern.fullmatch(field)}
    return sorted(found)


def missing_objects(kube: Kube, spec: dict[str, Any]) -> list[str]:
    """Return the objects that a spec needs and the namespace lacks, such as "Secret shop-ca"."""
    used = dict(spec)
    if spec.get("tlsUseSelfSigned"):  # The operator ignores the TLS Secrets if it uses self-signed certificates.
        used.update(tlsCASecretName="", tlsSecretName="", router={**spec.get("router", {}), "tlsSecretName": ""})
    if not spec.get("metrics", {}).get("enable"):
        used.pop("metrics", None)
    return [f"{kind} {name}" for kind, name in references(used) if not exists(kube, kind, name)]


def exists(kube: Kube, kind: str, name: str) -> bool:
    if not _NAME.fullmatch(name):
        return False
    if kind == "Secret":
        return kube.find("secrets", name) is not None
    if kind == "ConfigMap":
        return kube.find("configmaps", name) is not None
    if kind == "ServiceAccount":
        return kube.find("serviceaccounts", name) is not None
    return any(name_of(claim) == name for claim in kube.all("persistentvolumeclaims"))


def excessive_access(spec: dict[str, Any]) -> list[str]:
    """Return the parts of a spec that would give a pod access to its node or to Tiphys's accounts and keys."""
    found = {f"{kind} {name}" for kind, name in references(spec, optional=True) if name.startswith("tiphys-")}
    for path, value in walk(spec):
        if value and _NODE_ACCESS.fullmatch(path):
            found.add(path)
        if isinstance(value, str) and len(f"{path}{value}.".splitlines()) > 1 and not _PARSED_AS_DATA.fullmatch(path):
            found.add(f"a line break in {path!r}")
    return sorted(found)
