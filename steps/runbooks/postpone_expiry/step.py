"""The postpone-expiry step, which gives a temporary cluster more time and never creates one."""

from dataclasses import dataclass

from steps.cluster.model import client
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.model.policy.expiry import TTL, end_expiry_of_production, end_of, expiry_of, set_expiry
from steps.core.declare import option, parameter, step, target_options
from steps.core.errors import Refused
from steps.runbooks.postpone_expiry.runbook import RUNBOOK


@dataclass(frozen=True)
class PostponeOutputs:
    summary: str = parameter("The time after which the cluster will be deleted.", is_global=True)


@step(RUNBOOK.name)
@target_options
@option("--ttl", required=True, type=TTL, help="Time for which the cluster is kept at least, such as 8h.")
def postpone_expiry(namespace: str, cluster: str, ttl: str) -> PostponeOutputs:
    """Postpone the deletion of a cluster that was created with ttl. A later expiry is kept."""
    kube = client.connect(namespace)
    resource = kube.find_cluster(cluster)
    if resource is None or resource.is_being_deleted:
        raise Refused.because([f"there is no cluster {cluster}. If it was temporary, it has expired: create it again"])
    declared = with_declared(kube, resource, strict=True)
    end_expiry_of_production(kube, declared)
    if (expiry := expiry_of(declared)) is None:
        raise Refused.because([f"{cluster} is permanent, so it has no expiry to postpone"])
    result = "already had more time" if expiry > end_of(ttl) else "is kept"
    return PostponeOutputs(f"{cluster} {result}. {set_expiry(kube, declared, ttl)}")
