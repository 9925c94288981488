"""Removes the join guard's events from the clusters, while Tiphys can still run a step that reaches their members."""

from contextlib import suppress

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import OVER, phase_of
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.cluster.model.policy.declared import CONFIG_MAP, Declarations
from steps.cluster.state.join_guard import EVENT
from steps.core.polling import poll
from steps.orchestration.manifest import run_manifest
from steps.orchestration.schedules.start import GUARD
from tiphys.clients.user import UserClient

_POLL_SECONDS = 1.0


def guarded_clusters(api: UserClient) -> list[str]:
    """Return the clusters whose members may have the event."""
    declarations = Declarations()
    with suppress(NotFound, Forbidden):
        declarations = Declarations.of(api.get("configmaps", CONFIG_MAP))
    try:
        clusters = [declarations.apply(each) for each in api.clusters()]
    except NotFound, Forbidden:
        return []
    return [each.name for each in clusters if each.labels.get(JOIN_GUARD) == "on" and each.server_count > 1]


def remove_guard_events(api: UserClient, clusters: list[str], seconds: float) -> list[str]:
    """Run `guard-joins remove=true` on each cluster. Return a note for each one that may have kept its events."""
    runs, removed = dict[str, str](), set[str]()
    with suppress(NotFound, Forbidden):
        template = api.get("workflowtemplates", GUARD)
        # A template of an earlier release has no such parameter, and its guard has created no event.
        if not any(each["name"] == "remove" for each in template["spec"]["arguments"]["parameters"]):
            return []
        runs = {cluster: name_of(api.create_workflow(_removal(template, cluster))) for cluster in clusters}
    for _ in poll(seconds, _POLL_SECONDS):
        phases = {cluster: phase_of(api.workflow(run)) for cluster, run in runs.items()}
        removed = {cluster for cluster, phase in phases.items() if phase == "Succeeded"}
        if all(phase in OVER for phase in phases.values()):
            break
    return [
        f"Members of {cluster} may still have the event {EVENT.schema}.{EVENT.table}.\n"
        "The manual's page join-guard.md says how to drop it by hand."
        for cluster in clusters
        if cluster not in removed
    ]


def _removal(template: Object, cluster: str) -> Object:
    run = run_manifest("", GUARD, "cli", {"cluster": cluster, "remove": "true"}, template)
    del run["metadata"]["name"]
    owner = {"apiVersion": run["apiVersion"], "kind": "WorkflowTemplate", "name": GUARD}
    # The run is deleted with its template, also if it has not ended.
    run["metadata"] |= {"generateName": f"{GUARD}-", "ownerReferences": [{**owner, "uid": Meta(template).uid}]}
    return run
