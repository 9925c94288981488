"""Creates a cluster whose servers clone a physical backup from this process. `members` covers all but the first.

After the clone, the operator's sidecar logs in with the password in the cluster's root Secret, and it does not reset
that password (sidecar_main.py, 9.1.0-2.2.2). The Secret therefore holds the backup's password until the group exists.
The sidecar reads `spec.initDB` each time it starts, so a retry can give it a new donor address without deleting the
cluster.
"""

import base64
import errno
import os
import socket
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from functools import partial
from ipaddress import ip_address

from steps.backups.loading.grants import allow_partial_revokes
from steps.backups.loading.rows import Target
from steps.backups.loading.time_zone import apply_time_zone, defer_time_zone, deferred_time_zone
from steps.backups.physical.donor import PORT, Donor, serve
from steps.backups.physical.seeding import access, recipient
from steps.backups.physical.seeding.baseline import cloned_gtids, save_baseline
from steps.backups.physical.seeding.members import OtherServers, share_accounts
from steps.backups.physical.seeding.requirements import (
    ARCHITECTURE_LABEL,
    architecture,
    node_architectures,
    refusal,
    spec_problems,
)
from steps.backups.physical.seeding.streams import HeldBackup
from steps.backups.physical.stored import PhysicalBackup
from steps.backups.restoring.cloning import wait_for_members
from steps.clients.kube.api import Object
from steps.clients.kube.errors import NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import backoff_reason, name_of, why_not_ready
from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.clients.mysql.held_gtids import executed
from steps.cluster.model.client import CLUSTERS, Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.settings import SETTINGS
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import new_password, pod_name
from steps.cluster.model.spec.quota import fit_quota
from steps.cluster.operations.creation.old_volumes import MOST_SERVERS, leftover_claims
from steps.cluster.operations.creation.startup import StartupWatch, explaining_startup
from steps.cluster.operations.shortcuts.watch import skipping_timers
from steps.cluster.state.operator.accounts import operator_login, revoke_foreign_access
from steps.cluster.state.operator.sidecar import is_configured
from steps.cluster.state.topology import server_addresses
from steps.cluster.state.waiting import crash_loop, is_rejected
from steps.core.errors import Refused, StepError, Temporary, TimedOut
from steps.core.log import log
from steps.core.polling import now
from steps.core.progress_wait import MAX_RESTARTS, Measure, ProgressWait

BACKUP_ANNOTATION = "tiphys.dev/physical-backup"
"""Annotation with the name of the physical backup from which a cluster was created."""
NEXT_PASSWORD = "nextRootPassword"
"""Key of the root Secret under which the new cluster's root password is kept during the restore.

Until the group exists, the usual key, `rootPassword`, must contain the password from the backup.
"""
STALL_SECONDS = 1800.0
"""How long a restore may go without progress. It must cover image pulls and crash recovery after the clone."""


class NotStarted(StepError):
    """A server failed to start or to begin its clone. This does not mean that the backup is damaged."""


class _CrashLoop(StepError):
    """A server of the new cluster keeps exiting."""


def seeded_from(cluster: Cluster | None) -> str:
    """Return the physical backup from which Tiphys created a cluster, or an empty string."""
    return cluster.annotations.get(BACKUP_ANNOTATION, "") if cluster else ""


def obstacles(kube: Kube, backup: PhysicalBackup, resource: Cluster) -> list[str]:
    """Return the reasons why a cluster cannot be created from a backup."""
    name, secret = resource.name, resource.root_secret
    reasons = spec_problems(backup.manifest, resource.spec, node_architectures(kube))
    if claims := leftover_claims(ClusterHandle(kube, name), MOST_SERVERS):
        reasons.append(f"PVC {', '.join(claims)} of an earlier cluster would be used instead (choose another name)")
    if users := [each.name for each in kube.clusters() if each.spec.get("secretName") == secret]:
        reasons.append(f"Secret {secret} is in use by {', '.join(users)} (choose another name)")
    elif kube.find("secrets", secret) and kube.secret(secret).get("rootUser", "root") != backup.root_account().user:
        reasons.append(f"its administrator is {backup.root_account().user}, but Secret {secret} has another rootUser")
    return reasons


def seed(
    kube: Kube,
    backup: PhysicalBackup,
    name: str,
    build: Callable[[], tuple[Object, Object]],
    seconds: float = STALL_SECONDS,
    servers: int = 1,
    on_creation: Callable[[Cluster], None] = lambda _created: None,
) -> None:
    """Create a cluster from a backup, or continue an interrupted attempt.

    The new servers' event scheduler is left off.

    Args:
        build: Returns the InnoDBCluster and its root Secret. It is called only if the cluster does not exist.
        seconds: Maximum time for which the restore may make no progress.
        servers: Number of servers with which the cluster is created. They clone the backup at the same time.
        on_creation: Called with the new InnoDBCluster before its servers clone the backup.

    Raises:
        Refused: The cluster could not use the backup, or exists and was not created from it. Nothing was changed.
        StepError: The backup is damaged, or the server rejected it.
    """
    manifest, cluster, secret = backup.manifest, kube.find_cluster(name), None
    if cluster is None:
        resource, secret = build()
        resource["spec"]["instances"] = servers
        cluster = Cluster(resource)
        if reasons := obstacles(kube, backup, cluster):
            raise refusal(manifest.name, reasons)
    elif seeded_from(cluster) != manifest.name or cluster.is_being_deleted:
        raise refusal(manifest.name, [f"InnoDBCluster {name} exists, and is not an unfinished restore of it"])
    elif "initDB" not in cluster.spec:
        return log("cluster-unchanged", cluster=name)
    held = HeldBackup(backup)
    login = Credentials("root", new_password())
    others = OtherServers(kube, held) if cluster.server_count > 1 else None
    handle = ClusterHandle(kube, name)
    with ExitStack() as stack:
        stack.callback(held.released.set)
        donor = stack.enter_context(_donor(others.for_first if others else held, login))
        if others:
            stack.callback(others.close)
            donor.offers.append(others.offer)
        clone = {"donorUrl": f"root@{donor.host}:{donor.port}", "secretKeyRef": {"name": f"{name}-clone-donor"}}
        if secret:
            cluster = _create(kube, backup, cluster, secret, clone)
            on_creation(cluster)
        stack.enter_context(_donor_secret(kube, cluster, login))
        kube.patch_cluster(name, {"spec": {"initDB": {"clone": clone}}})
        log("clone-offered", backup=manifest.name, donor=f"{donor.host}:{donor.port}", bytes=donor.total)
        with explaining_startup(kube, name), skipping_timers(handle):
            target = _wait_for_group(handle, held, donor, seconds, others)
    if others:
        # The source's accounts can be dropped only while no server is joining.
        topology = wait_for_members(handle.with_credentials(target.credentials)).topology
        addresses = [member.address for member in sorted(topology.members, key=lambda each: each.role != "PRIMARY")]
        target = replace(target, host=addresses[0], others=tuple(addresses[1:]))
    _take_over(kube, cluster, backup, target)
    kube.patch_cluster(name, {"spec": {"initDB": None}})


def _own_address() -> str:
    """Return an IPv4 address of this pod, preferably the one that it uses to reach the API server.

    Raises:
        Refused: The pod has only IPv6 addresses, which CLONE INSTANCE does not accept.
    """
    api = os.environ.get("KUBERNETES_SERVICE_HOST") or "127.0.0.1"
    if ":" not in api:
        with socket.socket(type=socket.SOCK_DGRAM) as probe:
            probe.connect((api, 443))  # Connecting a UDP socket only selects a route and sends nothing.
            return str(probe.getsockname()[0])
    # The kubelet lists all addresses of a dual-stack pod under its host name in /etc/hosts.
    with suppress(OSError):
        if not ip_address(address := socket.gethostbyname(socket.gethostname())).is_loopback:
            return address
    raise Refused(
        "This step's pod has no IPv4 address, and MySQL cannot clone from an IPv6 address. Use a Kubernetes cluster "
        "with IPv4 or dual-stack networking, or choose a backup that was made with method=tiphys."
    )


@contextmanager
def _donor(backup: PhysicalBackup, login: Credentials) -> Iterator[Donor]:
    """Serve a backup on this pod's IPv4 address."""
    host = _own_address()
    allowed = access.configured_networks()
    with ExitStack() as stack:
        try:
            donor = stack.enter_context(serve(backup, host, PORT, login, allowed))
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise
            # Use any free port. The default port can be taken on the local platform, where all pods share one IP.
            donor = stack.enter_context(serve(backup, host, 0, login, allowed))
        yield donor


def _patch_secret(kube: Kube, name: str, values: dict[str, str | None]) -> None:
    data = {key: value and base64.b64encode(value.encode()).decode() for key, value in values.items()}
    kube.patch("secrets", name, {"data": data})


def _create(kube: Kube, backup: PhysicalBackup, resource: Cluster, secret: Object, clone: Object) -> Cluster:
    root, spec = backup.root_account(), resource["spec"]
    if kube.find("secrets", name_of(secret)) is None:
        kube.create("secrets", secret)
        log("secret-created", secret=name_of(secret))
    values = kube.secret(name_of(secret))
    own = values.get(NEXT_PASSWORD) or values.get("rootPassword") or new_password()
    cloned = {"rootUser": root.user, "rootHost": root.host, "rootPassword": root.password}
    _patch_secret(kube, name_of(secret), {**cloned, NEXT_PASSWORD: own})
    if len(node_architectures(kube)) > 1:
        needed = architecture(backup.recording.settings["version_compile_machine"])
        spec.setdefault("podSpec", {}).setdefault("nodeSelector", {})[ARCHITECTURE_LABEL] = needed
    spec["initDB"] = {"clone": clone}
    resource["metadata"].setdefault("annotations", {})[BACKUP_ANNOTATION] = backup.manifest.name
    defer_time_zone(resource)
    fit_quota(kube, resource)
    created = Cluster(kube.create(CLUSTERS, resource))
    log("cluster-created", cluster=resource.name, servers=created.server_count, backup=backup.manifest.name)
    return created


@contextmanager
def _donor_secret(kube: Kube, cluster: Cluster, login: Credentials) -> Iterator[None]:
    """Keep the donor's password in a Secret during the `with` block. The operator needs it to connect to the donor."""
    name = f"{cluster.name}-clone-donor"
    owner = cluster.owner_reference
    metadata = {"name": name, "labels": {"app.kubernetes.io/part-of": "tiphys"}, "ownerReferences": [owner]}
    if (found := kube.find("secrets", name)) is None:
        values = {"rootPassword": login.password}
        kube.create("secrets", {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": values})
    elif [each["uid"] for each in Meta(found).owners] == [cluster.uid]:
        _patch_secret(kube, name, {"rootPassword": login.password})
    else:
        raise StepError(f"Secret {name} does not belong to this restore. Rename it, and run the restore again.")
    try:
        yield
    finally:
        with suppress(NotFound):
            kube.delete("secrets", name)


def _wait_for_group(
    cluster: ClusterHandle, backup: HeldBackup, donor: Donor, seconds: float, others: OtherServers | None = None
) -> Target:
    """Wait until the first server has cloned the backup and become the primary, and return that server.

    While waiting, run the SQL that the server needs in each phase of the clone.
    """
    logged = ""
    errors: dict[int, str] = {}  # The error of each failed clone, by the number of clones that had started.
    failure: type[StepError] = NotStarted
    startup = StartupWatch(cluster.kube, cluster.name, NotStarted)
    for _ in (wait := ProgressWait(now() + seconds, interval=0.5, stall_seconds=seconds)):
        # Ignore a temporary S3 failure, because the cloning server reconnects to the donor and resumes by itself.
        if not isinstance(donor.failure, Temporary):
            donor.check()
        try:
            startup.check()
            state = _advance(cluster, backup, donor, partial(errors.__setitem__, len(donor.playbacks)), others)
        except Temporary as error:
            state = str(error)
        except _CrashLoop as error:
            raise failure(
                f"{cluster} cannot start: {error}. Fix the cause that the log gives, such as a value in mycnf. Then "
                "delete the cluster and its volume, and restore again."
            ) from error
        if isinstance(state, Target):
            wait.finish()
            return state
        _check_repeated(cluster.name, backup.manifest.name, list(errors.values()))
        wait.observe(Measure(what=f"clone {backup.manifest.name}", done=donor.sent, total=donor.total))
        if others:
            wait.observe(Measure(what="clones of the other servers", done=others.sent))
        if donor.sent:
            failure = TimedOut
        if state != logged:
            log("condition-unmet", goal=f"{cluster} has cloned the backup", missing=(logged := state))
        if (restarts := len(donor.playbacks) - 1) > MAX_RESTARTS:
            problem = f"restarted its clone {restarts} times"
            break
    else:
        problem = f"made no progress for {seconds:.0f} s"
    donor.check()
    error_text = next(reversed(errors.values()), donor.recipient_error)
    last = f" Its last clone error was: {error_text}." if error_text else ""
    raise failure(f"{cluster} {problem}: {logged}.{last} {_advice(cluster.name, donor)}")


def _check_repeated(name: str, backup: str, errors: list[str]) -> None:
    """Raise StepError if the last two clones failed with the same error number, with which each message ends."""
    if len(errors) > 1 and errors[-1].split()[-1] == errors[-2].split()[-1]:
        raise recipient.CloneFailed(
            f"{name} failed twice to clone {backup}: {errors[-1]}. Check the log of the container mysql in pod "
            f"{pod_name(name, 0)}. Then delete the cluster and its volume, and restore again. If the backup is the "
            "cause, choose another one, or try `step unpack-backup`.",
            int(errors[-1].split()[-1].rstrip(")")),
        )


def _advice(name: str, donor: Donor) -> str:
    advice = (
        f"Check the log of the container sidecar in pod {pod_name(name, 0)}, and that the pod may connect to port "
        f"{donor.port} of this step."
    )
    if refused := sorted(donor.refused.copy()):
        advice += (
            f" The step refused connections from {', '.join(refused[:5])}. If a service mesh or NAT gives that address "
            f"to the pod's connections, add it to {access.SETTING} in the ConfigMap {SETTINGS}."
        )
    return f"{advice} Then run it again."


def _advance(
    cluster: ClusterHandle,
    backup: HeldBackup,
    donor: Donor,
    on_failure: Callable[[str], None],
    others: OtherServers | None,
) -> Target | str:
    """Check the clone's progress on the new cluster's first server, and run the SQL that the current phase requires.

    Return the server once it is the primary. Until then, return a description of what the restore is waiting for.
    """
    kube, name = cluster.kube, cluster.name
    resource, pods = cluster.read(), cluster.servers()
    first = next((pod for pod in pods if name_of(pod) == pod_name(name, 0)), None)
    donor.allowed = access.allowed_networks(first, *(pods if others else ()))
    if is_rejected(resource) and not pods:
        command = f"kubectl describe innodbcluster {name} -n {kube.namespace}"
        raise NotStarted(f"The operator rejected {name}. For the reason, run: {command}")
    if crash := crash_loop(pods):
        raise _CrashLoop(crash)
    if first is None or not (address := server_addresses(pods).get(pod_name(name, 0))):
        reason = first and (backoff_reason(first) or why_not_ready(first))
        return f"{pod_name(name, 0)}: {reason or 'has not started'}"
    current, values = root_credentials(kube, resource), kube.secret(resource.root_secret)
    passwords = filter(None, [current.password, values.get(NEXT_PASSWORD), backup.root_account().password])
    logins = (replace(current, password=password) for password in dict.fromkeys(passwords))
    if (root := next((login for login in logins if recipient.accepts(address, login)), None)) is None:
        return f"the server does not accept {current.user} yet"
    with session(address, SERVER_PORT, root, what=pod_name(name, 0)) as connection:
        if not backup.released.is_set():
            recipient.hold_back(connection)
            backup.released.set()
        recipient.undo_replica_role(connection)
        waiting = others.advance(resource, pods, donor, root) if others else ""
        if resource.is_initialized:
            has_primary = others or not query(connection, "SELECT @@read_only")[0][0]
            return waiting or (Target(address, root) if has_primary else "the group has no primary")
        if not recipient.watch_clone(connection, f"{donor.host}:{donor.port}", on_failure):
            return waiting or "the clone has not finished"
        recipient.remove_channels(connection)
        if is_configured(first):
            operator = operator_login(cluster, root)
            if not recipient.accepts(address, operator):
                recipient.admit_operator(connection, operator)
                log("operator-admitted", user=operator.user)
    return "the operator has not created the group yet"


def _take_over(kube: Kube, cluster: Cluster, backup: PhysicalBackup, target: Target) -> None:
    """Check the cloned GTIDs, remove the source's accounts and channels, and set the new cluster's root password."""
    manifest, secret = backup.manifest, cluster.root_secret
    with target.session() as connection:
        gtids = cloned_gtids(manifest, executed(connection))
        save_baseline(connection, manifest, gtids, target.credentials.user)
    recipient.remove_source_state(target, manifest)
    handle = ClusterHandle(kube, cluster.name)
    revoke_foreign_access(handle, target.host, target.credentials, manifest.settings.operator_accounts)
    if target.others:
        share_accounts(handle, target)
    if manifest.settings.variables.get("partial_revokes") == "ON":
        allow_partial_revokes(target)
    if zone := deferred_time_zone(cluster):
        apply_time_zone(target, zone)
    values = kube.secret(secret)
    password = values.get(NEXT_PASSWORD) or values["rootPassword"]
    recipient.set_root_password(target, password)
    _patch_secret(kube, secret, {"rootPassword": password, NEXT_PASSWORD: None})
    log("clone-restored", backup=manifest.name, cluster=cluster.name, gtid_executed=str(gtids))
