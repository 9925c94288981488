"""An InnoDBCluster as an object with named properties."""

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta

API_GROUP = "mysql.oracle.com"
API_VERSION = f"{API_GROUP}/v2"
KIND = "InnoDBCluster"


class Cluster(Meta):
    """An InnoDBCluster at the time when it was read. It is also the resource's JSON form, and can be sent as such."""

    @property
    def spec(self) -> Object:
        return self.get("spec") or {}

    @property
    def server_count(self) -> int:
        """The number of servers that the spec requests."""
        return int(self.spec.get("instances", 1))

    @property
    def router_count(self) -> int:
        """The number of Routers that the spec requests."""
        return int((self.spec.get("router") or {}).get("instances") or 0)

    @property
    def router_version(self) -> str | None:
        """The version that the spec sets for the Routers. Without one, they have that of the servers."""
        version = (self.spec.get("router") or {}).get("version")
        return None if version is None else str(version)

    @property
    def version(self) -> str:
        """The MySQL version in the spec, or an empty string if the operator chooses it."""
        return str(self.spec.get("version") or "")

    @property
    def mycnf(self) -> str:
        return str(self.spec.get("mycnf") or "")

    @property
    def root_secret(self) -> str:
        """Name of the Secret with the administrator's credentials."""
        return str(self.spec["secretName"])

    @property
    def status(self) -> str:
        """The operator's last diagnosis, such as ONLINE, or an empty string. It can be outdated."""
        return str(((self.get("status") or {}).get("cluster") or {}).get("status") or "")

    @property
    def is_initialized(self) -> bool:
        """Whether the operator has created the group."""
        return bool((self.get("status") or {}).get("createTime"))

    @property
    def owner_reference(self) -> Object:
        """An entry for `ownerReferences`, with which Kubernetes deletes an object together with the cluster."""
        return {"apiVersion": API_VERSION, "kind": KIND, "name": self.name, "uid": self.uid}
