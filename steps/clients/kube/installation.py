"""The installation ID, which distinguishes namespaces of the same name in different Kubernetes clusters.

It is a fingerprint of the Kubernetes cluster's CA certificate. Every pod can read that certificate without a
permission, and upgrading or reinstalling Tiphys does not change it. A setting can fix the ID, because OpenShift adds
its ingress certificate to that file, and renews it.
"""

import hashlib
import os
import re
from contextlib import suppress
from pathlib import Path

import yaml

from steps.clients.kube.kubeconfig import Kubeconfig
from steps.core.errors import BadParameters

POD_CERTIFICATE = Path("/var/run/secrets/kubernetes.io/serviceaccount/ca.crt")
SETTING = "installation-id"
VARIABLE = "TIPHYS_INSTALLATION_ID"


def fingerprint(certificate: bytes) -> str:
    """Return the installation ID for a CA certificate in PEM format."""
    return hashlib.sha256(b"".join(certificate.split())).hexdigest()[:12]


def parse_id(setting: str) -> str:
    """Return the ID that the setting fixes, or an empty string if it is not set."""
    fixed = setting.strip().lower()
    if fixed and not re.fullmatch("[0-9a-f]{12}", fixed):
        raise BadParameters(
            f"{SETTING} in the ConfigMap tiphys-settings is {setting!r:.40}; expected 12 hexadecimal digits. Remove "
            "it, or set it to the owner that `tiphys backups show` prints."
        )
    return fixed


def installation_id(kubeconfig: str = "", context: str | None = None) -> str:
    """Return the ID for a kubeconfig's cluster, or an empty string without a CA. The default is the step's cluster."""
    if fixed := parse_id(os.environ.get(VARIABLE, "")):
        return fixed
    kubeconfig = kubeconfig or os.environ.get("KUBECONFIG", "")
    with suppress(OSError, AttributeError, LookupError, TypeError, ValueError, yaml.YAMLError):
        pem = Kubeconfig(kubeconfig, context).certificate_authority() if kubeconfig else POD_CERTIFICATE.read_bytes()
        return fingerprint(pem) if pem else ""
    return ""
