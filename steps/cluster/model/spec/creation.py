"""Plans a new cluster, with the obstacles that its namespace shows beforehand, and creates it."""

import base64
import os
import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

lazy from cryptography import x509

from steps.clients.kube.errors import Invalid
from steps.clients.kube.pods import name_of
from steps.clients.kube.quantities import amount
from steps.clients.kube.workflows import arguments_of, template_of
from steps.clients.mysql.option_file import settings_of
from steps.cluster.model.client import CLUSTERS, Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import CREATED_BY_ANNOTATION
from steps.cluster.model.operator.data_volumes import class_in_spec, size_in_spec, working_classes
from steps.cluster.model.operator.names import router_tls_secret, servers_service
from steps.cluster.model.operator.resources import spec_resources
from steps.cluster.model.policy.expiry import check_ttl
from steps.cluster.model.policy.production import is_production
from steps.cluster.model.releases import innovation_warning, router_for
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec import quota, sizing
from steps.cluster.model.spec.amounts import format_amount
from steps.cluster.model.spec.build import build_cluster, memory_shortage
from steps.cluster.model.spec.containers import container_lists, server_memory
from steps.cluster.model.spec.innodbcluster import (
    ClusterRequest,
    base_server_id,
    claim_name,
    new_password,
    pod_name,
    root_secret,
)
from steps.cluster.model.spec.new_version import default_version, operator_warning, resolve_version
from steps.cluster.model.spec.profiles import PROFILES, Profiles, read_profiles
from steps.cluster.model.spec.references import exists, missing_objects
from steps.cluster.model.spec.source import SourceSpec
from steps.cluster.model.spec.taken_names import require_free_names
from steps.cluster.model.tls import authority_of
from steps.core.advice import Advice
from steps.core.documents import lookup
from steps.core.errors import BadParameters, Refused
from steps.core.log import log
from steps.core.submission import without_defaults
from steps.core.text import sentence

_DEFAULT_TEMPLATE = "{service}.{namespace}.svc.{domain}"


def plan_cluster(
    cluster: ClusterHandle, request: ClusterRequest, source: SourceSpec | None = None, *, first_id: int | None = None
) -> Cluster:
    """Return the InnoDBCluster to create. Nothing is changed.

    Args:
        first_id: The first pod's server_id, unless a profile sets it. By default, it is derived from the name.

    Raises:
        BadParameters: A setting or a profile is invalid.
        Refused: One of its names is taken, the cluster could not start, or Tiphys could not verify its certificates.
    """
    profiles = read_profiles(cluster.kube, request.profile)
    request = replace(request, version=resolve_version(cluster.kube, request.version))
    resource = build_cluster(cluster.name, request, profiles, source)
    if not resource.version:
        request = replace(request, version=default_version(cluster.kube))
        resource = build_cluster(cluster.name, request, profiles, source)  # The sizes depend on the version.
    if (router := router_for(resource.version)) != resource.version:
        resource.spec["router"].setdefault("version", router)
    resource.spec.setdefault("baseServerId", first_id or base_server_id(cluster.namespace, cluster.name))
    if request.ttl:
        check_ttl(cluster.kube, resource, request.ttl, is_new=True)
    require_free_names(cluster.kube, resource)
    if profiles:
        _check_profiles(cluster.kube, resource, profiles)
    quota.fit_quota(cluster.kube, resource)
    spec = resource.spec
    problems = []
    if not spec.get("tlsUseSelfSigned"):
        choose_secrets(cluster, spec, source.name if source else cluster.name)
        problems.append(certificate_problem(cluster, spec, request.servers))
    if missing := missing_objects(cluster.kube, spec):
        problems.insert(0, f"create {', '.join(missing)} in namespace {cluster.namespace}")
    if problems := list(filter(None, problems)):
        origin = f"the spec of {source.name}" if source else "its profile"
        raise Refused(
            f"{cluster} cannot start with {origin}, so nothing was created. Fix the following and start the run again: "
            f"{'; '.join(problems)}."
        )
    _check_limits(cluster.kube, resource)
    authority_of(cluster.kube, resource)
    return resource


def _check_profiles(kube: Kube, resource: Cluster, profiles: Profiles) -> None:
    """Have the API server check the fields that the profiles set, so that those of any operator version are known."""
    cure = f"Correct the ConfigMap {PROFILES}. Nothing was created."
    used = {"secretName", *profiles.default, *(key for profile in profiles.named for key in profile)}
    spec = {key: value for key, value in resource.spec.items() if key in used}
    try:
        kube.create(CLUSTERS, {**resource, "spec": spec}, dry_run=True, strict=True)
    except Invalid as error:
        if "datadirPermissions" in spec:
            cure = f"The field datadirPermissions, which the profile restricted sets, needs operator 9.1. {cure}"
        raise BadParameters(f"Kubernetes rejects the profile: {error.reason}. {cure}") from error
    for containers in container_lists(resource.spec):
        for container in containers.without_image():
            known = ", ".join(containers.names)
            raise BadParameters(f"The container {container['name']} has no image, and is not one of {known}. {cure}")


def _check_limits(kube: Kube, resource: Cluster) -> None:
    quotas, limit_ranges = quota.read_limits(kube)
    admitted = quota.with_defaults(resource, limit_ranges)
    settings = settings_of(resource.mycnf)
    default_limit = 0 if _memory_limit(resource) else _memory_limit(admitted)
    if 0 < default_limit < sizing.needed_memory(sizing.pool_in(settings)):
        reason = f"a LimitRange gives the servers a default limit, and {memory_shortage(default_limit, settings)}"
        memory = format_amount("memory", sizing.sufficient_memory(settings))
        raise Refused.because([reason], advice=_repeat_with_memory(kube, sentence(reason), memory))
    claims = {claim_name(resource.name, ordinal) for ordinal in range(resource.server_count)}
    new_claims = claims - set(map(name_of, kube.all("persistentvolumeclaims")))
    usage = quota.usage_of(admitted, len(new_claims))
    reasons = quota.range_refusals(admitted, limit_ranges)
    reasons += quota.exceeded_quotas(list(filter(quota.counts_all_servers, quotas)), usage)
    if reasons:
        raise Refused.because(reasons)


def _repeat_with_memory(kube: Kube, reason: str, memory: str) -> list[Advice]:
    name = os.environ.get("TIPHYS_WORKFLOW")
    run = kube.find("workflows", name) if name else None
    if not run or not template_of(run):
        return []
    parameters = without_defaults(template_of(run), arguments_of(run) | {"memory": memory})
    return [Advice(reason=reason, runbook=template_of(run), parameters=parameters)]


def _memory_limit(resource: Cluster) -> int:
    return int(amount(lookup(spec_resources(resource), "limits", "memory")))


def creation_warnings(kube: Kube, resource: Cluster, source: SourceSpec | None = None) -> Iterator[str]:
    """Yield the possible problems of a planned cluster that do not cause a refusal."""
    yield from filter(None, [innovation_warning(resource.version), operator_warning(kube, resource.version)])
    storage_class = class_in_spec(resource)
    if storage_class and storage_class not in working_classes(kube.all("persistentvolumeclaims")):
        yield (
            f"no volume in this namespace has the storage class {storage_class} yet. If this Kubernetes cluster "
            "lacks it, set storage-class"
        )
    if source and amount(size_in_spec(resource)) < amount(source.storage):
        yield f"the volumes get {size_in_spec(resource)}, but those of {source.name} have {source.storage}"
    limit = _memory_limit(quota.with_defaults(resource, quota.read_limits(kube)[1]))
    settings = settings_of(resource.mycnf)
    if limit and not sizing.server_size(limit, settings).fits:
        yield memory_shortage(limit, settings)
    if is_production(resource.labels) and not server_memory(resource.spec):
        yield "the servers request no memory, so a node under pressure evicts them first. Set memory or profile"


def preview_cluster(cluster: ClusterHandle, request: ClusterRequest, source: SourceSpec | None) -> Cluster:
    """Plan a cluster that a later step will create, and log the warnings."""
    resource = plan_cluster(cluster, request, source)
    for warning in creation_warnings(cluster.kube, resource, source):
        log("warning-given", message=f"{cluster}: {warning}.")
    return resource


def create_cluster(kube: Kube, resource: Cluster) -> Cluster:
    """Create a planned InnoDBCluster, and its root Secret unless that exists."""
    if run := os.environ.get("TIPHYS_WORKFLOW"):
        resource["metadata"].setdefault("annotations", {})[CREATED_BY_ANNOTATION] = run
    ensure_root_secret(kube, resource)
    return Cluster(kube.create(CLUSTERS, resource))


def ensure_root_secret(kube: Kube, resource: Cluster) -> None:
    """Create the root Secret with a new password, unless it exists."""
    if kube.find("secrets", resource.root_secret) is None:
        kube.create("secrets", root_secret(resource.name, new_password(), resource.root_secret))
        log("secret-created", secret=resource.root_secret)


def is_created_by_this_run(existing: Cluster) -> bool:
    creator = existing.annotations.get(CREATED_BY_ANNOTATION)
    return bool(creator) and creator == os.environ.get("TIPHYS_WORKFLOW")


def choose_secrets(cluster: ClusterHandle, spec: dict[str, Any], source: str) -> None:
    """Set the names of a restored cluster's TLS Secrets in `spec`.

    By default, the cluster uses the same Secrets as its source. A cluster with a new name prefers its own Secrets if
    they exist under the operator's default names, such as `CLUSTER-tls`.
    """
    server = spec.get("tlsSecretName") or f"{source}-tls"
    authority = spec.get("tlsCASecretName") or f"{source}-ca"
    router = spec["router"].get("tlsSecretName")
    renamed = cluster.name != source
    if renamed and exists(cluster.kube, "Secret", f"{cluster}-tls"):
        if exists(cluster.kube, "Secret", f"{cluster}-ca"):
            authority = f"{cluster}-ca"
        elif authority == server:
            authority = f"{cluster}-tls"
        server = f"{cluster}-tls"
    if renamed and exists(cluster.kube, "Secret", router_tls_secret(cluster.name)):
        router = router_tls_secret(cluster.name)
    elif not router and exists(cluster.kube, "Secret", router_tls_secret(source)):
        router = router_tls_secret(source)
    spec.update(tlsSecretName=server, tlsCASecretName=authority)
    if router:
        spec["router"]["tlsSecretName"] = router


def certificate_problem(cluster: ClusterHandle, spec: dict[str, Any], servers: int) -> str:
    """Return why the server certificate is not valid for the cluster's pods, or an empty string if it is valid.

    No group can form otherwise, because the operator makes members connect with VERIFY_IDENTITY.
    """
    secret = spec["tlsSecretName"]
    template = spec.get("serviceFqdnTemplate") or _DEFAULT_TEMPLATE
    service = template.replace("{service}", servers_service(cluster.name)).replace("{namespace}", cluster.namespace)
    advice = (
        f"issue a certificate for *.{service.replace('{domain}', 'cluster.local')} (with your cluster domain) and "
        f"store it in the Secret {cluster}-tls"
    )
    if not exists(cluster.kube, "Secret", secret):
        return advice
    try:
        names = host_names(base64.b64decode(lookup(cluster.kube.get("secrets", secret), "data", "tls.crt") or ""))
    except ValueError:
        # Only warn, because OpenSSL accepts some certificates that this parser rejects.
        log("warning-given", message=f"tls.crt in Secret {secret} cannot be read, so its host names were not checked.")
        return ""
    domain = re.escape(service).replace(re.escape("{domain}"), ".+")
    for pod in (pod_name(cluster.name, ordinal) for ordinal in range(servers)):
        if not any(re.fullmatch(rf"(\*|{pod})\.{domain}", name, re.IGNORECASE) for name in names):
            return f"the certificate in Secret {secret} is not valid for pod {pod}, so {advice}"
    return ""


def host_names(pem: bytes) -> list[str]:
    """Return a certificate's DNS names, or its common name if it has none. Raise ValueError if it is malformed."""
    certificate = x509.load_pem_x509_certificate(pem)
    names = [
        name
        for extension in certificate.extensions
        if isinstance(extension.value, x509.SubjectAlternativeName)
        for name in extension.value.get_values_for_type(x509.DNSName)
    ]
    return names or [str(each.value) for each in certificate.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)]
