"""Connection settings for an API server, from the local platform's home directory or a pod's ServiceAccount."""

import os
import ssl
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from tiphys.local.process.settings import Settings

SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
"""Directory in which the kubelet mounts a pod's token and the API server's CA certificate."""


class ApiServerUnknown(Exception):
    """The API server's address or credentials could not be determined."""


@dataclass(frozen=True)
class Access:
    """URL and credentials of an API server.

    Attributes:
        token: Bearer token, or the path of the file that contains it.
        authority: CA bundle for verifying the server's certificate, or None for plain HTTP.
    """

    url: str
    token: str | Path
    authority: Path | None = None

    def headers(self) -> dict[str, str]:
        """Return the Authorization header.

        The token file is reread on every call, because the kubelet renews the token every hour.

        Raises:
            FileNotFoundError: The token file does not exist.
        """
        token = self.token.read_text().strip() if isinstance(self.token, Path) else self.token
        return {"Authorization": f"Bearer {token}"}

    def tls(self) -> ssl.SSLContext | None:
        """Return the SSL context that verifies the server, or None for plain HTTP."""
        if self.authority is None:
            return None
        context = ssl.create_default_context(cafile=str(self.authority))
        # Disable strict verification, which rejects CAs without a key usage extension.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        return context


def of_home(home: Path) -> Access:
    settings = Settings.load(home)
    return Access(settings.api_url, settings.token_file)


def in_cluster(environ: Mapping[str, str] = os.environ, account: Path = SERVICE_ACCOUNT) -> Access:
    """Return the connection settings of the current pod's ServiceAccount.

    Raises:
        ApiServerUnknown: The process is not running in a pod, or the ServiceAccount token is not mounted.
    """
    host, port = environ.get("KUBERNETES_SERVICE_HOST", ""), environ.get("KUBERNETES_SERVICE_PORT", "443")
    if not host:
        raise ApiServerUnknown(
            "KUBERNETES_SERVICE_HOST is not set, so this process is not running in a pod. Use --home to select "
            "a local platform."
        )
    for file in (account / "token", account / "ca.crt"):
        if not file.exists():
            raise ApiServerUnknown(f"{file} does not exist. Enable automountServiceAccountToken for this pod.")
    host = f"[{host}]" if ":" in host else host
    return Access(f"https://{host}:{port}", account / "token", account / "ca.crt")


def access(home: Path | None) -> Access:
    """Return the connection settings for the platform in `home`, or the in-cluster settings if `home` is None.

    Raises:
        ApiServerUnknown: `home` is None and the process is not running in a pod.
    """
    return of_home(home) if home else in_cluster()
