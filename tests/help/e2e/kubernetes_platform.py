"""An installation in its own namespace of a Kubernetes cluster, with the interface of the local `Platform`."""

import json
import os
import secrets
import tempfile
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from steps.clients.kube.errors import NotFound
from steps.clients.kube.pods import name_of
from steps.clients.kube.port_forward import LOOPBACK, forward
from steps.clients.kube.workflows import is_over
from tests.help.cluster.profiles import set_profiles
from tests.help.e2e.prerequisites import NAMESPACE_PREFIX, connect, find_storage_class
from tests.help.e2e.tunnel import Routes, tunnelling
from tests.help.scenarios.platform_run import TIPHYS, Platform, wait_for
from tiphys.clients.s3 import bucket_of
from tiphys.doctor import check_controllers
from tiphys.install import upstream

WEBHOOK_PORT = 12000
REMOVAL_SECONDS = 600
DEFAULT_REQUEST = {"type": "Container", "defaultRequest": {"cpu": "100m"}}
"""Oracle's pods request no CPU. On a full node, the steps would otherwise starve the servers."""


class KubernetesPlatform(Platform):
    """`home` is a temporary folder with a kubeconfig that selects the namespace."""

    poll_seconds = 2  # A Workflow is large, and reading it costs a small cluster's API server much of its CPU.

    def __init__(self, home, options):
        super().__init__(home, network=0, webhook_port=WEBHOOK_PORT)
        self.options = options
        self.namespace = f"{NAMESPACE_PREFIX}-{secrets.token_hex(2)}"
        view = ("config", "view", "--raw", "--minify", "--flatten", "--output=json")
        kubeconfig = json.loads(self.kubectl(*view, f"--kubeconfig={options.kubeconfig}"))
        kubeconfig["contexts"][0]["context"]["namespace"] = self.namespace
        (home / "kubeconfig").write_text(json.dumps(kubeconfig))
        self.routes = Routes(self.api)

    @property
    def environment(self):
        return {**os.environ, "KUBECONFIG": str(self.home / "kubeconfig")}

    def apply(self, *objects):
        self.kubectl("apply", "--filename=-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))

    @contextmanager
    def webhook_url(self):
        endpoint = self.routes.find(self.kube.service_address("runbooks-eventsource-svc"), WEBHOOK_PORT)
        with forward(self.api, *endpoint) as port:
            yield f"http://{LOOPBACK}:{port}"

    @contextmanager
    def other_storage_class(self):
        """Create a copy of the tests' storage class, and yield its name."""
        model = find_storage_class(connect(self.options), self.options.storage_class)
        name = f"{self.namespace}-{secrets.token_hex(2)}"
        self.apply({**model, "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": name}})
        try:
            yield name
        finally:
            self.kubectl("delete", "storageclass", name)

    @contextmanager
    def without_operator(self):
        workload, _ = check_controllers.find_controllers(connect(self.options), upstream.MYSQL).workloads[0]
        meta, spec = workload["metadata"], workload["spec"]
        namespace, deployment = f"--namespace={meta['namespace']}", f"deployment/{meta['name']}"
        selector = ",".join(f"{key}={value}" for key, value in spec["selector"]["matchLabels"].items())
        self.kubectl("scale", namespace, deployment, "--replicas=0")
        try:
            self.kubectl("wait", namespace, "pods", f"--selector={selector}", "--for=delete", "--timeout=300s")
            yield
        finally:
            self.kubectl("scale", namespace, deployment, f"--replicas={spec['replicas']}")
        self.kubectl("rollout", "status", namespace, deployment, "--timeout=300s")

    def added_seconds(self, outage):
        return self.routes.added_seconds(outage)

    def install(self, program=TIPHYS):
        """Install Tiphys, or upgrade it to the version of `program`."""
        options = self.options
        values = {"eventBus": {"persistence": {"storageClass": options.storage_class}}}
        words = ["--node-permissions" if options.may_drain else "--no-node-permissions", "--timeout=600"]
        words += ["--events" if options.has_events else "--no-events"]
        words += ["--delegation"] if options.has_delegation and program == TIPHYS else []
        words += [f"--namespace={self.namespace}", f"--step-image={options.step_image}", "--values=-"]
        if options.bucket:
            words += [f"--s3-bucket={options.bucket}", f"--s3-endpoint={options.s3_endpoint}"]
            words += [f"--s3-region={options.s3_region}"]
        elif options.storage_class:
            self.apply(claim("backups", options.storage_class))
            words += ["--backup-claim=backups"]
        else:
            words += ["--backup-volume=5Gi"]
        self.call(program, "install", *words, stdin=json.dumps(values))

    def stop_runs(self):
        """Stop all runs, and wait for their exit handlers, which uncordon a drained node."""
        for schedule in self.kube.all("cronworkflows"):
            self.kube.patch("cronworkflows", name_of(schedule), {"spec": {"suspend": True}})

        def have_ended():
            active = [run for run in self.kube.all("workflows") if not is_over(run)]
            for run in active:
                with suppress(NotFound):
                    self.kube.patch("workflows", name_of(run), {"spec": {"shutdown": "Stop"}})
            return not active

        wait_for(have_ended, "the stopped runs to end", REMOVAL_SECONDS)

    def delete_stored_objects(self):
        if self.options.bucket and self.kube.find("secrets", "tiphys-s3"):
            with bucket_of(self.api) as bucket:
                whole = bucket.root(bucket.name)
                for key in whole.keys(f"{self.namespace}/"):
                    whole.delete(key)

    def delete_clusters(self):
        """Delete the clusters before their namespace, because the operator needs their Secrets to release the pods."""
        self.kubectl("delete", "innodbclusters", "--all", f"--timeout={REMOVAL_SECONDS}s")
        wait_for(lambda: not self.kube.all("pods", "component=mysqld"), "the servers to be deleted", REMOVAL_SECONDS)

    def uninstall(self):
        if self.kube.find("configmaps", "tiphys-install"):
            self.call(TIPHYS, "uninstall", f"--namespace={self.namespace}", "--yes", "--force")


def claim(name, storage_class):
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "5Gi"}},
        "storageClassName": storage_class,
    }
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec}


@contextmanager
def own_namespace(options):
    """Yield a platform on which Tiphys is not installed yet. Each part of the removal runs even if another fails."""
    with tempfile.TemporaryDirectory(prefix="tiphys-e2e-") as folder, ExitStack() as removal:
        platform = KubernetesPlatform(Path(folder), options)
        namespace = platform.namespace
        platform.kubectl("create", "namespace", namespace)
        removal.callback(platform.kubectl, "delete", "namespace", namespace, f"--timeout={REMOVAL_SECONDS}s")
        removal.callback(platform.kube.close)
        removal.callback(platform.uninstall)
        removal.callback(platform.delete_clusters)
        removal.callback(platform.delete_stored_objects)
        removal.callback(platform.stop_runs)
        removal.callback(print, f"\nRemoving namespace {namespace}. This takes a few minutes.", flush=True)
        print(f"\nUsing namespace {namespace}.", flush=True)
        limits = {"limits": [DEFAULT_REQUEST]}
        platform.apply({"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "requests"}, "spec": limits})
        if options.storage_class:
            volumes = {"storageClassName": options.storage_class}
            set_profiles(platform.kube, default={"datadirVolumeClaimTemplate": volumes})
        if options.bucket:
            platform.kubectl("create", "configmap", "tiphys-settings", f"--from-literal=s3-prefix={namespace}")
        with tunnelling(platform.routes):
            yield platform
