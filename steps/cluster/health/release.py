"""Reports a cluster that runs an innovation release only because that was its operator's default."""

from steps.clients.mysql.version import parse_version
from steps.cluster.health.finding import WARNING, Finding
from steps.cluster.model.resource import Cluster
from steps.cluster.state.topology import Topology
from steps.core.documents import lookup

_OPERATOR_MANAGER = "kopf"
"""The field manager with which the operator fills in a missing ``spec.version`` (`on_innodbcluster_create`)."""


def judge_release(cluster: Cluster, topology: Topology) -> list[Finding]:
    versions = filter(None, (parse_version(member.version) for member in topology.members))
    innovations = [version for version in versions if not version.is_lts]
    if not innovations or _has_named_version(cluster):
        return []
    seen = f"MySQL {max(innovations)} is an innovation release, which the operator has chosen"
    impact = "it receives fixes only until the next release, and its data cannot go back to an LTS series"
    action = "follow the releases with upgrade-cluster until the next LTS series, or set spec.version in its manifest"
    return [Finding("release", WARNING, seen, impact, action)]


def _has_named_version(cluster: Cluster) -> bool:
    entries = cluster["metadata"].get("managedFields") or []
    managers = {each.get("manager") for each in entries if lookup(each, "fieldsV1", "f:spec", "f:version") is not None}
    return bool(cluster.version) and managers != {_OPERATOR_MANAGER}
