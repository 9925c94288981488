"""The members of one cluster and what protects it, for `tiphys clusters NAME`."""

import shlex
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass
from datetime import datetime
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.kubectl import kubectl
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import is_ready, name_of
from steps.clients.kube.workflows import arguments_of, nodes_of, phase_of, template_of
from steps.cluster.health.placement import ROLE_LABEL
from steps.cluster.model.labels import BACKUPS_LABEL, BINLOGS_LABEL
from steps.cluster.model.policy.auto_repair import AUTO_REPAIR, REPAIR, RUNBOOKS, RepairPolicy
from steps.cluster.model.policy.declaration import JOIN_GUARD, PROTECTED
from steps.cluster.model.policy.production import is_production, is_protected
from steps.cluster.model.resource import Cluster
from steps.core.errors import StepError
from steps.core.text import WIDTH, wrapped
from steps.core.timestamps import parse_time
from steps.orchestration.schedules.start import GUARD
from tiphys.clients.user import UserClient
from tiphys.fleet.row import Row
from tiphys.runs.backups import age
from tiphys.runs.wrapping import fitted

_NAME_WIDTH = 19
_UNREADABLE = "its records cannot be read"


@dataclass(frozen=True)
class ServerRow:
    """A server's pod. `role` is the operator's label, which can be some seconds old."""

    pod: str
    role: str
    ready: bool
    node: str


@dataclass(frozen=True)
class Safeguard:
    """One thing that protects a cluster.

    Attributes:
        last_worked: The time of its last success that is still on record.
        detail: More about its state, or empty.
        command: The command that turns it on.
    """

    name: str
    on: bool
    last_worked: datetime | None
    detail: str
    command: str


@dataclass(frozen=True)
class Details:
    row: Row
    members: Sequence[ServerRow]
    safeguards: Sequence[Safeguard]

    def values(self) -> dict[str, Any]:
        """Return the JSON values of the cluster's row, with its members and safeguards."""
        safeguards = {
            each.name.replace(" ", "_"): {
                "on": each.on,
                "last_worked": each.last_worked and each.last_worked.isoformat(timespec="seconds"),
                "detail": each.detail or None,
                "command": None if each.on else each.command,
            }
            for each in self.safeguards
        }
        return {**self.row.values(), "members": [asdict(each) for each in self.members], "safeguards": safeguards}


def read_details(cluster: UserClient, row: Row, now: datetime) -> Details:
    """Add the members and the safeguards to a cluster's row."""
    if row.resource is None:
        return Details(row, [], [])
    try:
        pods = cluster.servers(row.cluster)
    except StepError as error:
        pods = []
        row.notes.append(f"the members cannot be read: {error}")
    return Details(row, [_member(pod) for pod in sorted(pods, key=name_of)], _safeguards(row, row.resource, now))


def _member(pod: Object) -> ServerRow:
    role = Meta(pod).labels.get(ROLE_LABEL, "")
    return ServerRow(name_of(pod), role.lower(), is_ready(pod), pod["spec"].get("nodeName", ""))


def _safeguards(row: Row, resource: Cluster, now: datetime) -> list[Safeguard]:
    target = f"innodbcluster {row.cluster} -n {row.namespace} --overwrite"

    def labelled(name: str, label: str, last: datetime | None, detail: str = "") -> Safeguard:
        return Safeguard(name, resource.labels.get(label) == "on", last, detail, kubectl(f"label {target} {label}=on"))

    def if_unknown(field: str) -> str:
        return _UNREADABLE if field in row.unknown else ""

    runs = [run for run in row.runs if arguments_of(run).get("cluster") == row.cluster]
    is_guarded = any(template_of(run) == GUARD and phase_of(run) == "Running" for run in runs)
    nodes = (node for run in runs for node in nodes_of(run).values())
    answered = _latest(node for node in nodes if node.get("templateName") == "approval-form")
    repaired = _latest(run.get("status") or {} for run in runs if template_of(run) == AUTO_REPAIR)
    backed_up = row.backup.at if row.backup else None
    archived = row.recoverable.end if row.recoverable else None
    verification = row.verification
    verified = verification.at if verification and verification.outcome == "PASS" else None
    verdict = f"the last result is {verification.outcome}" if verification and not verified else ""
    upcoming = f"next in {age(now, row.next_backup)}" if row.next_backup else ""
    asks_sometimes = is_production(resource.labels) and not is_protected(resource.labels)
    cures = RepairPolicy.of(resource).runbooks
    allow_repairs = kubectl(f"annotate {target} {RUNBOOKS}={REPAIR}")
    return [
        labelled("backups", BACKUPS_LABEL, backed_up, if_unknown("backup") or upcoming),
        labelled("verification", BACKUPS_LABEL, verified, if_unknown("verification") or verdict),
        labelled("binlog archive", BINLOGS_LABEL, archived, if_unknown("recoverable")),
        labelled("join guard", JOIN_GUARD, now if is_guarded else None),
        labelled("approvals", PROTECTED, answered, "only the riskiest runbooks ask" if asks_sometimes else ""),
        Safeguard("automatic repairs", bool(cures), repaired, ", ".join(cures), allow_repairs),
    ]


def _latest(statuses: Iterable[Object]) -> datetime | None:
    times = (parse_time(each.get("finishedAt")) for each in statuses if each.get("phase") == "Succeeded")
    return max(filter(None, times), default=None)


def lines(details: Details, now: datetime) -> list[str]:
    """Format the details for an 80-column terminal."""
    row, health = details.row, details.row.health
    checked = f", checked {age(health.at, now)} ago" if health.name and health.at else ""
    members = [
        f"{each.pod:<{_NAME_WIDTH - 1}} {each.role or 'no role'}, {'ready' if each.ready else 'not ready'}"
        + (f", on {each.node}" if each.node else "")
        for each in details.members
    ]
    safeguards = [line for each in details.safeguards for line in _state(each, now)]
    missing: dict[str, list[str]] = {}
    for each in details.safeguards:
        if not each.on:
            missing.setdefault(each.command, []).append(each.name)
    commands = [line for text, names in missing.items() for line in (f"To turn on {' and '.join(names)}:", *_fit(text))]
    notes = [line for note in dict.fromkeys(row.notes) for line in fitted(note, "- ")]
    headline = wrapped(f"Cluster {row.cluster} in namespace {row.namespace}: {health.outcome}{checked}")
    return [line for block in (headline, notes, members, safeguards, commands) if block for line in ("", *block)][1:]


def _state(safeguard: Safeguard, now: datetime) -> list[str]:
    last = safeguard.last_worked
    parts = ["on" if safeguard.on else "off"]
    if last == now:
        parts.append("working now")
    elif last:
        parts.append(f"last worked {age(last, now)} ago")
    elif safeguard.on and safeguard.detail != _UNREADABLE:
        parts.append("no success on record")
    text = ", ".join(filter(None, [*parts, safeguard.detail]))
    return wrapped(text, safeguard.name.capitalize().ljust(_NAME_WIDTH), indent=_NAME_WIDTH)


def _fit(command: str) -> list[str]:
    """Indent a command, and continue it with backslashes, so that it can be pasted."""
    parts = [" "]
    for word in map(shlex.quote, shlex.split(command)):
        if len(parts[-1]) + len(word) + len("  \\") > WIDTH:
            parts[-1:] = [f"{parts[-1]} \\", "   "]
        parts[-1] += f" {word}"
    return parts
