"""Health checks for a cluster's annotations, and for its entry in the ConfigMap tiphys-clusters."""

import shlex
from collections.abc import Sequence

from steps.clients.kube.kubectl import kubectl
from steps.cluster.health.finding import CRITICAL, OK, WARNING, Finding
from steps.cluster.model.labels import BACKUPS_LABEL
from steps.cluster.model.policy.auto_repair import AUTO_REPAIR, RepairPolicy
from steps.cluster.model.policy.backup_schedule import BackupSchedule
from steps.cluster.model.policy.declaration import BACKUP_SCHEDULE, PROTECTED
from steps.cluster.model.policy.declared import CONFIG_MAP, Declarations
from steps.cluster.model.policy.own_keys import LABEL, Key, Mistake, effective_labels, find_mistakes
from steps.cluster.model.policy.production import is_production
from steps.cluster.model.resource import Cluster
from steps.core.advice import manual
from steps.core.text import sentence

CHECK = "declaration"


def judge_declaration(declarations: Declarations, cluster: Cluster) -> list[Finding]:
    """Check a cluster's own labels and annotations, and its entry in the ConfigMap tiphys-clusters.

    `cluster` must be the InnoDBCluster as Kubernetes stores it, before the entry's labels and annotations are merged
    in.
    """
    declared = declarations.apply(cluster)
    stored = Cluster(cluster)
    findings = [_judge_mistake(stored, each) for each in find_mistakes(stored)]
    findings += _judge_schedule(Cluster(declared)) + [
        Finding(AUTO_REPAIR, WARNING, seen, "that runbook does not start automatically", "correct the annotation")
        for seen in RepairPolicy.of(declared).problems
    ]
    if problem := declarations.problem(cluster.name):
        impact = "drills and pruning are refused, and scheduled backups may not run"
        advice = "apply the Tiphys roles again" if declarations.error else f"correct ConfigMap {CONFIG_MAP}"
        findings.append(Finding(CHECK, WARNING, problem, impact, advice))
    advice = f"remove the key from the cluster or from ConfigMap {CONFIG_MAP}, or make the values equal"
    conflicts = declarations.conflicts(cluster)
    return findings + [Finding(CHECK, WARNING, seen, "one of the values is ignored", advice) for seen in conflicts]


def _judge_mistake(cluster: Cluster, mistake: Mistake) -> Finding:
    found, intended = mistake.found, mistake.intended

    def command(key: Key, change: str) -> str:
        verb = "label" if key.kind == LABEL else "annotate"
        return kubectl(f"{verb} innodbcluster {cluster.name} -n {cluster.namespace} --overwrite {shlex.quote(change)}")

    commands = []
    # If the intended key is already set, the mistaken one is only removed, unless that would end a protection.
    is_same_key = intended is not None and (intended.kind, intended.name) == (found.kind, found.name)
    if intended and (is_same_key or not _is_set(cluster, intended) or _is_in_effect(cluster, intended)):
        commands.append(command(intended, f"{intended.name}={intended.value}"))
    if not is_same_key:
        commands.append(command(found, f"{found.name}-"))
    seen = f"the {found.kind} {found.name}={found.value:.60} {mistake.problem}"
    action = "\n".join([f"{'Correct' if intended else 'Correct or remove'} it:", *commands])
    advice = manual(action, f"{cluster.name}: {seen}. {sentence(mistake.effect)}")
    return Finding(f"{found.kind}s", WARNING, seen, mistake.effect, " && ".join(commands), [advice])


def _is_set(cluster: Cluster, key: Key) -> bool:
    return key.name in (cluster.labels if key.kind == LABEL else cluster.annotations)


def _is_in_effect(cluster: Cluster, key: Key) -> bool:
    """Return whether the careful reading of a mistake overrides the label that is stored."""
    return effective_labels(cluster).get(key.name) == key.value != cluster.labels.get(key.name)


def _judge_schedule(cluster: Cluster) -> list[Finding]:
    if not (text := cluster.annotations.get(BACKUP_SCHEDULE, "").strip()):
        return []
    if cluster.labels.get(BACKUPS_LABEL) != "on":
        seen = f"{BACKUP_SCHEDULE} is set, but the label {BACKUPS_LABEL} is not on"
        return [
            Finding("backup schedule", WARNING, seen, "no backup is taken", "set the label, or remove the schedule")
        ]
    try:
        BackupSchedule.parse(text)
    except ValueError as error:
        seen = f"{BACKUP_SCHEDULE} is {text!r:.80}: {error}"
        return [Finding("backup schedule", WARNING, seen, "the nightly backup runs instead", "correct the annotation")]
    return []


def suggest_protection(cluster: Cluster) -> list[Finding]:
    """Suggest protection for a production cluster that has no such label. The suggestion does not affect its health."""
    labels = cluster.labels
    if PROTECTED in labels or not is_production(labels):
        return []
    command = kubectl(f"label innodbcluster {cluster.name} {PROTECTED}=on")
    seen = f"most runbooks change this production cluster without approval; to require one, run `{command}`"
    return [Finding("approvals", OK, seen, is_suggestion=True)]


def judge_missing(declarations: Declarations, clusters: Sequence[Cluster]) -> list[tuple[str, Finding]]:
    """Return a (name, finding) pair for each declared cluster that is missing from `clusters`."""
    if declarations.error and not clusters:
        impact = "a declared cluster may be missing"
        return [(CONFIG_MAP, Finding(CHECK, WARNING, declarations.problem(""), impact, "apply the Tiphys roles again"))]
    finding = Finding(
        CHECK,
        CRITICAL,
        f"it is declared in ConfigMap {CONFIG_MAP}, but there is no such InnoDBCluster",
        "the cluster was deleted, or it has another name and the declaration does not protect it",
        "create or restore the cluster, or correct or remove its entry",
    )
    return [(name, finding) for name in declarations.missing(clusters)]
