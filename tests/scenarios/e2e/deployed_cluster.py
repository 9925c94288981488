"""A cluster that `deploy-cluster` creates, as a user would."""

from steps.cluster.model.labels import BACKUPS_LABEL
from steps.cluster.model.operator.resources import spec_fragment
from steps.cluster.model.spec.innodbcluster import my_cnf
from tests.help.cluster.profiles import set_profiles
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

    def deploy(self, servers=3, routers=2, pod_spec=None, storage="2Gi"):
        self._deploy({"podSpec": pod_spec} if pod_spec else {}, servers=servers, routers=routers, storage=storage)

    def deploy_sized_from_webhook(self):
        self._deploy(spec_fragment({"requests": {"cpu": "250m"}, "limits": {"memory": "2Gi"}}), routers=1)

    def _deploy(self, profile, **request):
        """Deploy through the webhook if there is one. A webhook cannot set `mycnf`, so that comes from a profile."""
        set_profiles(self.kube, **{self.name: {**profile, "mycnf": my_cnf(UNSYNCED)}})
        version = {"version": self.version} if self.version else {}
        start = self.platform.trigger if self.options.has_events else self.platform.submit
        name = start("deploy-cluster", cluster=self.name, profile=self.name, drills="allowed", **version, **request)
        self.deployment = self.platform.ended(name, RUN_SECONDS)
        assert self.deployment.phase == "Succeeded", self.platform.logs(self.deployment)
        # A webhook cannot turn off the schedules, which would add to the backups that the tests count.
        self.kube.label("innodbclusters", self.name, {BACKUPS_LABEL: None})
        self.shop = Shop(self.platform, self.name)

    def is_as_deployed(self):
        return bool(self.deployment) and self.is_reusable and self.kube.cluster(self.name).server_count == 3

    def sibling(self, cleanup, version=None):
        """Return another cluster, which does not exist yet. `cleanup` deletes it."""
        other = DeployedCluster(self.platform, self.options, version or self.version)
        other.bucket = self.bucket
        cleanup.callback(other.delete)
        return other
