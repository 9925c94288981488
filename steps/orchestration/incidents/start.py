"""Starts at most one run per incident, even if several steps report the incident at the same time.

The ConfigMap tiphys-incidents records the latest run for each cluster and action, even after that run is deleted. The
name of the next run is derived from the recorded name. Concurrent steps therefore try to create the same Workflow, and
the API server accepts only one. If a step is killed after creating a run but before recording it, the retried step
derives the same name and finds the run.
"""

import hashlib
import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.retry import retry_on_conflict
from steps.cluster.model.client import Kube
from steps.cluster.model.resource import Cluster
from steps.core import timestamps
from steps.core.errors import BadParameters
from steps.core.log import log
from steps.core.runbook import priority_of
from steps.orchestration.child_runs import create_once
from steps.orchestration.manifest import run_manifest

REPORT = "incident-report"
INCIDENTS = "tiphys-incidents"
MAX_RECORDS = 2000
"""Maximum number of records in the ConfigMap tiphys-incidents. A record takes about 200 bytes."""

QUIET = timedelta(minutes=30)
"""Default time after an incident during which new events count as the same incident.

It is long enough to cover the standard pod alerts, which do not fire until 15 minutes after a failure.
"""


@dataclass(frozen=True)
class Incident:
    """A record of the latest run that was started by an event, such as an alert.

    There is one record for each combination of cluster, runbook and parameters.

    Attributes:
        run: Name of the Workflow, or an empty string if there has been none.
        started: Creation time of the Workflow.
        latest: Time of the latest event that belongs to the incident. It is never before `started`.
    """

    run: str = ""
    started: datetime = timestamps.EPOCH
    latest: datetime = timestamps.EPOCH

    @classmethod
    def parse(cls, text: str | None) -> Incident:
        """Parse a stored incident record. Return an empty `Incident` if the record is missing or malformed."""
        try:
            values = json.loads(text or "")
            started, latest = (datetime.fromisoformat(values[key]).astimezone(UTC) for key in ("started", "latest"))
            return cls(str(values["run"]), started, latest)
        except ValueError, TypeError, KeyError:
            return cls()

    def stored(self) -> str:
        return json.dumps({"run": self.run, "started": self.started.isoformat(), "latest": self.latest.isoformat()})


@dataclass(frozen=True)
class Request:
    """A request to start a runbook because of an alert, a failed server or a new primary.

    Attributes:
        trigger: Value of the run's label tiphys.dev/trigger.
        at: Time of the event.
        parameters: Parameters other than `cluster`.
    """

    cluster: Cluster
    trigger: str
    at: datetime
    parameters: Mapping[str, str]
    runbook: str = REPORT

    @property
    def key(self) -> str:
        """The key of this request's record in the ConfigMap tiphys-incidents.

        All incident reports for a cluster use the same key, regardless of what triggered them.
        """
        if self.runbook == REPORT:
            return self.cluster.name
        return f"{self.cluster.name}_{self.runbook}_{_digest(sorted(self.parameters.items()))}"


def read_incident(kube: Kube, key: str) -> Incident:
    return Incident.parse(((kube.find("configmaps", INCIDENTS) or {}).get("data") or {}).get(key))


def start_once(kube: Kube, request: Request, is_new: Callable[[Incident], bool], *, extend: bool = False) -> str:
    """Start a run unless the event is part of an earlier incident. Return the new run's name, or an empty string.

    Args:
        is_new: Function that receives a recorded incident and returns whether the event is a separate incident.
        extend: Whether an event that belongs to the incident prolongs it.

    Raises:
        BadParameters: The WorkflowTemplate or the ConfigMap does not exist. Without the ConfigMap, the run is still
            started.
    """
    recorded = read_incident(kube, request.key)
    incident, created = recorded, False
    while not created and is_new(incident):
        wanted = _workflow(kube.get("workflowtemplates", request.runbook), request, incident.run)
        run, created = create_once(kube, wanted)
        started = max(Meta(run).created_at, incident.started)
        incident = Incident(name_of(run), started, max(started, incident.latest))
    if created or extend:
        incident = replace(incident, latest=max(incident.latest, request.at))
    if created:
        log("run-created", run=incident.run)
    else:
        log("incident-known", cluster=request.cluster.name, run=incident.run)
    if incident != recorded:
        retry_on_conflict(lambda: _save(kube, request.key, incident), f"ConfigMap {INCIDENTS} could not be written")
    return incident.run if created else ""


def _workflow(template: Object, request: Request, predecessor: str) -> Object:
    cluster, runbook = request.cluster, request.runbook
    name = f"{runbook}-{cluster.name}"[:54].rstrip("-.") + f"-{_digest([cluster.uid, request.key, predecessor])}"
    run = run_manifest(name, runbook, request.trigger, {**request.parameters, "cluster": cluster.name}, template)
    run["spec"] |= priority_of(runbook)
    return run


def _save(kube: Kube, key: str, incident: Incident) -> None:
    """Write an incident to the ConfigMap, unless a newer one is already stored under `key`.

    Also remove the records of deleted clusters, and the oldest records if there are more than `MAX_RECORDS`.
    """
    config_map = kube.find("configmaps", INCIDENTS)
    if config_map is None:
        raise BadParameters(
            f"Namespace {kube.namespace} has no ConfigMap {INCIDENTS}, so a repeated event can start another run. "
            "Apply the Tiphys manifests again."
        )
    records = {name: Incident.parse(text) for name, text in (config_map.get("data") or {}).items()}
    current = records.get(key, Incident())
    if current == incident or (current.started, current.latest) > (incident.started, incident.latest):
        return
    clusters = {cluster.name for cluster in kube.clusters()}
    others = [name for name in records if name != key and name.partition("_")[0] in clusters]
    kept = sorted(others, key=lambda name: records[name].latest, reverse=True)[: MAX_RECORDS - 1]
    data = {**dict.fromkeys(set(records) - set(kept)), key: incident.stored()}
    kube.patch("configmaps", INCIDENTS, {"data": data}, resource_version=Meta(config_map).resource_version)


def _digest(value: object) -> str:
    return hashlib.sha256(json.dumps(value).encode()).hexdigest()[:8]


def parse_event_time(text: str) -> datetime | None:
    """Parse a time like :func:`steps.core.timestamps.parse_time`, but also return None if it is not after 1970.

    The year check rejects unset times, which Go programs such as Alertmanager write as a date in year 1.
    """
    try:
        time = timestamps.parse_time(text)
    except OverflowError:  # A date in year 1 with an offset may not exist in UTC.
        return None
    return time if time and time.year > 1970 else None
