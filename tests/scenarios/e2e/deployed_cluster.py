"""A cluster that `deploy-cluster` creates, as a user would."""

from steps.cluster.spec.innodbcluster import ClusterRequest, new_cluster, new_password, root_secret
from tests.help.scenarios.platform_run import UNSYNCED
from tests.help.scenarios.shop_writers import Shop
from tests.scenarios.conformance.conformance_cluster import RUN_SECONDS, Subject

SEED = 2
"""With an even seed, the runs keep the default of `transaction-seconds`."""


class DeployedCluster(Subject):
    def __init__(self, platform, options, version):
        super().__init__(platform, bucket=None, prefix="e2e")
        self.options = options
        self.version = version
        self.deployment = None

    def deploy(self, servers=3, routers=2, pod_spec=None):
        request = {"servers": servers, "routers": routers, "version": self.version, "mycnf": UNSYNCED, "storage": "2Gi"}
        # deploy-cluster has no parameters for these fields. It waits for a cluster that exists.
        if self.options.storage_class or pod_spec:
            manifest = new_cluster(self.name, ClusterRequest(**request))
            manifest["spec"]["podSpec"] |= pod_spec or {}
            if self.options.storage_class:
                manifest["spec"]["datadirVolumeClaimTemplate"]["storageClassName"] = self.options.storage_class
            self.kube.create("secrets", root_secret(self.name, new_password()))
            self.kube.create("innodbclusters", manifest)
        self.deployment = self.platform.succeeds(
            "deploy-cluster", RUN_SECONDS, cluster=self.name, join_guard="on", **request
        )
        self.shop = Shop(self.platform, self.name)

    def is_as_deployed(self):
        return bool(self.deployment) and self.is_reusable and self.kube.cluster(self.name).server_count == 3

    def sibling(self, cleanup, version=None):
        """Return another cluster, which does not exist yet. `cleanup` deletes it."""
        other = DeployedCluster(self.platform, self.options, version or self.version)
        other.bucket = self.bucket
        cleanup.callback(other.delete)
        return other
