"""Provides a scratch server to a user's step that calls `import_file` with only a target."""

import os
import secrets
from contextlib import AbstractContextManager, suppress

from steps.backups.loading.rows import Target
from steps.clients.kube.api import own_namespace
from steps.clients.kube.errors import Forbidden
from steps.clients.s3.bucket import Bucket
from steps.cluster.model import client
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.topology import server_addresses
from steps.core.errors import BadParameters, Refused
from steps.sql_import.script.server import Scratch, scratch_on_demand


def scratch_beside(target: Target, bucket: Bucket, workflow: str, why: str) -> AbstractContextManager[Scratch]:
    """Return `scratch_on_demand` for the cluster that has the target's address, in the namespace of this process.

    Raises:
        Refused: There is no such cluster. `why` is the reason that the file needs a scratch server.
    """
    try:
        kube = client.connect(own_namespace())
        cluster = next(
            (each.name for each in kube.clusters() if target.host in _addresses(ClusterHandle(kube, each.name))), ""
        )
        problem = f"no cluster in namespace {kube.namespace} has the address {target.host}"
    except (BadParameters, Forbidden) as error:
        cluster, problem = "", f"its cluster cannot be found ({str(error).rstrip('.')})"
    if not cluster:
        raise Refused.because([f"{why}, so the file needs a scratch server, but {problem}. Run import-sql"])
    workflow = workflow or os.environ.get("TIPHYS_WORKFLOW") or f"import-{secrets.token_hex(4)}"
    return scratch_on_demand(ClusterHandle(kube, cluster), bucket, workflow)


def _addresses(cluster: ClusterHandle) -> set[str]:
    addresses = set(server_addresses([*cluster.servers(), *cluster.routers()]).values())
    with suppress(Forbidden):  # The account of import-sql may create scratch clusters, but not read Services.
        service = cluster.kube.find("services", cluster.name) or {}
        addresses.add(service.get("spec", {}).get("clusterIP", ""))
    return addresses
