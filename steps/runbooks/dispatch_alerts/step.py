"""The dispatch-alerts step, which starts runbooks for the firing alerts of Alertmanager or Grafana.

A Sensor creates one run of this step per request. The runs share a mutex, and the step also handles the runs that are
waiting for it, so a storm of requests needs only a few pods.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

from steps.clients.kube.api import Object
from steps.clients.kube.config_maps import config_map_data
from steps.clients.kube.errors import NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import arguments_of, has_not_started
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.resource import Cluster
from steps.core.declare import option, parameter, step
from steps.core.errors import BadParameters, StepError, Temporary
from steps.core.log import log
from steps.core.parameters import NAMESPACE_NAME, OBJECT_NAME
from steps.core.polling import poll
from steps.orchestration.incidents.start import REPORT, Request, start_once
from steps.orchestration.incidents.targets import cluster_of, why_excluded
from steps.orchestration.manifest import TEMPLATE_LABEL
from steps.runbooks.dispatch_alerts import rules
from steps.runbooks.dispatch_alerts.mapping import MAPPING, Action, AlertSettings, parse_settings
from steps.runbooks.dispatch_alerts.payload import FORMAT, Alert, describe, parse_alerts
from steps.runbooks.dispatch_alerts.rules import RULES

NAME = "dispatch-alerts"
TRIGGER = "alertmanager"
CLOCK_SKEW = timedelta(minutes=10)
"""Maximum time by which an alert's `startsAt` may be in the future.

An alert with a later start is ignored, because it would suppress the reports of all incidents until that time.
"""


@dataclass(frozen=True)
class DispatchAlertsOutputs:
    runs: str = parameter("Names of the runs that were started.", is_global=True)
    ignored: int = parameter("Number of alerts that concern no cluster in this namespace.", is_global=True)


@dataclass
class _Progress:
    runs: list[str] = field(default_factory=list)
    ignored: int = 0
    problems: list[str] = field(default_factory=list)

    @property
    def outputs(self) -> DispatchAlertsOutputs:
        return DispatchAlertsOutputs(" ".join(self.runs), self.ignored)


@step(NAME)
@option("--namespace", required=True, type=NAMESPACE_NAME, help="Namespace of the clusters.")
@option("--workflow", required=True, type=OBJECT_NAME, help="Name of this run.")
@option("--alerts", required=True, help=f"Firing alerts as `{FORMAT}`, separated by semicolons.")
@option("--omitted", type=int, default=0, help="Number of firing alerts that were left out because of a size limit.")
def dispatch_alerts(namespace: str, workflow: str, alerts: str, omitted: int = 0) -> DispatchAlertsOutputs:
    """Start one run for each cluster that has new firing alerts.

    The run is an incident report, unless the ConfigMap tiphys-alerts maps the alert to another runbook. If that mapping
    is invalid, the step starts an incident report and then fails.
    """
    kube, progress = client.connect(namespace), _Progress()
    if omitted:
        log("warning-given", message=f"{omitted} alerts were left out because of a size limit. Use smaller groups.")
    _dispatch(kube, parse_alerts(alerts), progress)
    for _ in poll(120, interval=1):
        if not _take_over_waiting_runs(kube, workflow, progress):
            break
    if progress.problems:
        started = f" Started: {', '.join(progress.runs)}." if progress.runs else ""
        raise BadParameters(" ".join(dict.fromkeys(progress.problems)) + started, progress.outputs)
    return progress.outputs


def _take_over_waiting_runs(kube: Kube, workflow: str, progress: _Progress) -> bool:
    """Take over the `dispatch-alerts` runs that are waiting for the mutex: dispatch their alerts, then delete them.

    Return whether any run was taken over.
    """
    alerts, runs = list[Alert](), list[Object]()
    for run in kube.all("workflows", f"{TEMPLATE_LABEL}={NAME}"):
        if name_of(run) != workflow and has_not_started(run) and not Meta(run).is_being_deleted:
            # If a waiting run has malformed alerts, do not take it over. It reports the error itself when it starts.
            with suppress(BadParameters):
                alerts += parse_alerts(arguments_of(run).get("alerts", "?"))
                runs.append(run)
    if not runs:
        return False
    _dispatch(kube, alerts, progress)
    for run in runs:
        with suppress(NotFound):
            kube.delete("workflows", name_of(run), uid=Meta(run).uid)
    log("alerts-merged", runs=len(runs))
    return True


def _dispatch(kube: Kube, alerts: Sequence[Alert], progress: _Progress) -> None:
    settings = _read_settings(kube)
    clusters = {cluster.name: cluster for cluster in kube.clusters()}
    groups: dict[tuple[str, Action], list[Alert]] = {}
    ignored: dict[str, list[Alert]] = {}
    for alert in alerts:
        cluster = cluster_of(clusters.values(), alert.pod, alert.statefulset)
        if (reason := _why_ignored(alert, cluster, kube.namespace)) or cluster is None:
            ignored.setdefault(reason, []).append(alert)
            continue
        progress.problems += [*settings.problems.get(None, []), *settings.problems.get(alert.name, [])]
        action = settings.actions.get(alert.name)
        if action is None or action.report:
            groups.setdefault((cluster.name, Action(REPORT)), []).append(alert)
        if action is not None:
            groups.setdefault((cluster.name, action), []).append(alert)
    for reason, group in ignored.items():
        progress.ignored += sum(alert.count for alert in group)
        log("alerts-ignored", why=reason, alerts=describe(group))
    # Start incident reports before any other runbook, which might destroy the evidence of the failure.
    for (name, action), group in sorted(groups.items(), key=lambda item: item[0][1].runbook != REPORT):
        if not _start(kube, clusters[name], action, group, settings.quiet, progress) and action.runbook != REPORT:
            _start(kube, clusters[name], Action(REPORT), group, settings.quiet, progress)


def _why_ignored(alert: Alert, cluster: Cluster | None, namespace: str) -> str:
    if alert.namespace != namespace:
        return f"the label namespace is not {namespace}"
    if cluster is None:
        return "the labels pod, statefulset and persistentvolumeclaim name no part of an InnoDBCluster"
    if alert.started is None or alert.started > datetime.now(UTC) + CLOCK_SKEW:
        return "startsAt is invalid or in the future"
    return why_excluded(cluster)


def _start(
    kube: Kube, cluster: Cluster, action: Action, alerts: Sequence[Alert], quiet: timedelta, progress: _Progress
) -> bool:
    """Start the runbook of `action`, unless the alerts belong to the last recorded incident.

    The alerts are a new incident if the newest began more than `quiet` after the last recorded event.

    Return False if a permanent error occurred.
    """
    newest_first = sorted(alerts, key=lambda alert: alert.started.timestamp() if alert.started else 0, reverse=True)
    at = newest_first[0].started
    assert at is not None
    values = {"reason": describe(newest_first)} if action.runbook == REPORT else dict(action.parameters)
    request = Request(cluster, TRIGGER, at, values, action.runbook)
    try:
        run = start_once(kube, request, lambda incident: at > incident.latest + quiet)
    except Temporary:
        raise
    except StepError as error:
        progress.problems.append(f"{action.runbook} for {cluster.name}: {error}")
        return False
    progress.runs += [run] if run else []
    return True


def _read_settings(kube: Kube) -> AlertSettings:
    try:
        data = config_map_data(kube.find("configmaps", MAPPING))
        if not data:
            return AlertSettings()
        return parse_settings(data, rules.decode((kube.find("configmaps", RULES) or {}).get("data") or {}))
    except Temporary:
        raise
    except (StepError, ValueError, KeyError, TypeError) as error:
        return AlertSettings(problems={None: [f"ConfigMap {MAPPING} or {RULES} cannot be read: {error}"]})
