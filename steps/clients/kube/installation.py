"""The installation ID, which distinguishes namespaces of the same name in different Kubernetes clusters.

It has two parts: the fingerprints of the Kubernetes cluster's CA certificate, and of the namespace's UID, because
clusters can share a CA. Upgrading or reinstalling Tiphys changes neither. A setting can fix the first part or both,
because OpenShift adds its ingress certificate to the CA's file, and renews it.

Up to 0.10.0, an ID was only the first part. It still is for a step that runs outside a pod.
"""

import hashlib
import os
import re
from contextlib import closing, suppress
from functools import cache
from pathlib import Path

import yaml

from steps.clients.kube.api import KubeApi, open_connection
from steps.clients.kube.errors import Forbidden
from steps.clients.kube.kubeconfig import Kubeconfig
from steps.clients.kube.metadata import Meta
from steps.core.errors import BadParameters, Refused
from steps.core.log import log
from steps.core.own_pod import OwnPod, own_pod

POD_CERTIFICATE = Path("/var/run/secrets/kubernetes.io/serviceaccount/ca.crt")
SETTING = "installation-id"
VARIABLE = "TIPHYS_INSTALLATION_ID"
_PART_LENGTH = 12
ID_PATTERN = f"(?:[0-9a-f]{{{_PART_LENGTH}}}){{1,2}}"


def fingerprint(content: bytes) -> str:
    """Return the part of an ID for a CA certificate in PEM format, or for a UID."""
    return hashlib.sha256(b"".join(content.split())).hexdigest()[:_PART_LENGTH]


def ca_part(installation: str) -> str:
    return installation[:_PART_LENGTH]


def is_whole(installation: str) -> bool:
    return len(installation) > _PART_LENGTH


def may_be_same(one: str, other: str) -> bool:
    """Return whether two IDs are equal, or one of them is the first part of the other."""
    return one in (other, ca_part(other)) or other == ca_part(one)


def parse_id(setting: str) -> str:
    """Return the ID that the setting fixes, or an empty string if it is not set."""
    fixed = setting.strip().lower()
    if fixed and not re.fullmatch(ID_PATTERN, fixed):
        raise BadParameters(
            f"{SETTING} in the ConfigMap tiphys-settings is {setting!r:.40}; expected 12 or 24 hexadecimal digits. "
            "Remove it, or set it to the owner that `tiphys backups show` prints."
        )
    return fixed


def installation_id() -> str:
    """Return the ID of this step's installation, or an empty string without a CA."""
    pod = own_pod()
    configured = configured_id()
    return _id_of_pod(pod, configured) if pod and configured else configured


def require_whole_id() -> None:
    """Raise Refused if this step's pod cannot tell its installation from another one with the same CA."""
    installation = installation_id()
    if own_pod() and installation and not is_whole(installation):
        seen = "this step may not read its namespace, whose UID shows which backups are ours"
        raise Refused.because([f"{seen}: apply the Role tiphys-executor of this release"])


def with_namespace(configured: str, kube: KubeApi) -> str:
    """Complete the result of `configured_id`. Raise Forbidden if the client may not read its namespace."""
    if not configured or is_whole(configured):
        return configured
    return configured + fingerprint(Meta(kube.get("namespaces", kube.namespace)).uid.encode())


@cache  # A long step must be able to finish while the API server is down.
def _id_of_pod(pod: OwnPod, configured: str) -> str:
    try:
        with closing(KubeApi(open_connection(), pod.namespace)) as kube:
            return with_namespace(configured, kube)
    except Forbidden as error:  # This must not stop a backup.
        log("warning-given", message=f"The installation ID lacks the namespace, so pruning is refused: {error}")
        return configured


def configured_id(kubeconfig: str = "", context: str | None = None) -> str:
    """Return the setting, or else the fingerprint of a kubeconfig's CA. The default is the step's cluster."""
    if fixed := parse_id(os.environ.get(VARIABLE, "")):
        return fixed
    kubeconfig = kubeconfig or os.environ.get("KUBECONFIG", "")
    with suppress(OSError, AttributeError, LookupError, TypeError, ValueError, yaml.YAMLError):
        pem = Kubeconfig(kubeconfig, context).certificate_authority() if kubeconfig else POD_CERTIFICATE.read_bytes()
        return fingerprint(pem) if pem else ""
    return ""
