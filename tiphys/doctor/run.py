"""Runs all cluster checks, in the order in which their problems should be fixed."""

from collections.abc import Iterator
from dataclasses import replace

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from tiphys.clients.objects import ObjectClient
from tiphys.doctor import (
    argo_config,
    check_alerts,
    check_argo,
    check_backup_key,
    check_cluster,
    check_config_maps,
    check_controllers,
    check_events,
    check_images,
    check_mirrors,
    check_overlays,
    check_reports,
    check_rights,
    check_runs,
    check_s3,
    check_sandboxes,
    check_schedules,
    check_tokens,
)
from tiphys.doctor.findings import Finding
from tiphys.install import instance, upstream
from tiphys.install.credentials import S3


def examine(kube: ObjectClient, objects: list[Object], s3: S3 | None, *, rights: bool = True) -> Iterator[Finding]:
    """Run the checks, and yield each finding as soon as it is available.

    Args:
        objects: The objects that an install would apply. Argo Events is checked only if they include an EventSource.
        s3: S3 settings for the upcoming install, or None to use those in the cluster.
        rights: Whether to check that the user may apply the objects.
    """
    yield check_cluster.kubernetes(kube)
    if rights:
        yield check_rights.check(kube, objects)
    sources = [manifest for manifest in objects if manifest["kind"] == "EventSource"]
    events = kube.within(Meta(sources[0]).namespace if sources else "")
    needed = [part for part in upstream.ALL if sources or part is not upstream.EVENTS]
    controllers = {part.check_prefix: check_controllers.find_controllers(kube, part) for part in needed}
    workflows = controllers[upstream.WORKFLOWS.check_prefix]
    configs = argo_config.read_all(kube, workflows)
    instance_id = instance.id_of(objects)
    if config := argo_config.responsible(configs, kube.namespace, instance_id):
        controllers[upstream.WORKFLOWS.check_prefix] = replace(
            workflows, workloads=[(config.workload, config.container)]
        )
    has_events = False
    for part in needed:
        kinds = check_cluster.kinds(kube, part)
        yield kinds
        # If a dependency's CRDs are missing, it has just been reported as absent, so do not check its controller.
        if not kinds.blocks:
            has_events |= part is upstream.EVENTS
            yield check_controllers.check(
                events if part is upstream.EVENTS else kube, part, controllers[part.check_prefix]
            )
    yield from check_argo.check(kube, configs, instance_id, seen_all=not workflows.namespaces)
    yield from check_argo.requeue_time(controllers[upstream.WORKFLOWS.check_prefix])
    if sources:
        yield from check_argo.bus_version(kube, controllers[upstream.EVENTS.check_prefix], objects)
    yield check_cluster.storage_class(kube)
    is_shared = events.namespace != kube.namespace
    with_bus = bool(sources) and not is_shared
    yield from check_cluster.namespace(kube, controllers[upstream.MYSQL.check_prefix], with_bus=with_bus)
    if is_shared:
        yield from check_cluster.event_bus(events, is_shared=True)
    if sources:
        yield from check_tokens.check(events, sources)
        yield from check_events.pods(events)
        yield from check_events.streams(events)
        yield from check_events.stream_limit(events)
        yield from check_events.check(kube)
        yield from check_alerts.check(kube, objects)
    yield from check_config_maps.check(kube)
    yield from check_schedules.check(kube)
    if has_events:
        yield from check_schedules.calendar(kube, sources)
    yield from check_runs.check(kube)
    yield from check_sandboxes.check(kube)
    yield from check_overlays.check(kube, objects)
    yield from check_images.check(kube, objects)
    yield from check_cluster.installation_id(kube)
    yield check_s3.check(kube, s3)
    yield from check_reports.artifact_secret(kube)
    yield from check_backup_key.check(kube)
    yield from check_mirrors.check(kube)
