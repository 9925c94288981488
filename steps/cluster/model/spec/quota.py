"""Fits a new InnoDBCluster to the namespace's ResourceQuotas and LimitRanges, and finds what they would reject."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from decimal import Decimal

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.pods import name_of
from steps.clients.kube.quantities import amount
from steps.clients.mysql.option_file import settings_of
from steps.cluster.model.client import Kube
from steps.cluster.model.operator.data_volumes import class_in_spec, size_in_spec
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.amounts import FIELDS, format_amount
from steps.cluster.model.spec.containers import (
    SERVERS,
    add_resources,
    all_containers,
    container_lists,
    listed_containers,
    server_memory,
)
from steps.cluster.model.spec.merge import with_settings
from steps.cluster.model.spec.sizing import server_size
from steps.core.documents import lookup


def read_limits(kube: Kube) -> tuple[list[Object], list[Object]]:
    """Return the namespace's ResourceQuotas and its LimitRanges."""
    try:
        return kube.all("resourcequotas"), kube.all("limitranges")
    except Forbidden, NotFound:
        return [], []  # The Roles of 0.2.0 do not allow these requests, and the local platform has no quotas.


def fit_quota(kube: Kube, cluster: Cluster) -> None:
    """Add the resources without which the cluster's pods would be rejected. Values that it already has are kept."""
    quotas, limit_ranges = read_limits(kube)
    spec = cluster["spec"]
    had_memory = server_memory(spec)
    if required := required_resources(quotas, limit_ranges):
        add_resources(spec, required)
    if "limits.memory" in required and not had_memory:
        own = settings_of(cluster.mycnf)
        spec["mycnf"] = with_settings(cluster.mycnf, server_size(server_memory(spec), own).caches, kept=own)
    for container in listed_containers(spec):
        _fit_limit_ranges(container, limit_ranges)


def _fit_limit_ranges(container: Object, limit_ranges: Sequence[Object]) -> None:
    """Raise a request to its minimum, except for a server's. Replace a default limit that is below the request."""
    minimums = {} if container["name"] in SERVERS else _defaults(limit_ranges, "min")
    defaults = _defaults(limit_ranges, "default")
    requests = lookup(container, "resources", "requests") or {}
    for name in requests:
        requests[name] = max(requests[name], minimums.get(name), key=amount)
        if name in defaults and amount(requests[name]) > amount(defaults[name]):
            container["resources"].setdefault("limits", {}).setdefault(name, requests[name])


def required_resources(quotas: list[Object], limit_ranges: list[Object]) -> set[str]:
    """Return the values that every container must set, such as ``limits.cpu``, because they have no default."""
    required = {_full_name(name) for quota in quotas for name in lookup(quota, "spec", "hard") or ()}
    required -= {f"limits.{name}" for name in _defaults(limit_ranges, "default")}
    required -= {f"requests.{name}" for name in _defaults(limit_ranges, "defaultRequest")}
    return required & {f"{kind}.{name}" for kind, name in FIELDS}


def with_defaults(cluster: Cluster, limit_ranges: Sequence[Object]) -> Cluster:
    """Return a copy in which every container has the resources that Kubernetes will give it."""
    admitted = Cluster(deepcopy(cluster))
    for container in all_containers(admitted.spec):
        limits = lookup(container, "resources", "limits") or {}
        requests = lookup(container, "resources", "requests") or {}
        container["resources"] = {
            "requests": _defaults(limit_ranges, "defaultRequest") | limits | requests,
            "limits": _defaults(limit_ranges, "default") | limits,
        }
    return admitted


def range_refusals(admitted: Cluster, limit_ranges: Sequence[Object]) -> list[str]:
    """Return a reason for each minimum or maximum that the result of `with_defaults` violates."""
    owners = _pod_owners(admitted)
    containers = [each for group in container_lists(admitted.spec) for each in group.listed if group.owner in owners]
    subjects = {
        "Container": {f"container {each['name']}": each["resources"] for each in containers},
        "Pod": {"a server's pod": _pod_resources(admitted.spec)},
        "PersistentVolumeClaim": {"a volume": {"requests": {"storage": size_in_spec(admitted)}}},
    }
    return [
        f"LimitRange {name_of(limit_range)} {violation} for {subject}: change the size, the profile or the LimitRange"
        for limit_range in limit_ranges
        for rule in lookup(limit_range, "spec", "limits") or ()
        for subject, resources in subjects.get(rule.get("type"), {}).items()
        for violation in _violations(rule, resources)
    ]


def _violations(rule: Object, resources: Object) -> Iterator[str]:
    for name, value in resources["requests"].items():
        request = amount(value)
        limit = amount(lookup(resources, "limits", name)) or request
        if (least := lookup(rule, "min", name)) and request < amount(least):
            yield f"demands at least {least} of {name}, but {format_amount(name, request)} is set"
        if (most := lookup(rule, "max", name)) and limit > amount(most):
            yield f"allows at most {most} of {name}, but {format_amount(name, limit)} is set"
        if (ratio := lookup(rule, "maxLimitRequestRatio", name)) and limit > request * amount(ratio):
            yield f"allows a limit of {ratio} times the request of {name}, but {format_amount(name, limit)} is set"


def usage_of(admitted: Cluster, new_claims: int) -> dict[str, Decimal]:
    """Return what the result of `with_defaults` adds to the usage of a quota."""
    usage: dict[str, Decimal] = defaultdict(Decimal)
    for owner in _pod_owners(admitted):
        usage["pods"] += owner["instances"]
        resources = _pod_resources(owner)
        for kind, name in FIELDS:
            usage[f"{kind}.{name}"] += owner["instances"] * resources[kind][name]
    for prefix in ("", f"{class_in_spec(admitted)}.storageclass.storage.k8s.io/"):
        usage[f"{prefix}persistentvolumeclaims"] += new_claims
        usage[f"{prefix}requests.storage"] += new_claims * amount(size_in_spec(admitted))
    return {name: value for name, value in usage.items() if value}


def counts_all_servers(quota: Object) -> bool:
    scopes = set(lookup(quota, "spec", "scopes") or ())
    return scopes <= {"NotTerminating", "NotBestEffort"} and not lookup(quota, "spec", "scopeSelector")


def exceeded_quotas(quotas: Sequence[Object], added: Mapping[str, Decimal]) -> list[str]:
    """Return a refusal for each limit that has no room for the `added` usage, whose keys are like ``limits.cpu``."""
    reasons = []
    for quota in quotas:
        for key, hard in (lookup(quota, "spec", "hard") or {}).items():
            if _full_name(key) not in added:
                continue
            needed = amount(lookup(quota, "status", "used", key)) + added[_full_name(key)]
            if needed > amount(hard):
                unit = "memory" if key.endswith(("memory", "storage")) else "cpu"
                reasons.append(
                    f"ResourceQuota {name_of(quota)} allows {hard} of {key}, but the namespace would need "
                    f"{format_amount(unit, needed)}: raise the quota or request less"
                )
    return reasons


def _full_name(key: str) -> str:
    return f"requests.{key}" if key in ("cpu", "memory") else key.removeprefix("count/")


def _defaults(limit_ranges: Sequence[Object], field: str) -> dict[str, str]:
    rules = [rule for each in limit_ranges for rule in lookup(each, "spec", "limits") or ()]
    defaults = [rule.get(field) or {} for rule in rules if rule.get("type") == "Container"]
    return {name: value for each in defaults for name, value in each.items()}


def _pod_owners(cluster: Cluster) -> list[Object]:
    return [cluster.spec, cluster.spec["router"]] if cluster.router_count else [cluster.spec]


def _pod_resources(owner: Object) -> dict[str, dict[str, Decimal]]:
    """Return the resources of a pod: the sum of its containers, or those of an init container if they are higher."""
    pod = owner["podSpec"]
    total: dict[str, dict[str, Decimal]] = defaultdict(dict)
    for kind, name in FIELDS:
        running = [amount(lookup(each, "resources", kind, name)) for each in pod["containers"]]
        init = [amount(lookup(each, "resources", kind, name)) for each in pod.get("initContainers", ())]
        total[kind][name] = max([sum(running, Decimal()), *init])
    return total
