"""Uninstalls Tiphys by deleting only the objects that the install created."""

import contextlib
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import CRON_LABEL
from steps.core import polling
from steps.core.runbook import is_endless
from steps.core.text import join_names
from tiphys.clients.objects import ObjectClient, UnknownKind, display_name
from tiphys.errors import ToolError
from tiphys.install import applyset, existing, node_permissions, order, ownership
from tiphys.install.join_guards import guarded_clusters, remove_guard_events
from tiphys.install.plan import THREADS, members

Report = Callable[[str, str], None]
"""Progress callback that receives an action (`removed`, `waiting` or `warning`) and an object name or text."""

JOURNAL_CONFIGMAP = "tiphys-drills"
"""ConfigMap where drills record the changes that they have not undone yet."""
PAUSE_SECONDS = 0.5
_DEFAULT_OBJECTS = {
    ("ConfigMap", "kube-root-ca.crt"),
    ("ServiceAccount", "default"),
}
"""Objects that Kubernetes creates in every namespace."""
_TRANSIENT_KINDS = frozenset(
    {"Event", "Endpoints", "EndpointSlice", "Lease", "ControllerRevision", "ReplicaSet", "PodMetrics"}
)
"""Kinds whose objects are short-lived or derived from other objects."""
_DEPENDANT_KINDS = (
    ("apps/v1", "Deployment"),
    ("apps/v1", "StatefulSet"),
    ("apps/v1", "ReplicaSet"),
    ("v1", "Pod"),
    ("v1", "Service"),
    ("v1", "ConfigMap"),
    ("v1", "Secret"),
    ("v1", "PersistentVolumeClaim"),
)
"""Kinds of the objects that Argo Events creates for an EventBus, EventSource or Sensor."""
SHOWN = 3
"""Maximum number of names to list in a message about remaining objects."""


@dataclass(frozen=True)
class Removal:
    """The objects that an uninstall would delete and keep.

    Attributes:
        objects: Objects to delete, in order, ending with the ApplySet parent.
        kept: Secrets that the user asked to keep.
        others: Other objects in the namespace, as ``Kind/name``.
        notes: Messages for the user about anything else that is kept.
        guarded: The clusters from whose members the join guard's event is dropped first.
    """

    objects: list[Object]
    kept: list[Object]
    others: list[str]
    notes: tuple[str, ...] = ()
    guarded: tuple[str, ...] = ()


def plan_removal(kube: ObjectClient, *, keep_secrets: bool) -> Removal:
    """Plan an uninstall. Raise ToolError if the namespace has no installation."""
    parent = kube.find_object(applyset.parent(kube.namespace, (), {}))
    if parent is None:
        if release := existing.read(kube).helm_release:
            raise ToolError(
                f"Tiphys in namespace {kube.namespace} is managed by {release}, so nothing was removed. Use `helm "
                "uninstall`, or delete it in your GitOps tool"
            )
        raise ToolError(
            f"namespace {kube.namespace} has no installation (no ConfigMap {applyset.PARENT}). If Tiphys was "
            "installed with `kubectl apply -k`, remove it with `kubectl delete -k`"
        )
    kinds = applyset.kinds_of(parent) - node_permissions.KINDS - {("", "Namespace")}
    grant = node_permissions.find(kube)
    notes = []
    if grant.is_visible and node_permissions.may_manage(kube):
        kinds |= node_permissions.KINDS
    elif grant.exists or not grant.is_visible:
        revoke = node_permissions.command("uninstall", kube.namespace)
        notes.append(f"If the namespace has node permissions, they stay. An administrator revokes them:\n  {revoke}")
    installed = members(kube, kinds, applyset.namespaces_of(parent))
    buses = [item for item in installed if ownership.is_shared_bus(kube, item)]
    notes += [
        f"{display_name(bus)} is kept, because it is used by {', '.join(ownership.other_users(kube, bus))}."
        for bus in buses
    ]
    kept = [item for item in installed if item["kind"] == "Secret" and keep_secrets]
    to_delete = [item for item in installed if item not in buses and item not in kept]
    to_delete += [run for run in _active_runs(kube) if _is_permanent(run)]
    to_delete = [*sorted(to_delete, key=order.sort_key, reverse=True), parent]
    own_names = {display_name(item) for item in to_delete}
    others = [item for item in all_objects(kube) if item not in own_names]
    return Removal(to_delete, kept, others, tuple(notes), tuple(guarded_clusters(kube)))


def all_objects(kube: ObjectClient) -> list[str]:
    """Return the user-created objects in the namespace, as ``Kind/name``.

    Objects with an owner are omitted, because Kubernetes deletes them with their owner.
    """
    names = set()
    for version in sorted(set(kube.preferred().values())):
        for resource in kube.resources_of(version):
            if not resource.namespaced or "list" not in resource.verbs or resource.kind in _TRANSIENT_KINDS:
                continue
            try:
                listed = kube.objects_of(resource)
            except NotFound, Forbidden:
                continue
            for item in listed:
                is_default = (item["kind"], name_of(item)) in _DEFAULT_OBJECTS
                if not is_default and not Meta(item).owners:
                    names.add(display_name(item))
    return sorted(names)


def blocking_work(kube: ObjectClient) -> list[str]:
    """Return the reasons not to uninstall yet: active runs, and drill changes that have not been undone."""
    lines = [f"run {name_of(run)} has not ended" for run in _active_runs(kube) if not _is_permanent(run)]
    with contextlib.suppress(NotFound):
        journal = kube.config_map(JOURNAL_CONFIGMAP)
        lines += [
            (f"changes made by {key} have not been undone yet (ConfigMap {JOURNAL_CONFIGMAP})")
            for key in sorted(journal)
        ]
    return lines


def blocking_drains(kube: ObjectClient) -> list[str]:
    """Return the reasons not to revoke node permissions yet.

    The possible reasons are active drains, and drill changes that the `reap` runbook has not undone yet.
    """
    active = {name_of(run): _template(run) for run in _active_runs(kube)}
    lines = [f"run {name} has not ended" for name, template in active.items() if template == "node-drain-drill"]
    with contextlib.suppress(NotFound):
        abandoned = sorted(set(kube.config_map(JOURNAL_CONFIGMAP)) - set(active))
        lines += [
            f"changes made by {key} have not been undone yet (ConfigMap {JOURNAL_CONFIGMAP})" for key in abandoned
        ]
    return lines


def _active_runs(kube: ObjectClient) -> list[Object]:
    """Return the unfinished runs, excluding unrelated workflows that do not depend on Tiphys."""
    try:
        runs = kube.objects_of(
            kube.resource("argoproj.io/v1alpha1", "Workflow"), "workflows.argoproj.io/completed!=true"
        )
        templates = kube.objects_of(kube.resource("argoproj.io/v1alpha1", "WorkflowTemplate"))
    except NotFound, UnknownKind:
        return []
    others = {name_of(template) for template in templates if not _uses_tiphys(template)}

    def is_unrelated(run: Object) -> bool:
        reference = run["spec"].get("workflowTemplateRef") or {}
        defined_elsewhere = run["spec"].get("templates") or reference.get("clusterScope") or _template(run) in others
        return bool(defined_elsewhere) and not _uses_tiphys(run)

    return [run for run in runs if not is_unrelated(run)]


def _uses_tiphys(workflow: Object) -> bool:
    """Return whether a Workflow or WorkflowTemplate is part of Tiphys or uses a Tiphys ServiceAccount."""
    spec = (workflow.get("status") or {}).get("storedWorkflowTemplateSpec") or workflow.get("spec") or {}
    accounts = [part.get("serviceAccountName") or "" for part in (spec, *(spec.get("templates") or []))]
    return ownership.is_tiphys(workflow) or any(account.startswith("tiphys-") for account in accounts)


def _template(run: Object) -> str:
    """Return the name of the run's WorkflowTemplate, or "" if it has none."""
    reference = run["spec"].get("workflowTemplateRef") or {}
    return "" if reference.get("clusterScope") else str(reference.get("name") or "")


def _is_permanent(run: Object) -> bool:
    """Return whether a run is an archiver, a mirror, a follower or a join guard, or starts them.

    These runs do not block an uninstall, because they run continuously and are safe to stop.
    """
    schedule = Meta(run).labels.get(CRON_LABEL)
    return is_endless(_template(run)) or schedule == "schedule-binlogs"


def _starts_guards(item: Object) -> bool:
    return item["kind"] == "Workflow" or display_name(item) == "CronWorkflow/schedule-binlogs"


def execute(kube: ObjectClient, removal: Removal, *, seconds: float, report: Report) -> None:
    """Delete the objects.

    Raises:
        ToolError: Some objects still exist after `seconds`.
    """
    starters = [item for item in removal.objects if _starts_guards(item)] if removal.guarded else []
    if removal.guarded:
        # A running guard would create its events again.
        delete_objects(kube, starters, polling.now() + seconds, report)
        report("waiting", f"for the removal of the join guard from {join_names(removal.guarded, SHOWN)}")
        for note in remove_guard_events(kube, list(removal.guarded), seconds):
            report("warning", note)
    deadline = polling.now() + seconds
    delete_objects(kube, [item for item in removal.objects[:-1] if item not in starters], deadline, report)
    _remove(kube, removal.objects[-1:], deadline, report)


def delete_objects(
    kube: ObjectClient,
    objects: list[Object],
    deadline: float,
    report: Report,
    *,
    retry_command: str = "tiphys uninstall",
) -> None:
    """Delete objects, and wait until the objects that Argo Events created for them are gone too.

    Kinds are deleted one at a time, because Argo Events does not delete a bus that is still in use.

    Raises:
        ToolError: Some objects still exist at the deadline. The message suggests `retry_command`.
    """
    for rank in sorted({order.rank_of(item) for item in objects}, reverse=True):
        _remove(kube, [item for item in objects if order.rank_of(item) == rank], deadline, report, retry_command)
    if remaining := wait_until_gone(lambda: dependants(kube, objects), deadline, report):
        raise ToolError(
            f"{len(remaining)} objects created by Argo Events still exist: {_summarize(remaining)}. Find the cause "
            f"with `kubectl -n {kube.namespace} describe`, then run `{retry_command}` again"
        )


def dependants(kube: ObjectClient, deleted: list[Object]) -> list[Object]:
    """Return the objects that the `deleted` objects left behind, including an event bus's volume claims."""
    listed = []
    for namespace in sorted({item["metadata"].get("namespace") or kube.namespace for item in deleted}):
        for version, kind in _DEPENDANT_KINDS:
            listed += kube.readable(version, kind, namespace=namespace)
    owners = {item["metadata"].get("uid") for item in deleted}
    buses = {name_of(item) for item in deleted if item["kind"] == "EventBus"}
    owned: dict[str, Object] = {}
    while True:
        newly_owned = {
            Meta(item).uid: item
            for item in listed
            if owners & {ref["uid"] for ref in Meta(item).owners}
            or (
                item["kind"] == "PersistentVolumeClaim"
                and Meta(item).is_being_deleted
                and Meta(item).labels.get("eventbus-name") in buses
            )
        }
        if set(newly_owned) <= set(owned):
            return list(owned.values())
        owned |= newly_owned
        owners |= set(newly_owned)


def wait_until_gone(find_remaining: Callable[[], list[Object]], deadline: float, report: Report) -> list[Object]:
    """Poll until `find_remaining` returns nothing, reporting progress. Return the objects left at the deadline."""
    # Most deleted objects disappear quickly, so wait for one polling interval before reporting any progress.
    # The objects get at least one polling interval to disappear, even if `deadline` has already passed.
    for _ in polling.poll(PAUSE_SECONDS, interval=PAUSE_SECONDS):
        if not find_remaining():
            return []
    reported = ""
    for _ in polling.poll_until(deadline, interval=PAUSE_SECONDS):
        if not (remaining := find_remaining()):
            break
        if (summary := _summarize(remaining)) != reported:
            report("waiting", f"for {summary}")
            reported = summary
    return remaining


def _remove(
    kube: ObjectClient, group: list[Object], deadline: float, report: Report, retry_command: str = "tiphys uninstall"
) -> None:
    with ThreadPoolExecutor(THREADS) as pool:
        list(pool.map(kube.delete_object, group))
        remaining = list(group)

        def find_remaining() -> list[Object]:
            present = [
                item
                for item, live in zip(remaining, pool.map(kube.find_object, remaining), strict=True)
                if _is_same(item, live)
            ]
            for item in remaining:
                if item not in present:
                    report("removed", display_name(item))
            remaining[:] = present
            return present

        if stuck := wait_until_gone(find_remaining, deadline, report):
            raise ToolError(
                f"{len(stuck)} objects were not deleted: {', '.join(map(display_name, stuck))}. They have a "
                "finalizer. If the controller that removes it no longer exists, run `kubectl patch` on them with "
                f'\'{{"metadata":{{"finalizers":null}}}}\', and run `{retry_command}` again'
            )


def _summarize(objects: list[Object]) -> str:
    return join_names(sorted(map(display_name, objects)), SHOWN)


def _is_same(expected: Object, live: Object | None) -> bool:
    return live is not None and live["metadata"].get("uid") == expected["metadata"].get("uid")
