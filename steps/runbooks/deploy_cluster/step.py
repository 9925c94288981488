"""The deploy-cluster step, which creates or updates a cluster and verifies that it accepts writes."""

import os
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

import click

from steps.backups.restoring import stored_request
from steps.clients.kube.errors import Conflict
from steps.clients.kube.metadata import Meta
from steps.clients.mysql.connection import ROUTER_RW_PORT, SERVER_PORT, Credentials
from steps.cluster.destruction.deletion_record import withdraw_record
from steps.cluster.model import options as shared
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.data_volumes import class_in_spec
from steps.cluster.model.operator.resources import spec_resources
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.model.policy.expiry import check_ttl, end_expiry_of_production, set_expiry, ttl_option
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec import gitops
from steps.cluster.model.spec import options as spec_options
from steps.cluster.model.spec.amounts import differences, parse_cpu, parse_memory, resized
from steps.cluster.model.spec.build import describe_size
from steps.cluster.model.spec.containers import server_memory
from steps.cluster.model.spec.creation import (
    create_cluster,
    creation_warnings,
    ensure_root_secret,
    is_created_by_this_run,
    plan_cluster,
)
from steps.cluster.model.spec.innodbcluster import (
    DEFAULT_REQUEST,
    KEEP,
    SETTINGS,
    VERSION,
    ClusterRequest,
    Difference,
    compare,
    drills_of,
    even_count_warning,
    pod_name,
)
from steps.cluster.model.spec.merge import merge_specs
from steps.cluster.model.spec.secrets import without_secrets
from steps.cluster.model.unconfigured import unconfigured_servers
from steps.cluster.operations.creation.old_volumes import (
    OldVolumes,
    claim_of,
    describe_old_data,
    leftover_claims,
    unused_claims,
)
from steps.cluster.operations.creation.rejection import rejection_error
from steps.cluster.operations.creation.startup import StartupWatch, explaining_startup
from steps.cluster.operations.masked_volumes import copy_marks
from steps.cluster.operations.new_servers import JoiningServers, advising_completion, configure_server, growth_patch
from steps.cluster.operations.write_check import prove_write
from steps.cluster.state.cluster_set import cluster_set_of
from steps.cluster.state.operator.accounts import revoke_foreign_access
from steps.cluster.state.waiting import (
    OPERATOR_SECONDS,
    ClusterRejected,
    ClusterSnapshot,
    is_rejected,
    read_settled_cluster,
    wait_until,
)
from steps.core.declare import TargetOptions, option_field, parameter, step
from steps.core.errors import Refused, Temporary
from steps.core.log import log
from steps.core.polling import now, poll_until
from steps.core.text import counted, sentence
from steps.orchestration.frame.change import Change
from steps.orchestration.frame.plan import Plan
from steps.runbooks.deploy_cluster.earlier import SERIES, Earlier, find_earlier
from steps.runbooks.deploy_cluster.expired import refuse_late_postponement
from steps.runbooks.deploy_cluster.runbook import RUNBOOK
from steps.runbooks.deploy_cluster.safeguards import new_labels, refuse_drills_from_event, start_protection

STALL_SECONDS = 600
_EFFECTS = {"created": "was created", "changed": "was changed", "unchanged": "needed no change"}


@dataclass(frozen=True, kw_only=True)
class DeployOptions(TargetOptions):
    servers: int | None = option_field(
        type=click.IntRange(1, 9),
        default=None,
        help="Number of MySQL servers. An odd number is recommended. If empty, an existing cluster keeps its number, "
        f"and a new one gets {DEFAULT_REQUEST.servers}.",
    )
    routers: int | None = option_field(
        type=click.IntRange(0, 9),
        default=None,
        help="Number of MySQL Routers, which clients connect to. If empty, an existing cluster keeps its number, and a "
        f"new one gets {DEFAULT_REQUEST.routers}.",
    )
    version: str | None = option_field(
        type=VERSION,
        default=None,
        help="MySQL version or LTS series. If empty, it is the newest LTS release that the operator is known to "
        "accept. A deleted cluster whose volumes remain gets the version of its newest backup.",
    )
    mycnf: str | None = option_field(
        type=SETTINGS,
        default=None,
        help="Server settings of a new cluster, as name=value pairs separated by semicolons. If empty, the "
        "defaults apply.",
    )
    storage: str | None = option_field(spec_options.storage)
    environment: str = option_field(
        type=click.Choice(["test", "production", KEEP]),
        default=KEEP,
        help="Purpose of the cluster. With keep, an existing cluster is not changed, and a new one is set to test, or "
        "to production by that profile. A new production cluster also gets approvals, the binlog archive and incident "
        "reports, unless it is restored.",
    )
    drills: str = option_field(
        type=click.Choice(["allowed", "forbidden", KEEP]),
        default=KEEP,
        help="Whether drills may inject faults into this cluster. With keep, an existing cluster is not changed, and a "
        "new one forbids drills. A webhook can allow them only for a cluster that it creates.",
    )
    backups: str = option_field(
        type=click.Choice(["on", "off", KEEP]),
        default=KEEP,
        help="Whether backups of this cluster are created, verified and pruned on schedule. With keep, an existing "
        "cluster keeps its setting, and a new cluster has them if there is a bucket, unless it is restored.",
    )
    binlogs: str = option_field(
        type=click.Choice(["on", "off", KEEP]),
        default=KEEP,
        help="Whether every transaction is archived for point-in-time recovery. With keep, an existing cluster keeps "
        "its setting, and a new cluster archives if it is deployed for production.",
    )
    timeout_seconds: int | None = option_field(
        type=click.IntRange(10, 7200),
        default=None,
        help="Seconds to wait until all members are ONLINE and all Routers are ready. If empty, the wait ends after "
        f"{STALL_SECONDS} s without progress.",
    )
    join_guard: str = option_field(
        type=click.Choice(["on", "off", KEEP]),
        default=KEEP,
        help="Whether members that rejoin are protected from a MySQL bug that makes them diverge. With keep, an "
        "existing cluster keeps its setting, and a new cluster is guarded.",
    )
    cpu: str | None = option_field(spec_options.cpu)
    memory: str | None = option_field(spec_options.memory)
    storage_class: str | None = option_field(spec_options.storage_class)
    profile: str | None = option_field(spec_options.profile)
    dry_run: bool = option_field(shared.dry_run)
    ttl: str | None = option_field(ttl_option)
    accept: str | None = option_field(
        type=shared.finding_names(SERIES),
        default=None,
        help="With series, a deleted cluster starts with a later series than its newest backup records. Set it if the "
        "cluster was upgraded after that backup. Otherwise its volumes are upgraded with no way back.",
    )

    @property
    def has_size(self) -> bool:
        return any(each is not None for each in (self.servers, self.routers, self.profile))

    def request(self, existing: Cluster | None = None) -> ClusterRequest:
        """Return the requested cluster. An omitted count is that of `existing`, or else the default."""
        request = spec_options.request_of(self)
        if existing and self.servers is None:
            request = replace(request, servers=existing.server_count)
        if existing and self.routers is None:
            request = replace(request, routers=existing.router_count)
        return request


@dataclass(frozen=True)
class DeployClusterOutputs:
    change: str = parameter("Effect on the InnoDBCluster: created, changed or unchanged.", is_global=True)
    primary: str = parameter("Pod of the primary.", is_global=True)
    members_online: int = parameter("Number of members that are ONLINE.", is_global=True)
    drills: str = parameter(
        "Whether drills may inject faults into the cluster: allowed or forbidden.",
        is_global=True,
    )
    router_address: str = parameter("Address and port of the Router for writes.", is_global=True)
    seconds: float = parameter("Seconds until the cluster was ready and tested.", is_global=True)
    summary: str = parameter(
        "Summary of the result, including whether the volumes of an earlier cluster with this name were reused.",
        is_global=True,
    )
    git_change: str = parameter(gitops.OUTPUT_HELP, is_global=True, default="")
    size: str = parameter(spec_options.SIZE_HELP, is_global=True, default="")
    manifest: str = parameter("After a dry run, the new InnoDBCluster as YAML.", is_global=True, default="")


@dataclass(frozen=True, kw_only=True)
class _Found:
    """The facts that the plan has read."""

    started: float
    deadline: float
    request: ClusterRequest
    existing: Cluster | None
    planned: Cluster | None
    earlier: Earlier | None
    leftover: Sequence[str]
    patch: dict[str, Any]


class Deployment(Change[DeployOptions, DeployClusterOutputs, _Found]):
    declaration = RUNBOOK
    adds_servers = True
    result = DeployClusterOutputs(
        change="", primary="", members_online=0, drills="", router_address="", seconds=0, summary=""
    )
    old: OldVolumes | None = None
    ready: ClusterSnapshot | None = None
    address = ""
    expiry = ""

    def __init__(self, options: DeployOptions) -> None:
        super().__init__(options)
        self._is_part_of_restore = stored_request.VARIABLE in os.environ
        self.adds_guard_events = not self._is_part_of_restore  # A restore adds them when it has loaded the data.

    def plan(self) -> Plan[_Found]:
        kube, cluster = self.kube, self.cluster
        started = now()
        existing = self.handle.find()
        request = self.options.request(existing)
        accepted = shared.accepted_findings(self.options.accept, [SERIES])
        earlier = None if self._is_part_of_restore else find_earlier(self.handle, existing, request, accepted)
        request = _guarded_if_new(self.handle, existing, earlier.request if earlier else request)
        servers = request.servers
        leftover = leftover_claims(self.handle, servers)
        unused = unused_claims(self.handle, servers)
        warnings = [even_count_warning(servers)]
        if earlier:
            warnings += earlier.warnings
        if leftover:
            warnings.append(describe_old_data(cluster, leftover))
        if unused:
            warnings.append(
                f"PVC {', '.join(unused)} may contain newer data of the earlier cluster, which will be ignored. To use "
                "that data, deploy as many servers as the earlier cluster had."
            )
        patch: dict[str, Any] = {}
        planned = None
        if existing:
            patch = _allowed_difference(kube, existing, request, earlier).patch
            actions = _describe_patch(patch)
            actions += [f"give {pod} the members' settings" for pod in unconfigured_servers(existing)]
            if request.profile and not is_created_by_this_run(existing):
                warnings.append(f"{cluster} exists, and a profile applies only to a new cluster")
        else:
            planned = _valid_new_cluster(self.handle, request, earlier)
            if not self._is_part_of_restore:  # A restore has given these warnings.
                warnings += creation_warnings(kube, planned)
            actions = [f"create {cluster} with servers={servers} and routers={request.routers}"]
            actions += [f"run MySQL {planned.version}"]
            actions += [f"size of each server: {describe_size(planned)}"]
            actions += [f"reuse the data of PVC {claim}" for claim in leftover]
            actions += [f"ignore the data of PVC {claim}" for claim in unused]
        if self.options.ttl:
            self._check_ttl(self.options.ttl, existing, request, has_old_data=bool(earlier or leftover or unused))
            actions += [f"let reap delete {cluster} without a backup in {self.options.ttl}"]
        # In a restore, the approved plan is that of the restore, which includes its new cluster.
        scope = () if self._is_part_of_restore else actions
        actions = [*actions, "wait until the cluster is ready, and test a write"]
        found = _Found(
            started=started,
            deadline=started + (self.options.timeout_seconds or STALL_SECONDS),
            request=request,
            existing=existing,
            planned=planned,
            earlier=earlier,
            leftover=leftover,
            patch=patch,
        )
        details = ["", _manifest(planned, kube.namespace)] if planned and self.dry_run else []
        return Plan(found=found, actions=actions, scope=scope, warnings=list(filter(None, warnings)), details=details)

    def _check_ttl(self, ttl: str, existing: Cluster | None, request: ClusterRequest, *, has_old_data: bool) -> None:
        if has_old_data:
            raise Refused.because(
                [f"{self.cluster} has the volumes of an earlier cluster, so it cannot expire: omit ttl"]
            )
        if existing:
            labelled = Cluster(merge_specs(existing, {"metadata": {"labels": request.labels}}))
            check_ttl(self.kube, labelled, ttl, is_new=is_created_by_this_run(existing))
        elif not self._is_part_of_restore:
            refuse_late_postponement(self.handle, self.run_name, ttl, has_size=self.options.has_size)

    def _update_expiry(self) -> None:
        if self.options.ttl:
            self.expiry = set_expiry(self.kube, self.resource, self.options.ttl)
        else:
            end_expiry_of_production(self.kube, with_declared(self.kube, self.resource))

    def apply(self, found: _Found) -> None:
        kube, cluster = self.kube, self.cluster
        servers, routers = found.request.servers, found.request.routers
        change = create_or_update(self.handle, found.request, found.earlier)
        withdraw_record(self.handle)  # The volumes may be those of a deletion that was stopped.
        git_change = gitops.announce(found.existing, found.patch.get("spec", {})) if found.existing else ""
        self.result = replace(self.result, change=change, git_change=git_change)
        # `resource` is first read here, because a new cluster did not exist before.
        self._update_expiry()
        joining = JoiningServers(kube, self.resource, self.credentials, servers)
        self.old = joining.old
        startup = StartupWatch(kube, cluster)

        def unmet(snapshot: ClusterSnapshot) -> str:
            startup.check()
            missing = snapshot.missing(servers, routers)
            return "; ".join(filter(None, [joining.assist(snapshot), missing]))

        goal = f"{cluster}: {servers} members ONLINE, {routers} Routers ready"
        try:
            with advising_completion(self.handle, None), explaining_startup(kube, cluster):
                self.ready = wait_until(
                    self.handle,
                    unmet,
                    what=goal,
                    deadline=found.deadline,
                    joining=[pod_name(cluster, ordinal) for ordinal in range(servers)],
                    stall_seconds=0 if self.options.timeout_seconds else STALL_SECONDS,
                )
        except ClusterRejected as error:
            raise rejection_error(kube, self.resource) from error
        if self.ready.pending.reasons():  # A member is ONLINE before the operator has added it to the metadata.
            seconds = min(OPERATOR_SECONDS, self._deadline(found) - now())
            is_new = found.existing is None or not found.existing.is_initialized
            read_settled_cluster(self.handle, seconds=seconds, is_new=is_new)
        for pod in unconfigured_servers(self.ready.cluster):
            configure_server(kube, self.ready.topology, pod, self.credentials)

    def _deadline(self, found: _Found) -> float:
        """Return the deadline of a later wait. Only a given timeout includes the time that the servers have taken."""
        return found.deadline if self.options.timeout_seconds else now() + STALL_SECONDS

    def verify(self, found: _Found) -> None:
        assert self.ready is not None
        host, port = write_address(self.handle, self.ready)
        self.address = f"{host}:{port}"
        members = {member.pod: member.address for member in self.ready.topology.members}
        if not cluster_set_of(self.ready.topology, self.credentials).is_replica:
            seconds = _verify_write(host, port, members, self.credentials, deadline=self._deadline(found))
            log("write-verified", address=self.address, members=len(members), seconds=round(seconds, 3))

    def conclude(self, found: _Found) -> None:
        assert self.ready is not None and self.old is not None
        primary = self.ready.topology.primary
        copy_marks(self.kube, [self.handle.read()])
        if self.old.pods and primary:
            revoke_foreign_access(self.handle, primary.address, self.credentials)
        if self.result.change == "created" and not (found.earlier or self._is_part_of_restore):
            start_protection(self.kube, with_declared(self.kube, self.resource))
        size = f"{counted(found.request.servers, 'server')} and {counted(found.request.routers, 'Router')}"
        is_recovered = self.old.adopted and self.result.change == "unchanged"
        effect = "was started on its old volumes" if is_recovered else _EFFECTS[self.result.change]
        summary = f"The cluster {self.cluster} {effect}, and is ready with {size}."
        if self.result.change == "created":
            summary += f" It runs MySQL {self.resource.version}."
        if server_memory(self.resource.spec):
            summary += f" Each server has: {describe_size(self.resource)}."
        if used := found.leftover or [claim_of(pod) for pod in self.old.adopted]:
            summary += f" {sentence(describe_old_data(self.cluster, used))}"
        if found.request.routers:
            summary += f" Clients connect to the Service {self.cluster}.{self.kube.namespace}.svc:{ROUTER_RW_PORT}."
        if self.result.change == "created" and not (used or self._is_part_of_restore):
            summary += " To get a schema and a login for it, run create-database."
        self.result = replace(
            self.result,
            primary=primary.pod if primary else "",
            members_online=self.ready.topology.online,
            drills=drills_of(with_declared(self.kube, self.resource)),
            router_address=self.address if found.request.routers else "",
            seconds=round(now() - found.started, 3),
            summary=f"{summary} {self.expiry}".rstrip(),
            size=describe_size(self.resource),
        )

    def outputs(self, summary: str, found: _Found | None) -> DeployClusterOutputs:
        result = replace(self.result, summary=summary or self.result.summary)
        if self.dry_run and found and found.planned:
            manifest = _manifest(found.planned, self.options.namespace)
            return replace(result, size=describe_size(found.planned), manifest=manifest)
        return result


@step(RUNBOOK.name, "change")
def deploy_cluster(options: DeployOptions) -> DeployClusterOutputs:
    """Create an InnoDBCluster, or update an existing one to match the options.

    The step waits until performance_schema shows every member as ONLINE and every Router is ready. It then writes a row
    through the Router and reads it back on every member. Running it again changes nothing. It never removes servers or
    Routers; use scale-cluster for that.
    """
    return Deployment(options).run()


def create_or_update(cluster: ClusterHandle, request: ClusterRequest, earlier: Earlier | None = None) -> str:
    """Create or update the InnoDBCluster. Return "created", "changed" or "unchanged".

    Raises:
        BadParameters: The server settings are invalid. Nothing was created.
        ClusterRejected: A cluster with this name exists, and the operator has rejected it.
        Refused: The request would remove a server or a Router, or needs a different runbook.
        Temporary: The cluster is being deleted.
    """
    existing = cluster.find()
    if existing is None:
        # Validate before creating anything, so that a refused request does not leave a Secret behind.
        resource = _valid_new_cluster(cluster, request, earlier)
        try:
            create_cluster(cluster.kube, resource)
        except Conflict:
            return create_or_update(cluster, request, earlier)  # Another client has just created the cluster.
        log("cluster-created", cluster=cluster.name, servers=request.servers, routers=request.routers)
        return "created"
    difference = _allowed_difference(cluster.kube, existing, request, earlier)
    if earlier:
        ensure_root_secret(cluster.kube, existing)
    for note in difference.notes:
        log("difference-ignored", cluster=cluster.name, what=note)
    is_new = is_created_by_this_run(existing)
    if not difference.patch:
        log("cluster-unchanged", cluster=cluster.name)
        return "created" if is_new else "unchanged"
    patch = difference.patch
    if existing.is_initialized and request.servers > existing.server_count:
        patch = merge_specs(patch, growth_patch(existing, request.servers))
    cluster.patch(patch, resource_version=existing.resource_version)
    log("cluster-changed", cluster=cluster.name, patch=difference.patch)
    return "created" if is_new else "changed"


def _guarded_if_new(cluster: ClusterHandle, existing: Cluster | None, request: ClusterRequest) -> ClusterRequest:
    """Turn the join guard on for a new cluster, unless the request or the cluster's declaration decides it."""
    is_new = existing is None or is_created_by_this_run(existing)
    if not is_new or request.join_guard != KEEP:
        return request
    is_decided = JOIN_GUARD in with_declared(cluster.kube, existing or Cluster(metadata={"name": cluster.name})).labels
    return request if is_decided else replace(request, join_guard="on")


def _valid_new_cluster(cluster: ClusterHandle, request: ClusterRequest, earlier: Earlier | None) -> Cluster:
    source, first_id = (earlier.source, earlier.base_server_id) if earlier else (None, None)
    resource = plan_cluster(cluster, request, source, first_id=first_id)
    if earlier:
        if request.drills == "allowed":
            refuse_drills_from_event(cluster)
        earlier.complete_resource(resource, request)
    elif stored_request.VARIABLE not in os.environ:  # A restored copy gets no schedules.
        resource["metadata"]["labels"] = new_labels(cluster, request)
    stored_request.mark_new_cluster(resource)
    return resource


def _manifest(resource: Cluster, namespace: str) -> str:
    """Return a planned InnoDBCluster as YAML, without the inline values that may be secret."""
    spec, withheld = without_secrets(resource.spec)
    lines = [f"# The Secret {resource.root_secret} must have rootUser, rootHost and rootPassword."]
    lines += [f"# Omitted, because it may be secret: {path}" for path in withheld]
    document = {**resource, "metadata": {**resource["metadata"], "namespace": namespace}, "spec": spec}
    return "\n".join([*lines, gitops.as_yaml(document), ""])


def _size_refusals(existing: Cluster, request: ClusterRequest) -> list[str]:
    """Return a refusal for each requested resource that an existing cluster does not have."""
    cpu = request.cpu and parse_cpu(request.cpu)
    memory = request.memory and parse_memory(request.memory)
    refusals = []
    if changes := differences(spec_resources(existing), resized({}, {}, cpu, memory)):
        refusals.append(
            f"{existing.name} has other resources ({', '.join(changes)}). Omit cpu and memory here, and run "
            "set-resources to change them"
        )
    if request.storage_class and request.storage_class != class_in_spec(existing):
        refusals.append(
            f"{existing.name} was not created with storage-class={request.storage_class}, and a volume cannot change "
            "its class. Omit storage-class, or restore a backup into a new cluster"
        )
    return refusals


def _allowed_difference(kube: Kube, existing: Cluster, request: ClusterRequest, earlier: Earlier | None) -> Difference:
    if existing.is_being_deleted:
        raise Temporary(
            f"InnoDBCluster {existing.name} is being deleted. Wait for the deletion to finish, then deploy it again."
        )
    if is_rejected(existing) and not kube.servers(existing.name):
        raise rejection_error(kube, existing)
    difference = compare(existing, request)
    if refusals := [*difference.refusals, *_size_refusals(existing, request)]:
        raise Refused(". ".join(refusals) + ". Nothing was changed.")
    if request.drills == "allowed" and drills_of(existing) != "allowed":
        refuse_drills_from_event(ClusterHandle(kube, existing.name))
    if earlier:
        earlier.add_settings(difference.patch)
    return difference


def _describe_patch(patch: dict[str, Any]) -> list[str]:
    labels = Meta(patch).labels
    actions = [f"set the label {key}={value}" for key, value in labels.items()]
    annotations = Meta(patch).annotations
    actions += [f"set the annotation {key}={value}" for key, value in annotations.items()]
    spec = patch.get("spec", {})
    if "instances" in spec:
        actions.append(f"increase the number of servers to {spec['instances']}")
    if "router" in spec:
        actions.append(f"increase the number of Routers to {spec['router']['instances']}")
    return actions


def write_address(cluster: ClusterHandle, snapshot: ClusterSnapshot) -> tuple[str, int]:
    """Return the host and port for writes: the Router Service, or the primary if there are no Routers."""
    if snapshot.routers:
        return cluster.kube.service_address(cluster.name), ROUTER_RW_PORT
    assert snapshot.topology.primary is not None
    return snapshot.topology.primary.address, SERVER_PORT


def _verify_write(host: str, port: int, members: dict[str, str], credentials: Credentials, *, deadline: float) -> float:
    """Verify that the cluster accepts a write. Retry until the deadline, because a Router may still be starting."""
    for _ in poll_until(deadline, interval=1):
        try:
            return prove_write(host, port, members, credentials)
        except Temporary as error:
            log("condition-unmet", goal="a write through Router", missing=str(error))
            last_error = error
    raise last_error
