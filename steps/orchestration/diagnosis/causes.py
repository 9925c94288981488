"""The causes of an incident that the servers report. The texts are sent to chat, so they quote no values."""

from collections.abc import Sequence
from dataclasses import replace

from steps.backups.status.divergence import rebuild_advice
from steps.clients.mysql.error_numbers import LOCK_TIMEOUT, LOGIN_DENIED
from steps.cluster.health.finding import CRITICAL, WARNING, Finding
from steps.cluster.health.secret_advice import disagreement_advice
from steps.cluster.health.stalls.cures import Cures
from steps.cluster.health.stalls.names import MAX_NAMES
from steps.cluster.model.client import Kube
from steps.cluster.model.resource import Cluster
from steps.cluster.operations.creation.startup import TAKEN_NAME, correction_advice, read_obstacles
from steps.cluster.operations.repair.fence import ACCEPT, FENCE, is_fenced
from steps.cluster.operations.repair.lockout import stored_lockouts
from steps.cluster.operations.repair.state import Survey
from steps.cluster.state.activity.load import MEMBER_ACTION
from steps.cluster.state.activity.model import MemberActivity
from steps.cluster.state.login import Login
from steps.core.advice import Advice
from steps.core.submission import submit
from steps.core.text import counted, join_names, sentence


def then_check(action: str, reason: str, cluster: str, namespace: str, *commands: str) -> Advice:
    """Return advice for a person, which ends with the command that diagnoses the cluster again."""
    return Cures(cluster, namespace).by_hand(action, reason, *commands)


def wait_then_check(action: str, reason: str, cluster: str, namespace: str) -> Advice:
    """Like :func:`then_check`, for a state that ends by itself. `auto-repair` waits for that too."""
    return Cures(cluster, namespace).wait(action, reason)


def rejected_secret(cluster: Cluster, login: Login) -> list[Finding]:
    if not login.root_error:
        return []
    seen = f"MySQL rejects the account in Secret {cluster.root_secret} (error {login.root_error})"
    if login.root_error != LOGIN_DENIED:
        action = "Unlock the account or renew its password with ALTER USER on the primary"
    else:
        action = f"Put the password that MySQL has into Secret {cluster.root_secret}"
    advice = [then_check(action, f"{seen}.", cluster.name, cluster.namespace)]
    if login.is_operator and login.root_error == LOGIN_DENIED:
        advice = disagreement_advice(cluster.namespace, cluster)
    return [Finding("root Secret", CRITICAL, seen, "backups and most runbooks cannot log in", advice=advice)]


def startup_obstacles(kube: Kube, cluster: Cluster) -> list[Finding]:
    """Report why a new cluster does not start, or why a running one gets no further pod."""
    obstacles = read_obstacles(kube, cluster)
    if taken := [each for each in obstacles if each.kind == TAKEN_NAME]:
        return [
            Finding("startup", CRITICAL, each.seen, "clients cannot reach the cluster", each.cure) for each in taken
        ]
    if cluster.is_initialized:
        action = "remove that cause; Kubernetes then tries again"
        return [Finding("startup", WARNING, each.seen, "a pod cannot start", action) for each in obstacles]
    advice = correction_advice(kube, cluster, obstacles)
    if obstacles and all(each.may_pass for each in obstacles):
        reason = sentence(obstacles[0].seen)
        advice.insert(0, wait_then_check("Wait a few minutes", reason, cluster.name, kube.namespace))
    impact = "the cluster has never started"
    return [Finding("startup", CRITICAL, each.seen, impact, each.cure, advice) for each in obstacles]


def blocked_primary(survey: Survey, namespace: str, activity: Sequence[MemberActivity] = ()) -> list[Finding]:
    """Report a primary whose writes wait for its backlog or for a global read lock."""
    findings = []
    for pod, status in survey.servers.items():
        if status.backlog:
            check, seen = "backlog", f"the new primary {pod} has yet to apply {counted(status.backlog, 'transaction')}"
        elif status.write_error == LOCK_TIMEOUT and status.lock_holders:
            check, seen = "read lock", f"the primary {pod} has a global read lock"
        else:
            continue
        reason = f"Writes wait, because {seen}."
        member = next((each for each in activity if each.pod == pod), MemberActivity(pod=pod))
        holders = [member.sessions[each] for each in status.lock_holders if each in member.sessions]
        if holders:
            cures = Cures(survey.cluster, namespace).of_sessions(member, holders)
            advice = [replace(each, reason=f"{reason} {each.reason}") for each in cures]
        elif status.lock_holders:
            names = ",".join(f"{pod}:{each}" for each in status.lock_holders[:MAX_NAMES])
            reason += " This dry run shows the sessions that hold the locks."
            advice = [submit("end-sessions", reason, cluster=survey.cluster, sessions=names, dry_run=True)]
        else:
            advice = [wait_then_check("Wait for it without restarting the server", reason, survey.cluster, namespace)]
        findings.append(Finding(check, CRITICAL, seen, "the statements of applications wait", advice=advice))
    return findings


def lockouts(survey: Survey, cluster: Cluster) -> list[Finding]:
    """Report the settings that keep applications from connecting or writing, although root may still do so."""
    findings = []
    for pod, status in survey.servers.items():
        if FENCE in status.lockouts:
            findings.append(_write_fence(survey))
        elif status.lockouts:
            seen = f"{pod} has {join_names(status.lockouts)} set or persisted"
            impact = "applications cannot use this server, now or after its next restart"
            advice = submit("repair-cluster", f"{seen}.", cluster=survey.cluster, dry_run=False)
            findings.append(Finding("lock-out", CRITICAL, seen, impact, advice=[advice]))
        elif status.write_error == LOGIN_DENIED and cluster.router_count:
            seen = f"{pod} rejects the account in the Routers' Secret"
            both = disagreement_advice(cluster.namespace, cluster, "router")
            findings.append(Finding("Router Secret", CRITICAL, seen, "a new Router cannot start", advice=both))
    if stored := stored_lockouts(cluster.mycnf):
        seen = f"spec.mycnf turns on {join_names(stored)}"
        settings = "; ".join(f"{name}=DEFAULT" for name in stored)
        advice = submit("set-config", f"{seen}.", cluster=survey.cluster, settings=settings)
        findings.append(Finding("lock-out", CRITICAL, seen, "applications cannot use a new pod", advice=[advice]))
    return findings


def _write_fence(survey: Survey) -> Finding:
    seen = f"the member action {MEMBER_ACTION} is disabled"
    if is_fenced(survey):
        reason = "The cluster may be fenced on purpose. This dry run shows how to make it writable."
        advice = submit("repair-cluster", reason, cluster=survey.cluster, accept=ACCEPT, dry_run=True)
        seen += ", and the primary is read-only"
        return Finding("write fence", CRITICAL, seen, "applications cannot write", advice=[advice])
    advice = submit("repair-cluster", sentence(seen), cluster=survey.cluster, dry_run=False)
    return Finding("write fence", CRITICAL, seen, "the next primary will stay read-only", advice=[advice])


def clones(survey: Survey, namespace: str) -> list[Finding]:
    findings = []
    for pod in (pod for pod, status in survey.servers.items() if status.is_cloning):
        seen = f"{pod} is receiving a clone"
        advice = wait_then_check("Wait until it has restarted and joined", f"{seen}.", survey.cluster, namespace)
        findings.append(Finding("clone", WARNING, seen, "an interruption starts the copy again", advice=[advice]))
    return findings


def conflict(cluster: str, pod: str) -> Finding:
    """Report a server that cannot apply a transaction. The operator's exit action leaves no time for its backup."""
    seen = f"{pod} cannot apply the group's transactions, because its rows differ"
    rebuild = rebuild_advice(cluster, pod, "unreachable")
    reason = f"{seen}. {rebuild.reason} It keeps shutting down, so only a snapshot of its volume can save them."
    return Finding("divergence", CRITICAL, seen, "it cannot rejoin", advice=[replace(rebuild, reason=reason)])


def broken_channels(survey: Survey) -> list[Finding]:
    return [
        Finding(
            "channel",
            WARNING,
            f"the replication channel {name!r} on {pod} has error {error}",
            "the cluster no longer receives that source's changes",
            f"on {pod}, read the error with SHOW REPLICA STATUS; correct it and run START REPLICA, or remove the "
            "channel with STOP REPLICA and RESET REPLICA ALL, each FOR CHANNEL",
        )
        for pod, status in survey.servers.items()
        for name, error in status.channel_errors.items()
    ]
