"""The paths, addresses and ports of a local platform.

A platform is defined by a directory (``TIPHYS_HOME``) and a network number. All of its processes listen within
``127.<network>.0.0/16``, a loopback range that any Linux user can bind to. Platforms with different directories and
network numbers do not interfere with each other.
"""

import json
import os
import sys
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from tiphys.local.process.pace import PACES, Pace

NAMESPACE = "tiphys"
"""The namespace that contains the Tiphys templates, their workflows and the clusters that they manage."""

PLATFORM_VARIABLE = "TIPHYS_PLATFORM"
"""Environment variable that holds the local platform's directory. Every process that the platform starts has it."""


POD_VOLUMES = "volumes"
"""Name of the directory that holds a pod's non-persistent volumes. It is next to the pod's root directory."""


def default_home() -> Path:
    """Return the platform directory from ``TIPHYS_HOME``, or the default under the user's data directory."""
    data = os.environ.get("XDG_DATA_HOME") or Path.home() / ".local" / "share"
    return Path(os.environ.get("TIPHYS_HOME") or Path(data) / "tiphys").expanduser().absolute()


def cache_folder() -> Path:
    """Return the cache directory for downloads and builds, which all of this user's platforms share."""
    cache = os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache"
    return Path(os.environ.get("TIPHYS_CACHE") or Path(cache) / "tiphys").expanduser().absolute()


@dataclass(frozen=True)
class Settings:
    """The settings of one platform, which ``tiphys up`` saves in ``<home>/platform.json``.

    Attributes:
        home: Absolute path of the platform directory.
        network: Second octet of all of the platform's IP addresses.
        nodes: Number of nodes that pods can be scheduled on.
        webhook_port: TCP port of the webhook gateway on 127.0.0.1.
        pre_stop_seconds: Delay between a MySQL pod's deletion and its shutdown. Oracle's operator waits 60 s. The local
            default is shorter so that a drill takes one minute instead of three.
        pace: Key in `PACES` that selects the local operator's other delays.
    """

    home: Path
    network: int = 71
    nodes: int = 3
    webhook_port: int = 12000
    pre_stop_seconds: int = 5
    pace: str = "quick"
    api_port: int = 6443
    api_tls_port: int = 6444
    s3_port: int = 7070

    @classmethod
    def load(cls, home: Path | None = None) -> Settings:
        """Load the settings of the platform in `home`, using defaults for values that were not saved."""
        home = (home or default_home()).absolute()
        try:
            saved = json.loads((home / "platform.json").read_text())
        except FileNotFoundError:
            saved = {}
        return cls(**{**saved, "home": home})

    def save(self) -> None:
        """Save the settings, creating the platform directory with owner-only permissions if necessary."""
        self.home.mkdir(parents=True, exist_ok=True, mode=0o700)
        values = {key: value for key, value in asdict(self).items() if key != "home"}
        (self.home / "platform.json").write_text(json.dumps(values, indent=2) + "\n")

    @property
    def waits(self) -> Pace:
        """The delays used by the local operator and its pods."""
        return replace(PACES[self.pace], pre_stop_seconds=self.pre_stop_seconds)

    @property
    def api_host(self) -> str:
        return f"127.{self.network}.0.1"

    @property
    def api_url(self) -> str:
        return f"http://{self.api_host}:{self.api_port}"

    @property
    def api_tls_url(self) -> str:
        """HTTPS URL of the API server. client-go, and therefore kubectl, sends kubeconfig tokens only over TLS."""
        return f"https://{self.api_host}:{self.api_tls_port}"

    @property
    def s3_host(self) -> str:
        return f"127.{self.network}.0.2"

    @property
    def s3_url(self) -> str:
        return f"http://{self.s3_host}:{self.s3_port}"

    def pod_address(self, node: int, host: int) -> str:
        """Return the IP address of host number `host` on node number `node` (starting at 1).

        Hosts 1 to 253 are pods, and host 254 is the node itself.
        """
        return f"127.{self.network}.{node}.{host}"

    def service_address(self, host: int) -> str:
        """Return the cluster IP of Service number `host` (1 to 254)."""
        return f"127.{self.network}.200.{host}"

    @property
    def token_file(self) -> Path:
        """Path of the API server's bearer token file, which only its owner can read."""
        return self.home / "admin.token"

    @property
    def kubeconfig(self) -> Path:
        """Path of the kubeconfig file that kubectl and the steps use."""
        return self.home / "kubeconfig"

    @property
    def logs(self) -> Path:
        """Directory with one log file for each of the platform's components."""
        return self.home / "logs"

    def pod_folder(self, uid: str) -> Path:
        """Return the directory that holds a pod's root directory, volumes, logs and PID files."""
        return self.home / "pods" / uid

    def claim_folder(self, namespace: str, claim: str) -> Path:
        """Return the directory that holds a PersistentVolumeClaim's data."""
        return self.home / "volumes" / namespace / claim


def step_program() -> str:
    """Return the path of the `step` executable in this Python environment."""
    return str(Path(sys.executable).parent / "step")
